//! The pod of a restore drill: `etcd-restore-init drill` in etcd's own image. It reads through the sidecar, and has no
//! certificate of the cluster's etcd.

use api::names::{annotations, labels, objects, ports};
use api::resources::quantity;
use k8s_openapi::api::core::v1::{
    Affinity, Container, EmptyDirVolumeSource, Pod, PodAffinityTerm, PodAntiAffinity,
    PodReadinessGate, PodSpec, Volume, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use crate::k8s::containers::DRILL_CONTAINER;
use crate::resources::mounts::{DATA_MOUNT, DATA_VOLUME, container_security, mount};
use crate::resources::placement::{HOSTNAME_TOPOLOGY, on_supported_nodes};
use crate::resources::pod_settings::common_spec;
use crate::resources::{
    RESTORE_INIT, label_selector, merged, metadata, pre_stop, program, restore_container,
};
use crate::spec::Effective;
use crate::spec::backup::ValidatedBackup;

/// Ends a drill that hangs although each of its steps has a timeout.
const DEADLINE_SECONDS: i64 = 3 * 3600;
/// For the program, etcd's write-ahead log, and its preallocated successor.
const BASE_BYTES: u64 = 256 << 20;
/// The sidecar takes a backup before a restore would read more of the change log than this.
const LOG_BYTES: u64 = 4 << 30;
/// By how much a change log typically shrinks in the store.
const COMPRESSION: u64 = 4;
/// The memory that etcd needs in addition to its database, as docs/pods.md advises for members.
const BASE_MEMORY: u64 = 512 << 20;

pub struct DrillRun<'a> {
    pub store: &'a str,
    /// The value of the cluster's annotation.
    pub request: Option<&'a str>,
    pub init_image: &'a str,
}

pub fn pod(cluster: &Effective, backup: &ValidatedBackup, run: &DrillRun<'_>) -> Pod {
    let (name, policy) = (&cluster.name.name, &cluster.pod);
    let mut meta = metadata(cluster, objects::drill(name));
    let own = [(annotations::DRILL_STORE, Some(run.store)), (annotations::DRILL, run.request)];
    let own = own.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())));
    meta.labels = Some(merged(&policy.labels, labels::of_drill(name, &cluster.uid)));
    meta.annotations = Some(merged(&policy.annotations, own.collect()));
    let data = Volume {
        name: DATA_VOLUME.into(),
        empty_dir: Some(EmptyDirVolumeSource::default()),
        ..Volume::default()
    };
    let (tls, key) =
        (objects::backup_client_tls(name), backup.key.as_ref().map(|key| key.name.as_str()));
    let spec = PodSpec {
        init_containers: Some(vec![install(cluster, run.init_image)]),
        containers: vec![drill(cluster, backup, run.store)],
        volumes: Some(std::iter::once(data).chain(restore_container::volumes(&tls, key)).collect()),
        node_selector: (!policy.node_selector.is_empty()).then(|| policy.node_selector.clone()),
        tolerations: (!policy.tolerations.is_empty()).then(|| policy.tolerations.clone()),
        affinity: Some(affinity(cluster)),
        // Nothing sets this condition, so no Service that selects `app: etcd` sends clients here.
        readiness_gates: Some(vec![PodReadinessGate {
            condition_type: "etcd.coreos.com/serves".into(),
        }]),
        restart_policy: Some("Never".into()),
        active_deadline_seconds: Some(DEADLINE_SECONDS),
        termination_grace_period_seconds: Some(1),
        ..common_spec(policy)
    };
    Pod { metadata: meta, spec: Some(spec), status: None }
}

/// Requests and limits the disk space for a database of this size, and `log` stored bytes of the change log. A restore
/// needs the database twice if it rebuilds it or goes through etcdutl, which the operator cannot foresee.
///
/// The request must be enough by itself, because some platforms lower the limit to it.
pub fn with_disk_space(mut pod: Pod, backup: &ValidatedBackup, database: u64, log: u64) -> Pod {
    // The log is stored once and is in both databases.
    let most_log = if backup.policy.change_log().is_some() { LOG_BYTES * 3 } else { 0 };
    let log = log.saturating_mul(1 + 2 * COMPRESSION).min(most_log);
    let without_log = database.saturating_mul(2).saturating_add(BASE_BYTES);
    let request = without_log.saturating_add(log);
    // The database and the log may grow until the drill starts.
    let limit = without_log.saturating_add(database).saturating_add(most_log);
    for container in pod.spec.iter_mut().flat_map(|spec| &mut spec.containers) {
        let resources = container.resources.get_or_insert_default();
        for (amounts, bytes) in [(&mut resources.requests, request), (&mut resources.limits, limit)]
        {
            amounts.get_or_insert_default().insert("ephemeral-storage".into(), mebibytes(bytes));
        }
    }
    pod
}

