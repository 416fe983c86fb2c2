//! The termination message of `etcd-restore-init run` for the operator: one line of JSON.
//!
//! Fields are only added, never removed, because a pod may outlast the operator that has created it.

use serde::{Deserialize, Serialize};

/// Exit code of a failed restore that may succeed later.
pub const EXIT_AGAIN: u8 = 1;
/// Exit code for an error in the command line.
pub const EXIT_USAGE: u8 = 2;
/// Exit code of a failed restore that would fail again.
pub const EXIT_REFUSED: u8 = 3;

/// How far a restore raises the revision by default. etcd writes less between two backups, so no client sees a known
/// revision with other content.
pub const REVISION_JUMP: u64 = 1_000_000_000;

/// The `reason` of a successful restore.
pub const RESTORED: &str = "Restored";

/// The result of a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreReport {
    /// [`RESTORED`], or a fixed word for the error.
    pub reason: String,
    /// A sentence: what happened, and what to do about it.
    pub message: String,
    /// Whether the same run may succeed later (exit code 1): the store cannot be reached, the disk is full, the
    /// credentials are wrong. If false (exit code 3), the same run would fail again.
    pub retryable: bool,
    /// What has caused the failure; absent after a success.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
    /// The backup's ID, once it is known which one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// UID of the cluster that the backup is of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,
    /// SHA-256 of the backup's manifest, hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest_digest: Option<String>,
    /// The last revision in the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The revision that the restored data begins with; absent when revisions were kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bumped_revision: Option<u64>,
    /// Whether the restored etcd asks for users and passwords, as the backed-up one did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_enabled: Option<bool>,
    /// The revision of the restored users and roles, if it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_revision: Option<u64>,
    /// Remarks for users, for instance that an alarm was cleared. The message contains them, too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// Why the restored data ends before the change log does. The remarks contain it, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_refused: Option<String>,
    /// How long it took.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<f64>,
    /// An earlier run has restored the data directory, and this is its report.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub already_restored: bool,
}

/// What has caused the failure of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fault {
    /// The backup is damaged, missing or has an unknown format. Only in this case, and with `retryable: false`, an
    /// older backup may be restored instead.
    Backup,
    /// The store, the sidecar, or the network.
    Store,
    /// The data directory contains something else.
    DataDir,
    /// The backup is not compatible with the etcd version, or this image has no etcdutl.
    Target,
    /// The disk is full, or fails.
    Disk,
    /// The command line.
    Usage,
    /// A signal, or an unexpected error.
    #[serde(other)]
    Other,
}
