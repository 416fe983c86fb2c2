//! A member's pod.
//!
//! The arguments of a container cannot change while the pod exists. So values that may change are elsewhere: the
//! init container `guard` decides at the start whether the member may join, and an annotation says whether the
//! member has served.

use std::collections::{BTreeMap, BTreeSet};

use api::names::{annotations, labels, objects};
use k8s_openapi::api::core::v1::{
    Container, DownwardAPIVolumeFile, DownwardAPIVolumeSource, EmptyDirVolumeSource,
    ObjectFieldSelector, PersistentVolumeClaimVolumeSource, Pod, PodSpec, Volume,
};
use planner::TlsMode;
use serde::{Deserialize, Serialize};

use crate::k8s::containers::PULL_CONTAINER;
use crate::resources::etcd_container::{ANNOTATIONS_FILE, PODINFO_VOLUME};
use crate::resources::member_start::MemberStart;
use crate::resources::mounts::DATA_VOLUME;
use crate::resources::placement::{NodeLimits, Placement};
use crate::resources::{
    certificates, etcd_container, merged, metadata, pod_settings, pre_stop, restore_container,
    token_key,
};
use crate::spec::Effective;
use crate::spec::modes::tls_annotation;
use crate::spec::pod_template::{hash, template_hash};
use crate::spec::tls::TlsSettings;

pub fn member_pod(cluster: &Effective, number: u32, start: &MemberStart, init_image: &str) -> Pod {
    let member = cluster.name.member(number);
    // No Service leads to a restored first member before the restore is finished.
    let labels = match start {
        MemberStart::Restored(_) => labels::of_restoring_member,
        MemberStart::Seed | MemberStart::Joiner { .. } => labels::of_member,
    };
    let mut meta = metadata(cluster, member.clone());
    let placement = Placement { number, leaving: leaving(start), limits: off(start) };
    let mut own_labels = labels(&cluster.name.name, &cluster.uid, &member);
    if let Some(old) = placement.leaving {
        own_labels.insert(labels::SUCCESSOR_OF.to_owned(), cluster.name.member(old));
    }
    meta.labels = Some(merged(&cluster.pod.labels, own_labels));
    meta.annotations =
        Some(merged(&cluster.pod.annotations, annotations_of(cluster, number, start, init_image)));
    let etcd = etcd_container::etcd(cluster, number, start);
    // The old member loses its data once the guard runs, so by then it must be known that etcd can start.
    let mut init = Vec::from_iter(placement.limits.is_leaving_down.then(|| trial(&etcd)));
    init.push(etcd_container::guard(cluster, number, start, init_image));
    let mut volumes = vec![data_volume(cluster, &member), podinfo_volume()];
    volumes.extend(certificates::volumes(cluster));
    volumes.extend(token_key::volume(cluster));
    if let MemberStart::Restored(origin) = start {
        init.push(restore_container::container(cluster, number, origin));
        volumes
            .extend(restore_container::volumes(&origin.tls_secret, origin.key_secret.as_deref()));
    }
    Pod {
        metadata: meta,
        spec: Some(PodSpec {
            hostname: Some(member.clone()),
            subdomain: Some(objects::headless_service(&cluster.name.name)),
            init_containers: Some(init),
            containers: vec![etcd],
            volumes: Some(volumes),
            restart_policy: Some("Always".into()),
            termination_grace_period_seconds: Some(pre_stop::grace()),
            ..pod_settings::pod_spec(cluster, &placement)
        }),
        status: None,
    }
}

/// Runs only if the node can pull etcd's image, and the Secrets of its variables exist.
fn trial(etcd: &Container) -> Container {
    Container {
        name: PULL_CONTAINER.into(),
        args: Some(vec!["--version".into()]),
        ports: None,
        startup_probe: None,
        liveness_probe: None,
        readiness_probe: None,
        lifecycle: None,
        ..etcd.clone()
    }
}

pub(crate) fn leaving(start: &MemberStart) -> Option<u32> {
    match start {
        MemberStart::Joiner { leaving, .. } => *leaving,
        MemberStart::Seed | MemberStart::Restored(_) => None,
    }
}

fn off(start: &MemberStart) -> NodeLimits {
    match start {
        MemberStart::Joiner { off, .. } => off.clone(),
        MemberStart::Seed | MemberStart::Restored(_) => NodeLimits::default(),
    }
}

