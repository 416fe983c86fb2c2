//! The sidecar's status, as it is sent.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::error::ApiError;
use super::evidence::Evidence;
use crate::resources::status::protection::KeyStatus;

/// The answer to `GET /v1/status`. The first three fields are those of the 2017 sidecar.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SidecarStatus {
    /// The newest stored backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recent_backup: Option<RecentBackup>,
    /// How many stored backups there are of this cluster.
    pub backups: u64,
    /// The size of these backups in MB (10⁶ bytes).
    pub backup_size: f64,

    /// The sidecar's release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Grows with every change of this status; `?after=N&wait=30s` waits until it is not `N`.
    pub sequence: u64,
    /// The reason of the running backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<String>,
    /// The time of the last success: a backup was stored, or nothing had changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Timestamp>,
    /// The time of the next scheduled backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<Timestamp>,
    /// What fails at present, and since when.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing: Option<Failing>,
    /// Backups of earlier clusters of this name that are in the store.
    pub earlier_backups: u64,
    /// The store has not been listed since the start of the process, so the numbers are not known yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unlisted: bool,
    /// The change log, if one is written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<ChangeLogReport>,
    /// Encryption, the copy, and what a recovery would find.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protection: Option<ProtectionReport>,
}

/// The state of the encryption keys and of the copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ProtectionReport {
    /// The keys in the key file, then the missing ones. Empty without encryption, and until the store is listed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<KeyStatus>,
    /// A missing key, or a backup that is not authentic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<ApiError>,
    /// The copy, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy: Option<CopyReport>,
    /// The last time that the newest backup disappeared from the first store. A restart of the sidecar forgets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<LostBackups>,
    /// Which of the Secrets that backups should include cannot be attached, and why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsaved: Option<String>,
    /// etcd's history has gone back without a restore. No backup repairs that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged: Option<ApiError>,
    /// Whether [`SidecarStatus::failing`] is about retention or cleanup, so that the store may still take backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_deletions_fail: Option<bool>,
    /// What shows whether a recovery would work now. Absent in a read-only sidecar.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
}

/// Backups that something other than the sidecar has deleted from the first store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LostBackups {
    /// When the sidecar noticed it.
    pub noticed: Timestamp,
    /// How many were missing then.
    pub backups: u64,
    /// Whether that store has a current backup again.
    pub is_replaced: bool,
}

/// The state of the copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CopyReport {
    /// The IDs of its good backups, newest first. Absent until it has been listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<Vec<String>>,
    /// What was stored after this time may not be in the copy. Absent while it is keeping up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind_since: Option<Timestamp>,
    /// The lag may have begun before `behind_since`, which is then only the start of the process.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_start_unknown: bool,
    /// Why the last attempt to update it has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// How far the change log is. The sidecar reports more than these fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ChangeLogReport {
    /// Every revision since this time can be restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Everything that was acknowledged before is in the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// Revisions that cannot be restored, the newest first.
    pub holes: Vec<LogHole>,
    /// Bytes that are not in the store yet.
    pub waiting: u64,
    /// What fails at present, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Two writers have stored different changes: which, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conflict: Option<String>,
}

/// Revisions that cannot be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogHole {
    /// The first one.
    pub first: u64,
    /// The last one.
    pub last: u64,
    /// When the log ended before them.
    pub from: Timestamp,
    /// When it went on after them.
    pub to: Timestamp,
}

/// The newest stored backup, with the fields of 2017.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RecentBackup {
    /// When it was complete, RFC 3339.
    pub creation_time: String,
    /// Size of what is stored, in MB (10⁶ bytes).
    pub size: f64,
    /// etcd version of the member that it was taken from.
    pub version: String,
    /// Whole seconds that it took, rounded up.
    pub time_took_in_second: u64,
    /// Its name in the archive.
    pub id: String,
    /// The last revision in it.
    pub revision: i64,
}

/// Consecutive failed attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failing {
    /// When the first of them failed.
    pub since: Timestamp,
    /// How many there were.
    pub attempts: u32,
    /// A fixed word for conditions and metrics.
    pub reason: String,
    /// What failed last, and what to do.
    pub message: String,
}
