//! The members and their pods, in a cluster's status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

/// Names of the members, by readiness. The format is that of the etcd operator of 2017.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct MembersStatus {
    /// Members that serve clients.
    pub ready: Vec<String>,
    /// Members that do not serve clients.
    pub unready: Vec<String>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct MemberStatus {
    /// Name of the member and of its pod.
    pub name: String,

    /// etcd's ID of the member, in hexadecimal as etcdctl prints it. Unset if etcd does not list the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,

    /// Leader, Follower, Learner (receives the data, does not vote yet), Unstarted (added to
    /// etcd, never started), or Unknown when the member does not answer.
    pub role: Role,

    /// Healthy: serves clients. Unhealthy: does not, and message says why. Unknown: could not be contacted.
    pub health: Health,

    /// Why the member is not healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// The last error of the member after it first served. If the member is healthy, the field since gives the time of
    /// its recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,

    /// etcd version of the member, without v.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,

    /// Size of the member's database file, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_size_bytes: Option<i64>,

    /// Bytes of that file that hold data; the rest is free, and defragmentation gives it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_size_in_use_bytes: Option<i64>,

    /// Number of Raft entries that the member is behind the leader, rounded to a power of two. Unset if it is fewer
    /// than 1,024.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_lag: Option<i64>,

    /// The revision of its data, if the member still answers while there is no quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub surviving_revision: Option<i64>,

    /// Node on which the member's pod runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,

    /// Last IP address of the member's pod. If the pod is deleted by force, the operator checks at this address that
    /// the member has stopped before its data counts as gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,

    /// When health last changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}

/// The role of a member in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum Role {
    /// Leads.
    Leader,
    /// Votes and follows.
    Follower,
    /// Receives the data, does not vote yet.
    Learner,
    /// Added to etcd, never started.
    Unstarted,
    /// Does not answer, or a role that a newer operator wrote.
    #[serde(other)]
    Unknown,
}

/// Whether a member serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum Health {
    /// Serves.
    Healthy,
    /// Does not serve.
    Unhealthy,
    /// Could not be asked, or a word that a newer operator wrote.
    #[serde(other)]
    Unknown,
}

/// Pod settings with which members did not start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct FailedPods {
    /// A hash of those settings in the spec.
    pub policy: String,
    /// Which member did not start, and why.
    pub message: String,
}

/// How long a member has been down while an operator was watching, a quorum served, and the Cluster was not paused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct Downtime {
    /// Its name.
    pub member: String,
    /// How far it has come. The time starts again with each stage.
    pub stage: MemberStage,
    /// The time that counts toward spec.recovery.replaceAfter.
    pub seconds: i64,
    /// The part since its etcd first ran in the present outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_seconds: Option<i64>,
    /// The part since its node was deleted or declared out of service in the present outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moving_seconds: Option<i64>,
    /// Since when it has been healthy again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub healthy_since: Option<Time>,
    /// True if its node was drained in the present outage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
}

/// How far a member has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum MemberStage {
    /// Its pod waits to join.
    Waiting,
    /// It has no vote yet.
    Learner,
    /// It votes.
    #[default]
    Voter,
}

/// A member that was replaced because it had failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct Replacement {
    /// Its name.
    pub member: String,
    /// The last node of its pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// What was wrong with it, if it was down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// When it was removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
}
