//! `POST /v1/later`: whether the stores hold later data than a new cluster has started with.

use serde::{Deserialize, Serialize};

use super::survey::SurveyedBackup;
use crate::resources::spec::restore::RestorePolicy;

/// The data that a cluster has started with. The default is no data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Origin {
    /// The UID of the cluster that the data came from, whatever its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,
    /// The ID of the backup that was restored. Absent if volumes were taken over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// The last revision of the data in that cluster.
    pub revision: i64,
    /// `spec.restore`, if it names a target, a backup or a UID. The user has then asked for the past, so later data
    /// counts only if an earlier cluster has already carried out the same restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chosen: Option<RestorePolicy>,
    /// Whether `chosen` only pins what was the latest data in one store. Later data of the same cluster then counts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wants_latest: bool,
}

/// The answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Comparison {
    /// The earlier clusters of the name that have later data, the newest first.
    pub later: Vec<LaterArchive>,
    /// Why the copy could not be listed. The other fields then cover only the first store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unlisted: Option<String>,
}

/// The stored data of one earlier cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LaterArchive {
    /// The cluster's UID.
    pub cluster_uid: String,
    /// The store that has the most of it: [`crate::init_protocol::drill::FIRST`] or [`crate::init_protocol::drill::COPY`].
    pub store: String,
    /// The last revision in its backups and its change log.
    pub revision: u64,
    /// The backup from which a restore would start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<SurveyedBackup>,
    /// What keeps this sidecar from restoring it, such as a missing key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
}
