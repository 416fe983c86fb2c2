//! What the sidecar has found out for the proof. It has no time of a check, so it stays the same at rest.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::checks::Checks;
use super::key_drop::KeyDropReport;

/// The field `protection.evidence` of the sidecar's status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Evidence {
    /// What the first store has. Absent until it has been checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreCheck>,
    /// The ID of the key that encrypts new data, if the key file no longer has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removed_key: Option<String>,
    /// The IDs of the keys that were added to the key file after it was loaded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub added_keys: Vec<String>,
    /// Since when an attached file or Secret has differed from the newest backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files_changed: Option<Timestamp>,
    /// Since when etcd's users or roles have differed from the newest backup. A backup that starts later has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users_changed: Option<Timestamp>,
    /// The state of etcd's users and roles at the last poll, if authentication is on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen_users: Option<SeenUsers>,
    /// The `version` of the declared users' Secret that the next backup includes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users_version: Option<String>,
    /// Since when the members' TLS settings, their volumes or the declared users have differed from the spec in the newest backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings_changed: Option<Timestamp>,
    /// While the change log has a problem, the time of the oldest change that it may not have stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_behind_since: Option<Timestamp>,
    /// The default change log has paused, because the next backup needs all the room on the volume.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_log_paused: bool,
    /// The Secrets that the spec needs, that do not exist, and that the newest backup lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_secrets: Vec<MissingSecret>,
    /// etcd has keys in its v2 store, which no snapshot contains.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_v2_keys: bool,
    /// While etcd's history has diverged: the IDs of the last backup of the earlier history and of the present one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub histories: Vec<String>,
    /// Why there is no copy, although the policy or a flag asks for one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_copy: Option<String>,
    /// Set if a recovery from the copy would use data that the first store lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_in_copy: Option<OnlyInCopy>,
    /// The results of the sidecar's checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checks: Option<Checks>,
    /// Set if most keys have vanished between two backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_drop: Option<Box<KeyDropReport>>,
}

/// The state of etcd's users and roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SeenUsers {
    /// The hexadecimal ID of the etcd cluster.
    pub etcd_cluster_id: String,
    /// The revision that counts their changes.
    pub revision: i64,
}

/// Data that the first store has lost. If etcd was rolled back with that store, it is of an abandoned history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OnlyInCopy {
    /// Its last revision.
    pub revision: i64,
    /// When the sidecar first found it.
    pub since: Timestamp,
}

/// The result of a check of the first store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StoreCheck {
    /// What a recovery would restore. Absent without a usable backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<Plan>,
    /// The revision that the sidecar had reported as stored before the check. Absent if it knows of no backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported_revision: Option<i64>,
    /// The highest revision of a backup that a user has deleted since the last backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted_revision: Option<i64>,
    /// An object of the plan that the store does not have intact, or does not return, as in an archive tier.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_object: Option<String>,
    /// Why the newest data cannot be read. A recovery does not skip it, because it may be intact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreadable: Option<String>,
    /// Why `export` could not get the key or the spec from the newest backup. A recovery needs neither.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unexportable: Option<String>,
    /// The time of the last good check before the latest gap, or else of the first check.
    pub since: Timestamp,
    /// A backup was stored after this check, and the next check is under way.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_outdated: bool,
}

/// The data that a recovery would restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Plan {
    /// The ID of the backup.
    pub backup: String,
    /// When that backup began.
    pub started: Timestamp,
    /// The hexadecimal ID of its etcd cluster.
    pub etcd_cluster_id: String,
    /// The revision that the backup and the change log reach.
    pub revision: i64,
}

/// A Secret that backups should include.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MissingSecret {
    /// Its name.
    pub name: String,
    /// The ID of the newest backup that has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// When the sidecar first missed it.
    pub since: Timestamp,
}
