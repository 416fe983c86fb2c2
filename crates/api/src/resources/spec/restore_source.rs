//! Where a restore finds its backups, and which moment it restores. `spec.restore` and `EtcdRestore` share these types.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use super::stores::{AzureSource, GcsSource, S3Source};
#[cfg(feature = "crd")]
use crate::resources::rules;

/// A location with backups, and the cluster that they belong to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::LOCATION)))]
pub struct RestoreLocation {
    /// Name of the cluster that was backed up.
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 48), extend("x-kubernetes-validations" = rules::CLUSTER_NAME))
    )]
    pub cluster_name: String,

    /// The namespace of that cluster, possibly in another Kubernetes. Default: this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 63)))]
    pub namespace: Option<String>,

    /// The UID of that cluster, if several clusters had the name. Default: chosen as for backupClusterName.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 64)))]
    pub uid: Option<String>,

    /// A volume in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pv: Option<ClaimSource>,

    /// A bucket in Amazon S3 or a compatible store. Credentials are only read from this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Source>,

    /// A bucket of Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsSource>,

    /// A container of Azure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureSource>,
}

/// An existing volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct ClaimSource {
    /// Name of the PersistentVolumeClaim, such as kv-pvc for the backups of the cluster kv. The volume is only read.
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 253)))]
    pub claim_name: String,
}

/// The point to restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::TARGET)))]
pub struct RestoreTarget {
    /// A revision of the cluster that was backed up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,

    /// A time, such as 2026-11-24T03:00:00Z. Without a change log, it is inexact, so you must accept the last backup
    /// that had finished by then. A time in the future is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
}
