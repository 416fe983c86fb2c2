//! The status of encryption keys, of the copy, and of restore drills.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

/// An encryption key, and what needs it in both stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct KeyStatus {
    /// The key's ID. It reveals nothing about the key.
    pub id: String,
    /// The key's position in the key file, counting keys from 1. The last key encrypts. Unset if the key is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<i32>,
    /// Number of backups that need the key.
    pub backups: i64,
    /// Number of change log runs that need the key. If this and backups are 0, an old key can be removed.
    pub log_runs: i64,
}

/// The state of the copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct CopyStatus {
    /// Number of good backups in the copy.
    pub backups: i64,
    /// The ID of the newest one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recent_backup: Option<String>,
    /// What was stored after this time may not be in the copy yet. Unset while the copy is keeping up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind_since: Option<Time>,
}

/// The last restore drill from one store.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct DrillStatus {
    /// first or copy.
    pub store: String,
    /// Proven: the data was restored and is correct. TooSlow: the same, in more than rto. Disproven: the data could not
    /// be restored, or is wrong. Undecided: the drill failed for its own reasons, and is retried in an hour.
    pub result: String,
    /// What the drill found.
    pub message: String,
    /// When the drill started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// The ID of the backup that was restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// The last restored revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Number of restored keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<i64>,
    /// Number of keys that were compared with the running cluster. Lower than keys if etcd had compacted the revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compared: Option<i64>,
    /// When the last successful drill started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_proven: Option<Time>,
    /// How long the last successful drill took from the start of the restore to etcd's first write, such as 14s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_time: Option<String>,
    /// The same in seconds, not rounded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_seconds: Option<f64>,
    /// Why a drill was disproven. It stays until one succeeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The next drill runs as soon as there is a newer backup than this one, which has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after: Option<String>,
    /// True if that backup will be marked as damaged when the newer one passes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub suspected: bool,
    /// The value of the annotation etcd.coreos.com/drill when the drill started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
}