/// The memory for a database of this size, after `log` stored bytes of the change log were applied to it.
pub fn memory_needed(database: u64, log: u64) -> u64 {
    let log = log.saturating_mul(COMPRESSION).min(LOG_BYTES);
    database.saturating_add(log).saturating_add(BASE_MEMORY)
}

/// Lowers the memory request of every container to `bytes`. Init containers count too, because a quota charges the
/// larger request.
pub fn with_memory_request(mut pod: Pod, bytes: u64) -> Pod {
    let Some(spec) = &mut pod.spec else { return pod };
    for container in spec.init_containers.iter_mut().flatten().chain(&mut spec.containers) {
        let resources = container.resources.get_or_insert_default();
        // A missing request defaults to the limit. Without both, a LimitRange may set any amount.
        let present = [&resources.requests, &resources.limits]
            .into_iter()
            .find_map(|amounts| amounts.as_ref()?.get("memory"))
            .and_then(|amount| quantity::bytes(&amount.0));
        if present.is_none_or(|present| present > u128::from(bytes)) {
            resources.requests.get_or_insert_default().insert("memory".into(), mebibytes(bytes));
        }
    }
    pod
}

fn mebibytes(bytes: u64) -> Quantity {
    Quantity(format!("{}Mi", bytes.div_ceil(1 << 20)))
}

fn install(cluster: &Effective, image: &str) -> Container {
    Container {
        name: "install".into(),
        image: Some(image.to_owned()),
        command: Some(program(RESTORE_INIT)),
        args: Some(vec!["install".into(), format!("--to={}", pre_stop::FOLDER)]),
        resources: cluster.pod.resources.clone(),
        volume_mounts: Some(vec![mount(DATA_VOLUME, DATA_MOUNT, false)]),
        security_context: Some(container_security()),
        ..Container::default()
    }
}

fn drill(cluster: &Effective, backup: &ValidatedBackup, store: &str) -> Container {
    let host = objects::backup_sidecar_host(&cluster.name.name, &cluster.name.namespace);
    let mut args = vec![
        "drill".to_owned(),
        format!("--from=https://{host}:{}", ports::SIDECAR),
        format!("--only={store}"),
        format!("--work-dir={DATA_MOUNT}"),
    ];
    args.extend(restore_container::common_args(cluster, backup.key.is_some()));
    args.extend(
        backup.policy.drill.as_ref().and_then(|drill| drill.rto).map(|rto| format!("--rto={rto}")),
    );
    Container {
        name: DRILL_CONTAINER.into(),
        image: Some(cluster.image.clone()),
        command: Some(pre_stop::program([])),
        args: Some(args),
        env: Some(restore_container::env(cluster)),
        resources: cluster.pod.resources.clone(),
        volume_mounts: Some(restore_container::mounts(backup.key.is_some())),
        security_context: Some(container_security()),
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        ..Container::default()
    }
}

/// The members' nodes, preferably one without a member: a restore writes to the disk as fast as it can.
fn affinity(cluster: &Effective) -> Affinity {
    let nodes = cluster.pod.affinity.as_ref().and_then(|affinity| affinity.node_affinity.clone());
    let members = PodAffinityTerm {
        label_selector: Some(label_selector(cluster)),
        topology_key: HOSTNAME_TOPOLOGY.into(),
        ..PodAffinityTerm::default()
    };
    let apart = WeightedPodAffinityTerm { weight: 100, pod_affinity_term: members };
    Affinity {
        node_affinity: Some(on_supported_nodes(nodes)),
        pod_anti_affinity: Some(PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(vec![apart]),
            ..PodAntiAffinity::default()
        }),
        pod_affinity: None,
    }
}
