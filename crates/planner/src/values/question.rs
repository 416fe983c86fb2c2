//! The one decision that the planner leaves to a person.

use crate::values::names::ClusterName;

/// A recovery that waits for the annotation [`crate::APPROVAL`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryQuestion {
    /// Why the operator does not decide by itself.
    pub problem: String,
    /// What it does after the approval.
    pub effect: String,
    /// The data that is then lost.
    pub gives_up: String,
    /// The complete value of the annotation.
    pub approval: String,
}

/// The command that answers the operator's questions, in backticks.
pub fn resolve_command(cluster: &ClusterName) -> String {
    format!("`kubectl etcd resolve {} -n {}`", cluster.name, cluster.namespace)
}
