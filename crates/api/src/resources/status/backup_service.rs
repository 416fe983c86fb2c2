//! The state of the backup sidecar, in a cluster's status. The first three fields come from the etcd operator of 2017.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use super::protection::{CopyStatus, KeyStatus};
use crate::resources::spec::stores::Site;

/// The backups of a cluster, as its sidecar last reported them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct BackupServiceStatus {
    /// The newest stored backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recent_backup: Option<RecentBackupStatus>,

    /// Number of stored backups of this cluster.
    pub backups: i64,

    /// Total size of the stored backups, in MB.
    pub backup_size: f64,

    /// The time of the last success: a backup was stored, or nothing had changed since the previous one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Time>,

    /// When the next backup is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<Time>,

    /// True if no scheduled backups are taken, because spec.backup.suspend is true or no member is running.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub suspended: bool,

    /// Number of backups in the same location from earlier clusters of this name. They stay until you prune them.
    pub earlier_backups: i64,

    /// The change log, unless it is off or paused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change_log: Option<ChangeLogStatus>,

    /// The encryption keys that are in the key file or that stored data needs, with spec.backup.encryption.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<KeyStatus>,

    /// The state of the copy, with spec.backup.copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy: Option<CopyStatus>,

    /// Progress of the final backup before the cluster is deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_backup: Option<FinalBackupStatus>,
    /// Whether the bucket is inside or outside this Kubernetes. Unset for a volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "Site"))]
    pub site: Option<Site>,
    /// The same for the copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "Site"))]
    pub copy_site: Option<Site>,
}

/// What can be restored through the change log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct ChangeLogStatus {
    /// Any revision since this time can be restored.
    ///
    /// It appears when the log has its first backup, and starts again after a recovery or a restore. A damaged piece
    /// that verify has found shows here within ten minutes. If that piece is later than the newest backup, the field
    /// is unset until the sidecar has taken another. It is also unset while stored data is missing or belongs to
    /// another history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// The same as since, but unset while the backups have a problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable: Option<Time>,
    /// Changes after this time are not in the store yet. Unset while the log is keeping up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
    /// The newest three ranges of revisions within changeLog.keep that cannot be restored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub holes: Vec<LogHoleStatus>,
}

/// Revisions that the change log does not have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct LogHoleStatus {
    /// The first missing revision.
    pub first: i64,
    /// The last missing revision.
    pub last: i64,
    /// When the log stopped.
    pub from: Time,
    /// When the log resumed.
    pub to: Time,
}

/// The newest stored backup.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct RecentBackupStatus {
    /// When the backup finished.
    pub creation_time: String,
    /// Size in the store, in MB.
    pub size: f64,
    /// etcd version of the member that it was taken from.
    pub version: String,
    /// Duration of the backup in seconds, rounded up.
    pub time_took_in_second: i64,
    /// The name of the backup in the store.
    pub id: String,
    /// The last revision in the backup.
    pub revision: i64,
}

/// The progress of the final backup, or of the cleanup, before a cluster is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct FinalBackupStatus {
    /// When the backup or cleanup began or last made progress. The deletion waits at most a minute beyond this time.
    pub last_progress: Time,
    /// Bytes of the database received so far.
    #[serde(default)]
    pub received: i64,
    /// Number of backups that the cleanup still has to remove.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<i64>,
    /// How many attempts have failed.
    #[serde(default)]
    pub failures: i32,
}
