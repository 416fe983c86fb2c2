//! The progress of an upgrade, in a cluster's status. The operator resumes the upgrade from this status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

/// The upgrade in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct UpgradeStatus {
    /// The image that the members ran when the upgrade began.
    pub from: ImageStatus,

    /// The target image.
    pub to: ImageStatus,

    /// A hash of the pod settings in the spec that the upgrade rolls out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,

    /// When the upgrade began.
    pub began: Time,

    /// Number of failed requests for the backup.
    #[serde(default)]
    pub order: i32,

    /// The backup that was stored before the first member was changed. Unset until then, or without a backup policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,

    /// True once members are being changed. Before that, the image is tested on their nodes and a backup is stored.
    #[serde(default)]
    pub rolling: bool,

    /// Members that were rolled back and are tried once more.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub again: Vec<String>,

    /// Members that do not start with the new image on their data, and are replaced by new ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<String>,

    /// The member that is getting a new pod. The member restarts on its volume, or a new member replaces it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewing: Option<String>,

    /// Why the upgrade stopped. The upgrade continues only after the version or the pod settings change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<String>,

    /// The size at which the cluster stays until all pods are updated, because the old pods leave no room for more members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<i32>,
}

/// An image of etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct ImageStatus {
    /// The image reference, as in a pod.
    pub image: String,

    /// The etcd version in the image, without v.
    pub version: String,
}
