//! The reference to one stored backup that restores and hibernations record in a status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

/// Identifies exactly one backup, even if another has the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct PinnedBackup {
    /// The name of the backup in the store.
    pub id: String,

    /// SHA-256 of its manifest, which pins the backup.
    pub manifest_digest: String,

    /// The location of the backup.
    pub location: String,

    /// The last revision in the backup.
    pub revision: i64,

    /// The last raft index in the backup. Users, leases and alarms change without a new revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_applied_index: Option<i64>,

    /// etcd's ID of the cluster that it was taken from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_cluster_id: Option<String>,

    /// When the backup finished.
    pub finish_time: Time,
}
