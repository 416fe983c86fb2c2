//! The configuration file of a sidecar.

use api::names::{objects, ports};
use api::resources::spec::{BackupPolicy, StoragePolicy, TlsPolicy};
use api::resources::status::RestoreCause;
use api::resources::{Cluster, ClusterSpec};
use api::sidecar_protocol::{ClusterIdentity, SidecarConfig};
use k8s_openapi::api::core::v1::ConfigMap;

use crate::resources::metadata;
use crate::resources::sidecar::CONFIG_KEY;
use crate::resources::sidecar::mode::SidecarMode;
use crate::spec::backup::ValidatedBackup;
use crate::spec::certificate_names::of_any;
use crate::spec::modes::recorded;
use crate::spec::pod_template::hash;
use crate::spec::{Effective, provenance};

/// The `ConfigMap` of the cluster's own sidecar, and the hash by which a change restarts the sidecar.
///
/// The hash leaves out the cluster's spec and provenance, which go into the manifests: a resize must not restart the
/// sidecar. It also leaves out etcd's cluster ID and the endpoint for the time after a recovery, because the operator
/// announces a recovered cluster to the running sidecar.
pub fn config_map(
    object: &Cluster,
    cluster: &Effective,
    backup: &ValidatedBackup,
) -> (ConfigMap, String) {
    let (id, is_another) = etcd_cluster_id(object);
    let scheme = cluster.client_tls().clients;
    let mut config = SidecarConfig {
        cluster: ClusterIdentity {
            namespace: cluster.name.namespace.clone(),
            name: cluster.name.name.clone(),
            uid: cluster.uid.clone(),
        },
        // Drills are the operator's business, so a change of them must not restart the sidecar.
        policy: BackupPolicy { drill: None, ..backup.policy.clone() },
        has_defaults: true,
        store: backup.store.clone(),
        endpoints: endpoints(cluster, false),
        // The Service leads to any member.
        etcd_server_name: scheme.encrypted.then(|| of_any(&cluster.name, &scheme)),
        client_name: Some(objects::backup_client_host(&cluster.name.name, &cluster.name.namespace)),
        etcd_cluster_id: None,
        spec: serde_json::Value::Null,
        provenance: None,
    };
    let hash = hash(&text(&config));
    config.etcd_cluster_id = id;
    config.endpoints = endpoints(cluster, is_another);
    // The spec names Secrets and contains none.
    config.spec = serde_json::to_value(saved_spec(object, cluster)).unwrap_or_default();
    config.provenance = Some(Box::new(provenance::of(object)));
    (map(cluster, &SidecarMode::backup(cluster), &config), hash)
}

/// The spec for a rebuild, without changes that have not taken effect. With untried certificates or volumes the rebuilt
/// cluster might not start, and with an unapproved `Allow` it would be open.
fn saved_spec(object: &Cluster, cluster: &Effective) -> ClusterSpec {
    let mut spec = object.effective_spec();
    if recorded(object).is_some_and(|modes| !modes.has_volumes) {
        spec.storage = Some(StoragePolicy::disabled());
    }
    if cluster.tls_progress.is_starting() {
        spec.tls = Some(TlsPolicy::disabled());
    }
    if let Some(tls) = spec.tls.as_mut().filter(|_| cluster.tls_progress.needs_approval()) {
        tls.plain_clients = None;
    }
    spec
}

/// The same as [`config_map`] for the restore server, which reads the backups of the cluster `source`.
pub fn restore_config_map(
    cluster: &Effective,
    mode: &SidecarMode,
    source: ClusterIdentity,
    place: &ValidatedBackup,
) -> (ConfigMap, String) {
    let config = SidecarConfig {
        cluster: source,
        // The restore server takes no backups: an invalid schedule must not keep it from starting.
        policy: BackupPolicy { schedule: None, time_zone: None, ..place.policy.clone() },
        has_defaults: false,
        store: place.store.clone(),
        endpoints: Vec::new(),
        etcd_server_name: None,
        // Only the new cluster and the operator may read: the store may hold backups of other clusters.
        client_name: Some(objects::backup_client_host(&cluster.name.name, &cluster.name.namespace)),
        etcd_cluster_id: None,
        spec: serde_json::Value::Null,
        provenance: None,
    };
    let hash = hash(&format!("{} {}", text(&config), mode.claim));
    (map(cluster, mode, &config), hash)
}

fn map(cluster: &Effective, mode: &SidecarMode, config: &SidecarConfig) -> ConfigMap {
    ConfigMap {
        metadata: metadata(cluster, mode.name.clone()),
        data: Some([(CONFIG_KEY.to_owned(), text(config))].into()),
        ..ConfigMap::default()
    }
}

/// The headless Service leads to members also without a quorum. But after a recovery, DNS answers for 30 seconds with
/// the addresses of the lost members, while the address of the Service for clients stays the same.
fn endpoints(cluster: &Effective, is_recovered: bool) -> Vec<String> {
    let (name, namespace) = (&cluster.name.name, &cluster.name.namespace);
    let scheme = cluster.client_tls().clients;
    let url = |service| scheme.url(&format!("{service}.{namespace}.svc"), ports::CLIENT);
    let for_clients = is_recovered.then(|| objects::client_service(name));
    std::iter::once(objects::headless_service(name)).chain(for_clients).map(url).collect()
}

fn etcd_cluster_id(object: &Cluster) -> (Option<String>, bool) {
    let Some(status) = &object.status else { return (None, false) };
    let last = status.last_restore.as_ref();
    let is_another = last.is_some_and(|restore| restore.cause == RestoreCause::Recovery);
    (status.cluster_id.clone(), is_another)
}

fn text(config: &SidecarConfig) -> String {
    serde_json::to_string_pretty(config).unwrap_or_default()
}
