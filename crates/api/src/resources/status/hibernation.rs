//! How far a hibernation is, in a cluster's status. The operator reads it back and continues.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use crate::resources::pinned_backup::PinnedBackup;

/// The hibernation in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct HibernationStatus {
    /// When the hibernation began.
    pub began: Time,

    /// Number of failed requests for the last backup.
    #[serde(default)]
    pub order: i32,

    /// True once the members are stopping or have stopped. The last backup is stored before that.
    #[serde(default)]
    pub ending: bool,

    /// The backup with all data, from which members without volumes return.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<PinnedBackup>,

    /// The revision of etcd's users and roles before the last backup. A higher revision requires another backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth_revision: Option<i64>,
}
