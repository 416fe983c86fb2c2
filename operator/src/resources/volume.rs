//! The `PersistentVolumeClaim` of a member.
//!
//! It has the member's labels, so that a selector for the member finds it. It has no owner, because Kubernetes would
//! delete it with the cluster even if it had the only copy of the data.

use std::collections::BTreeMap;

use api::names::{annotations, labels, objects};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec};
use planner::TlsMode;

use crate::resources::metadata;
use crate::spec::modes::{RequestedVolume, tls_annotation};
use crate::spec::{Effective, VolumeSettings};

pub fn member_claim(
    cluster: &Effective,
    storage: &VolumeSettings,
    number: u32,
) -> PersistentVolumeClaim {
    let member = cluster.name.member(number);
    let mut meta = metadata(cluster, objects::data_claim(&member));
    meta.labels = Some(claim_labels(cluster, storage, number));
    let home = (annotations::NAMESPACE.to_owned(), cluster.name.namespace.clone());
    meta.annotations = Some(storage.annotations.clone().into_iter().chain([home]).collect());
    meta.owner_references = None;
    let RequestedVolume { storage_class_name, access_modes } = RequestedVolume::of(&storage.spec);
    PersistentVolumeClaim {
        metadata: meta,
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(access_modes),
            storage_class_name,
            resources: storage.spec.resources.clone(),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}

/// The annotations that record a member's mode on its claim. Unlike the others, they do not follow the spec later.
pub fn mode_annotations(tls: TlsMode, storage: &VolumeSettings) -> BTreeMap<String, String> {
    let requested = RequestedVolume::of(&storage.spec).annotation();
    BTreeMap::from([
        (annotations::TLS_MODE.to_owned(), tls_annotation(tls).to_owned()),
        (annotations::REQUESTED_VOLUME.to_owned(), requested),
    ])
}

/// The labels of the user's template, replaced by the operator's own if they have the same keys.
fn claim_labels(
    cluster: &Effective,
    storage: &VolumeSettings,
    number: u32,
) -> BTreeMap<String, String> {
    let ours = labels::of_member(&cluster.name.name, &cluster.uid, &cluster.name.member(number));
    let mut all = storage.labels.clone();
    all.extend(labels::without_owner(ours));
    all
}
