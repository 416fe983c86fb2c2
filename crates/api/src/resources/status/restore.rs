//! The progress of a requested restore or of a recovery, in a cluster's status.
//!
//! The operator resumes a restore from this status, so the status records every decision.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use crate::resources::pinned_backup::PinnedBackup;

/// The restore in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct RestoreStatus {
    /// Manual: spec.restore asks for it. Recovery: the data of a majority of members is gone.
    pub cause: RestoreCause,

    /// The number of the first member that this restore creates. Members with lower numbers existed before.
    pub first_member: i32,

    /// Saving: the data of a surviving member is being backed up, and nothing has been deleted. Restoring: the first
    /// member is being created from the backup.
    pub stage: RestoreStage,

    /// The surviving member that is saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survivor: Option<String>,

    /// Number of failed requests to back up the surviving member.
    #[serde(default)]
    pub order: i32,

    /// The backup that is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<PinnedBackup>,

    /// The backup of the surviving member's data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved: Option<PinnedBackup>,

    /// Backups that were refused because they are damaged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<String>,

    /// The amount added to the backup's last revision. If unset, the cluster continues from that revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raised_by: Option<i64>,

    /// A hash of spec.restore when the backup was chosen. If the hash changes before a client has reached the restored
    /// cluster, the backup is chosen again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,

    /// With spec.restore: which backup was chosen, and from which candidates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// The revision up to which data is restored, with spec.restore.target. If unset, the backup and all of the change
    /// log after it are restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
}

/// Why data is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum RestoreCause {
    /// spec.restore asks for it.
    Manual,
    /// The data of a majority of members is gone.
    Recovery,
}

/// The stage of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum RestoreStage {
    /// The data of a surviving member is being backed up.
    Saving,
    /// The first member is being created.
    Restoring,
}

/// The restore that a cluster's data came from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct LastRestoreStatus {
    /// Manual: spec.restore asked for it. Recovery: the data of a majority of members was gone.
    pub cause: RestoreCause,

    /// The backup that was restored.
    pub backup: PinnedBackup,

    /// The revision that the restored cluster began with.
    pub revision: i64,

    /// The last revision of the backup, or of the change log after it, that was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to: Option<i64>,

    /// When the restored cluster began to serve clients.
    pub time: Time,

    /// What was restored, and from where, in a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// True once the restored data is in one of this Cluster's own backups; after an automatic recovery, that may be the
    /// one that was restored. Until then, a cluster that loses all data is restored from the original backup again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub backed_up: bool,

    /// A hash of the spec.restore that the cluster was created from. A spec.restore that differs from it is ignored,
    /// and the operator reports that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,
}
