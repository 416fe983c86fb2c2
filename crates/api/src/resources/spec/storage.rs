//! Storage policy: volumes for the members' data.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::VolumeResourceRequirements;
#[cfg(feature = "crd")]
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;

/// The smallest default size of a volume.
#[cfg(feature = "crd")]
const DEFAULT_GIBIBYTES: u64 = 10;

/// Volumes for the members' data.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::STORAGE)))]
pub struct StoragePolicy {
    /// False keeps the data in the pods, where it is lost with them. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,

    /// Size of each volume, such as 10Gi. This is the short form of volumeClaimTemplate. Default: 10Gi, or twice
    /// etcd.quotaBackendBytes if that is more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 32), extend("x-kubernetes-validations" = rules::STORAGE_SIZE))
    )]
    pub size: Option<String>,

    /// Template of each member's PersistentVolumeClaim, named data-MEMBER.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_claim_template: Option<VolumeClaimTemplate>,

    /// True keeps the claims when the cluster is deleted, even after a final backup. The claim of a member that was
    /// removed from the cluster is always deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep: bool,

    /// Delete removes the claims with the cluster even if they have the only copy of the data. It is meant for test
    /// clusters. By default, they are deleted only after a final backup with every acknowledged write was read back, or
    /// with backup.cleanupBackupsOnClusterDelete. Otherwise they stay, and an Event says how to delete them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when_deleted: Option<WhenDeleted>,
}

impl StoragePolicy {
    /// No volumes.
    pub fn disabled() -> Self {
        Self { enabled: Some(false), ..Self::default() }
    }

    /// The requested size of each volume.
    pub fn volume_size(&self) -> Option<&str> {
        let of_template = || {
            let resources = self.volume_claim_template.as_ref()?.spec.resources.as_ref()?;
            Some(resources.requests.as_ref()?.get("storage")?.0.as_str())
        };
        self.size.as_deref().or_else(of_template)
    }

    /// The same volumes as a template. `quota` is etcd's, in bytes.
    #[cfg(feature = "crd")]
    pub(crate) fn spelled_out(mut self, quota: u64) -> Self {
        if self.enabled == Some(false) {
            return Self::disabled();
        }
        let gibibytes = quota.saturating_mul(2).div_ceil(1 << 30).max(DEFAULT_GIBIBYTES);
        let size = self.volume_size().map_or_else(|| format!("{gibibytes}Gi"), str::to_owned);
        let claim = &mut self.volume_claim_template.get_or_insert_default().spec;
        let requests = claim.resources.get_or_insert_default().requests.get_or_insert_default();
        requests.insert("storage".into(), Quantity(size));
        Self { enabled: None, size: None, ..self }
    }
}

/// What becomes of the members' claims when their cluster is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
// In the CRD, this description would replace that of the field.
#[cfg_attr(feature = "crd", schemars(description = ""))]
pub enum WhenDeleted {
    /// They are deleted with it.
    Delete,
}

/// The claim that is created for each member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct VolumeClaimTemplate {
    /// Labels and annotations added to the claims, besides the operator's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<TemplateMetadata>,

    /// Size, storage class and access modes.
    pub spec: ClaimSpec,
}

/// The spec of a claim. Fields that would fill a volume with other data, or give all members one volume, are left out.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct ClaimSpec {
    /// Access modes of the volumes. Default: ReadWriteOnce. A change replaces the members one at a time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxItems" = 4,
            "items" = rules::access_mode(),
            "x-kubernetes-list-type" = "atomic"
        ))
    )]
    pub access_modes: Vec<String>,

    /// The StorageClass. Default: the default class. A change replaces the members one at a time.
    ///
    /// Naming the class that the volumes already have by default replaces no member. The field cannot be removed once
    /// a volume holds data, because a lost Helm value would then replace all volumes. To go back to the default
    /// class, name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 253)))]
    pub storage_class_name: Option<String>,

    /// Size of a volume: requests.storage. Default: storage.size. It may grow, if the StorageClass can expand volumes.
    ///
    /// A volume cannot shrink: a smaller size only cancels an expansion that the storage could not provide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<VolumeResourceRequirements>,
}

/// The part of an object's metadata that a template may set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct TemplateMetadata {
    /// Labels of the claims.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxProperties" = 32,
            "additionalProperties" = rules::label_value(),
            "x-kubernetes-validations" = rules::POD_LABELS
        ))
    )]
    pub labels: BTreeMap<String, String>,

    /// Annotations of the claims.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("maxProperties" = 32, "x-kubernetes-validations" = rules::POD_ANNOTATIONS))
    )]
    pub annotations: BTreeMap<String, String>,
}
