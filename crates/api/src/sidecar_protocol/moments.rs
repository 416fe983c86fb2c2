//! The backup and the revision that lead to a restore target.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The backup and revision for a restore target: the answer to `GET /v1/moments/REVISION_OR_TIME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestorePoint {
    /// The ID of the backup from which the restore begins.
    pub backup: String,
    /// The UID of its cluster.
    pub cluster_uid: String,
    /// The revision up to which data is restored. If the requested revision is not stored, the last one before it.
    pub revision: i64,
    /// For a time: when that revision was the last one, by the sidecar's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Timestamp>,
    /// Why this is not exactly the requested moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inexact: Option<String>,
}

/// A restore point whose data was read and found intact: the answer to `GET /v1/moments/MOMENT/check`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckedPoint {
    /// The backup and the revision.
    #[serde(flatten)]
    pub point: RestorePoint,
    /// The same in words, with anything that differs from the request.
    pub message: String,
    /// The revision of the backup's users and roles, if its authentication is on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth_revision: Option<u64>,
}
