//! The mode of each member, as its pod or its PVC records it. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::names::annotations;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use planner::{Mode, Storage, TlsMode};

use crate::observe::pods::etcd_container;
use crate::observe::pods::volumes::{MemberVolumes, is_on_a_claim};
use crate::spec::Effective;
use crate::spec::modes::{RequestedVolume, tls_annotation};

/// The mode for each number with a pod or a PVC. A PVC without the annotations is from a release that allowed no change,
/// so it is like that of a new member.
pub fn read(
    cluster: &Effective,
    pods: &BTreeMap<u32, Arc<Pod>>,
    claims: &MemberVolumes,
) -> BTreeMap<u32, Mode> {
    let of_spec = RequestedVolume::of(&cluster.storage.clone().unwrap_or_default().spec);
    let mode = |number: &u32| {
        let (pod, claim) = (pods.get(number), claims.get(number));
        let tls = pod.map(|pod| tls_of_pod(pod)).or_else(|| annotated_tls(claim?.annotations()));
        let storage = if pod.is_none_or(|pod| is_on_a_claim(pod)) {
            let requested = claim.and_then(|claim| present_volume(claim, &of_spec));
            Storage::Volume(requested.as_ref().unwrap_or(&of_spec).annotation())
        } else {
            Storage::Pod
        };
        (*number, Mode { tls: tls.unwrap_or(cluster.tls_progress.modes.new), storage })
    };
    pods.keys().chain(claims.keys()).map(mode).collect()
}

/// A PVC that got the spec's class by default is as good as one that asked for it.
fn present_volume(
    claim: &PersistentVolumeClaim,
    of_spec: &RequestedVolume,
) -> Option<RequestedVolume> {
    let mut volume = requested_volume(claim)?;
    let class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.clone());
    if class.is_some() && class == of_spec.storage_class_name {
        volume.storage_class_name = class;
    }
    Some(volume)
}

/// What the spec asked for when this PVC was created.
pub fn requested_volume(claim: &PersistentVolumeClaim) -> Option<RequestedVolume> {
    serde_json::from_str(claim.annotations().get(annotations::REQUESTED_VOLUME)?).ok()
}

/// A pod of an earlier release has no annotation, and is secure if it has any certificate.
pub fn tls_of_pod(pod: &Pod) -> TlsMode {
    annotated_tls(pod.annotations()).unwrap_or_else(|| {
        let mut flags = etcd_container::find(pod).into_iter().flat_map(|it| &it.args).flatten();
        let has_certificate = flags.any(|flag| flag.contains("-cert-file="));
        if has_certificate { TlsMode::Secure } else { TlsMode::Plain }
    })
}

pub fn annotated_tls(all: &BTreeMap<String, String>) -> Option<TlsMode> {
    let value = all.get(annotations::TLS_MODE)?;
    let modes = [TlsMode::Plain, TlsMode::Both, TlsMode::Secure];
    modes.into_iter().find(|mode| tls_annotation(*mode) == value)
}
