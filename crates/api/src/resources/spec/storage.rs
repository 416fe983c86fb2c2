//! Storage policy: volumes for the members' data.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::VolumeResourceRequirements;
use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;

/// Volumes for the members' data.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::STORAGE)))]
pub struct StoragePolicy {
    /// Template of each member's PersistentVolumeClaim, named data-MEMBER.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_claim_template: Option<VolumeClaimTemplate>,

    /// Keep the claims when the cluster is deleted. False: the claims are deleted too. The claim of a member that was
    /// removed from the cluster is always deleted.
    ///
    /// After you change this field, unpause the cluster and wait for the condition StorageReady before you delete it.
    /// A new cluster of the same name does not start beside kept claims, unless it takes them over or has
    /// spec.restore. With spec.restore, it uses new volumes and leaves the old ones alone.
    #[serde(default)]
    pub keep: bool,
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
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::CLAIM)))]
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

    /// Size of a volume: requests.storage. It may grow, if the StorageClass can expand volumes.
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
