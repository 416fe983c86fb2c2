//! How far a hibernation is, in a cluster's status. The operator reads it back and continues.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use super::PinnedBackup;

/// A hibernation that has begun and from which the cluster is not back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct HibernationStatus {
    /// When it began.
    pub began: Time,

    /// How often the last backup was ordered without success.
    #[serde(default)]
    pub order: i32,

    /// The members end or have ended. Before, the last backup is stored.
    #[serde(default)]
    pub ending: bool,

    /// The backup with all data, from which members without volumes return.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<PinnedBackup>,

    /// The revision of etcd's users and roles before the last backup. A later one needs another backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth_revision: Option<i64>,
}
