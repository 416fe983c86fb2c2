//! The progress of taking over a running etcd, in a cluster's status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use crate::resources::spec::adopt::AdoptPolicy;

/// The adoption in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct AdoptionStatus {
    /// The members that the etcd had before.
    pub old_members: Vec<OldMemberStatus>,
    /// The client URLs in the spec when the adoption began. They are still used if the spec changes.
    #[serde(default)]
    pub endpoints: Vec<String>,
    /// The lowest Raft index of the members when the adoption began. A member below it has lost its data.
    #[serde(default)]
    pub raft_index: i64,
    /// False if release 0.1.2 or older began the adoption. With selfHosted, the old member is then removed unasked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub asks_before_removal: bool,
    /// With mode Copy and freeze: the running etcd that refuses writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frozen: Option<FrozenSource>,
    /// True if the copy failed because it was not serving within freezeTimeout.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub timed_out: bool,
}

/// A running etcd that refuses writes while it is copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct FrozenSource {
    /// When the freeze began.
    pub since: Time,
    /// The policy for reaching the frozen etcd, even if the spec changes.
    pub policy: AdoptPolicy,
}

/// A member that an adopted etcd had before.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct OldMemberStatus {
    /// etcd's ID of the member, in hexadecimal as etcdctl prints it.
    pub id: String,
    /// The name of the member.
    pub name: String,
}
