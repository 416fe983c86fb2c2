//! The decisions that the planner leaves to a person.

use crate::values::names::ClusterName;

/// A step that gives up data, and therefore waits for an annotation of the Cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// What is asked, which determines the annotation.
    pub subject: Subject,
    /// Why the operator does not decide by itself.
    pub problem: String,
    /// What it does after the approval.
    pub effect: String,
    /// The data that is then lost.
    pub gives_up: String,
    /// The complete value of the annotation.
    pub approval: String,
}

/// What a [`Question`] is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A recovery, which waits for [`crate::APPROVAL`].
    Recovery,
    /// A compaction that makes room in a full database.
    Compaction,
    /// The volume of a member that is down, which is in its successor's way. The approval is the member's name, which the
    /// operator ties to the present outage.
    Volume,
}

/// The command that answers the operator's questions, in backticks.
pub fn resolve_command(cluster: &ClusterName) -> String {
    format!("`kubectl etcd resolve {} -n {}`", cluster.name, cluster.namespace)
}
