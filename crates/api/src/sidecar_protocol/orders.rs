//! Orders for a backup, and their progress.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::backups::StoredBackup;

/// The body of `PUT /v1/requests/ID`, which orders a backup. The caller chooses the ID, for instance the UID of a
/// `Backup` object. The same ID again means the same backup, also after a restart, because the manifest contains
/// the ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupOrder {
    /// `on-demand`, `before-recovery`, `before-upgrade`, `before-hibernation`, `before-restore` or `final`.
    pub reason: String,
    /// Client URL of the member to take it from, without quorum too. By default, the sidecar chooses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The hexadecimal ID that etcd has for the cluster. It replaces the one in the configuration, which may be
    /// outdated after a recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_cluster_id: Option<String>,
}

impl BackupOrder {
    /// Followed by etcd's cluster ID, this is the ID of an order that any good backup of that etcd cluster fulfills.
    pub const FIRST_OF: &str = "first-of-";
}

/// The status of an order: the answer to `PUT` and `GET /v1/requests/ID[?wait=30s]`. With `wait` the answer comes
/// when the order has finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupRequest {
    /// The ID that the caller gave.
    pub id: String,
    /// How far it is.
    pub state: RequestState,
    /// Bytes of the database that have come so far, while it is under way.
    #[serde(default)]
    pub received: u64,
    /// The backup, once it is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<StoredBackup>,
    /// Why the order or its last attempt has failed, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// When the order has failed for good.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<Timestamp>,
    /// The order waits for another backup, which made progress during this call.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_behind: bool,
}

/// The state of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestState {
    /// Waiting for its start or for a retry.
    Pending,
    /// The backup is running.
    Uploading,
    /// Stored.
    Stored,
    /// Failed for good.
    Failed,
}