/// A hash of all settings of a pod except its member's number. Only a pod whose etcd never ran is recreated when
/// it changes, so it may differ between releases.
pub fn template(cluster: &Effective, init_image: &str) -> String {
    let meta = (&cluster.pod.labels, &cluster.pod.annotations);
    let policy = format!("{} {meta:?}", template_hash(&cluster.pod, &cluster.etcd));
    // The trusted CAs change without the user, and a waiting pod reads them when it starts. The client
    // certificate and the user are only for the sidecar.
    let tls = TlsSettings { trusts: None, client: None, user: None, ..cluster.tls.clone() };
    let tls = if tls == TlsSettings::default() { String::new() } else { format!(" {tls:?}") };
    // A pod that waits for its volume is recreated if the spec names another storage class.
    let volume = cluster.storage.as_ref().map_or_else(String::new, |storage| {
        format!(" {:?} {:?}", storage.spec.storage_class_name, storage.spec.access_modes)
    });
    let both = if cluster.tls_mode() == TlsMode::Both { " both" } else { "" };
    hash(&format!("{init_image} {} {policy}{tls}{volume}{both}", cluster.image))
}

fn annotations_of(
    cluster: &Effective,
    number: u32,
    start: &MemberStart,
    init_image: &str,
) -> BTreeMap<String, String> {
    let role = match start {
        MemberStart::Seed | MemberStart::Restored(_) => annotations::ROLE_SEED,
        MemberStart::Joiner { .. } => annotations::ROLE_JOINER,
    };
    let from = match start {
        MemberStart::Restored(origin) => vec![
            (annotations::RESTORED_FROM, origin.backup.clone()),
            (annotations::RESTORE_SPEC, restore_container::spec_version(cluster)),
        ],
        MemberStart::Seed | MemberStart::Joiner { .. } => Vec::new(),
    };
    let all = [
        (annotations::ROLE, role.to_owned()),
        (annotations::INITIAL_CLUSTER, etcd_container::initial_cluster(cluster, number, start)),
        (annotations::ETCD_VERSION, cluster.version.clone()),
        (annotations::IMAGE, cluster.image.clone()),
        (annotations::TEMPLATE, template(cluster, init_image)),
        (annotations::TLS_MODE, tls_annotation(cluster.tls_mode()).to_owned()),
        (annotations::POLICY, template_hash(&cluster.pod, &cluster.etcd)),
    ];
    let managed = managed_keys(cluster).map(|keys| (annotations::GIVEN, keys));
    let instead = leaving(start).map(|old| (annotations::INSTEAD_OF, cluster.name.member(old)));
    let trusts = cluster.tls.trusts.clone().map(|trusts| (annotations::TRUSTS, trusts));
    let owner = (annotations::DATA_OWNER, etcd_container::data_owner(cluster, number));
    all.into_iter()
        .chain(cluster.storage.is_some().then_some(owner))
        .chain(from)
        .chain(managed)
        .chain(instead)
        .chain(trusts)
        .map(|(key, value)| (key.to_owned(), value))
        .collect()
}

fn data_volume(cluster: &Effective, member: &str) -> Volume {
    let name = DATA_VOLUME.into();
    if cluster.storage.is_none() {
        let empty_dir = Some(EmptyDirVolumeSource::default());
        return Volume { name, empty_dir, ..Volume::default() };
    }
    let claim_name = objects::data_claim(member);
    let claim = PersistentVolumeClaimVolumeSource { claim_name, read_only: None };
    Volume { name, persistent_volume_claim: Some(claim), ..Volume::default() }
}

/// The annotations as a file. The kubelet updates the file, but it could not update an environment variable.
fn podinfo_volume() -> Volume {
    let field = ObjectFieldSelector {
        field_path: "metadata.annotations".into(),
        api_version: Some("v1".into()),
    };
    let file = DownwardAPIVolumeFile {
        path: ANNOTATIONS_FILE.into(),
        field_ref: Some(field),
        ..DownwardAPIVolumeFile::default()
    };
    let downward_api =
        Some(DownwardAPIVolumeSource { items: Some(vec![file]), default_mode: Some(0o444) });
    Volume { name: PODINFO_VOLUME.into(), downward_api, ..Volume::default() }
}

/// The value of [`annotations::GIVEN`] for a new pod. `None` if the spec has no labels and annotations.
pub fn managed_keys(cluster: &Effective) -> Option<String> {
    let keys = |map: &BTreeMap<String, String>| map.keys().cloned().collect();
    let (labels, annotations) = (keys(&cluster.pod.labels), keys(&cluster.pod.annotations));
    let managed = ManagedKeys { labels, annotations };
    (managed != ManagedKeys::default()).then(|| serde_json::to_string(&managed).unwrap_or_default())
}

/// The keys of labels and annotations that a pod has from the spec.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ManagedKeys {
    pub(crate) labels: BTreeSet<String>,
    pub(crate) annotations: BTreeSet<String>,
}
