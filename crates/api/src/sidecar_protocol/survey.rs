//! What the stores hold under a cluster's name. A new cluster decides from this which data it starts with.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::selection::answer::Selection;

/// A cluster counts as stopped after this much silence. An idle change log stores a piece every minute.
pub const STOPPED_AFTER: SignedDuration = SignedDuration::from_mins(3);
/// The change log goes on while the members stop after their last backup.
pub const SHUTDOWN: SignedDuration = SignedDuration::from_mins(1);

/// The answer of `GET /v1/survey/MOMENT`. There is none unless every store exists and was listed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Survey {
    /// The first store, then the copy.
    pub stores: Vec<Holding>,
    /// The clusters of the name that have left objects in any store.
    pub clusters: Vec<SurveyedCluster>,
    /// The data that a new cluster would get.
    pub selection: Selection,
    /// Whether the selected backup is encrypted.
    pub is_encrypted: bool,
    /// The names of its attachments.
    pub attachments: Vec<String>,
    /// Why no store has returned the spec that it holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spec_error: Option<String>,
    /// Whether the selected backup cannot be read for a cause that no key would remove.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_beyond_keys: bool,
}

/// What one store holds under the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Holding {
    /// No object at all.
    Nothing,
    /// Only objects that delete markers hide.
    Hidden,
    /// Objects of any kind.
    Objects,
}

/// One of the clusters that have had the name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SurveyedCluster {
    /// Its UID.
    pub uid: String,
    /// The age of the last piece of its change log, by the clock of the store. `None` without a change log, or if the
    /// cluster has ended with the backup of its deletion or hibernation.
    pub silent_seconds: Option<i64>,
    /// Whether it has ended with the backup of its deletion.
    pub is_deleted: bool,
    /// Whether a later cluster of the name has started without its data, by the user's choice.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_declined: bool,
    /// Whether the selected backup is of a later cluster that has all its stored writes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_superseded: bool,
    /// The time of its latest data, if no backup with a manifest leads there.
    pub remains: Option<Timestamp>,
    /// Its backup with the highest revision. `None` without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<SurveyedBackup>,
}

/// How far the backups of one cluster reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurveyedBackup {
    /// The last revision in the backup.
    pub revision: i64,
    /// When it was complete.
    pub finished: Timestamp,
    /// The number of its keys, if that is known. It does not include later changes in the change log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
}
