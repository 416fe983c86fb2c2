//! Fills clusters with keys, backs them up, and compares every key after a restore.

use std::time::Duration;

use anyhow::{Context, Result};
use api::names::{labels, objects};
use api::resources::status::ClusterStatus;
use api::resources::{Backup, BackupPhase, Cluster};
use etcd::KeyValue;
use futures::future::try_join_all;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::backup_store::BackupStore;
use super::cluster::TestCluster;
use super::sandbox::Sandbox;
use super::wait::{Poll, TIMEOUT, request, until};
use crate::keys;
use crate::localkube::ProcessFault;

/// Prefix of the keys that [`fill`] writes.
const PREFIX: &str = "fill/";

/// Runs a scenario with backups on a volume.
pub async fn on_a_volume(
    name: &str,
    scenario: impl AsyncFnOnce(&Sandbox, &BackupStore) -> Result<()>,
) -> Result<()> {
    let run = async |sandbox: &Sandbox| Box::pin(scenario(sandbox, &BackupStore::Volume)).await;
    Sandbox::run(name, run).await
}

/// As [`on_a_volume`], for changes that succeed without a person: no Cluster may ever be `Stalled`.
pub async fn unaided_on_a_volume(
    name: &str,
    scenario: impl AsyncFnOnce(&Sandbox, &BackupStore) -> Result<()>,
) -> Result<()> {
    on_a_volume(name, async |sandbox, store| sandbox.never_stalled(scenario(sandbox, store)).await)
        .await
}

/// As [`in_a_bucket`], for changes that succeed without a person: no Cluster may ever be `Stalled`.
pub async fn unaided_in_a_bucket(
    name: &str,
    scenario: impl AsyncFnOnce(&Sandbox, &BackupStore) -> Result<()>,
) -> Result<()> {
    in_a_bucket(name, async |sandbox, store| sandbox.never_stalled(scenario(sandbox, store)).await)
        .await
}

/// Runs a scenario with backups in a bucket.
pub async fn in_a_bucket(
    name: &str,
    scenario: impl AsyncFnOnce(&Sandbox, &BackupStore) -> Result<()>,
) -> Result<()> {
    let run = async |sandbox: &Sandbox| {
        let store = BackupStore::bucket(sandbox).await?;
        Box::pin(scenario(sandbox, &store)).await
    };
    Sandbox::run(name, run).await
}

/// Creates a `Backup` of the cluster `kv`, and returns it once it is stored.
pub async fn backup_now(sandbox: &Sandbox, name: &str) -> Result<Backup> {
    backup_of(sandbox, "kv", name, &json!({})).await
}

/// As [`backup_now`], of any cluster and with `more` in the spec.
pub async fn backup_of(
    sandbox: &Sandbox,
    cluster: &str,
    name: &str,
    more: &Value,
) -> Result<Backup> {
    let api: Api<Backup> = sandbox.api();
    let mut spec = json!({"clusterName": cluster});
    if let (Some(spec), Some(more)) = (spec.as_object_mut(), more.as_object()) {
        spec.extend(more.clone());
    }
    let object = json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Backup",
        "metadata": {"name": name}, "spec": spec,
    });
    request(api.create(&PostParams::default(), &serde_json::from_value(object)?)).await?;
    until(&format!("backup {name}"), TIMEOUT, async || {
        let status = request(api.get(name)).await?.status.unwrap_or_default();
        if status.phase == Some(BackupPhase::Failed) {
            return Ok(Poll::Failed(status.message.unwrap_or_default()));
        }
        let is_stored = matches!(status.phase, Some(BackupPhase::Stored | BackupPhase::Proven));
        Ok(Poll::ready_if(is_stored, || format!("{status:?}")))
    })
    .await?;
    request(api.get(name)).await
}

/// Creates a cluster `kv` with backups on a volume, and fills it with keys.
pub async fn filled(sandbox: &Sandbox, size: usize) -> Result<TestCluster> {
    filled_in(sandbox, "kv", size, &BackupStore::Volume).await
}

/// As [`filled`], with any name and any store for backups.
pub async fn filled_in(
    sandbox: &Sandbox,
    name: &str,
    size: usize,
    store: &BackupStore,
) -> Result<TestCluster> {
    filled_with(sandbox, name, json!({"size": size}), store).await
}

/// As [`filled_in`], with any spec that names a size.
pub async fn filled_with(
    sandbox: &Sandbox,
    name: &str,
    mut spec: Value,
    store: &BackupStore,
) -> Result<TestCluster> {
    let size = spec.get("size").and_then(Value::as_u64).and_then(|size| size.try_into().ok());
    let size: usize = size.context("a spec without a size")?;
    spec.as_object_mut().context("a spec")?.insert("backup".into(), store.policy(&json!({})));
    let cluster = sandbox.cluster(name, spec).await?;
    cluster.ready(size).await?;
    fill(sandbox, &cluster).await?;
    Ok(cluster)
}

/// Deletes a cluster, with its final backup, and waits until its object is gone.
pub async fn delete_and_wait(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    cluster.delete().await?;
    let api: Api<Cluster> = sandbox.api();
    until("the cluster to be gone", TIMEOUT, async || {
        let there = request(api.get_opt(&cluster.name)).await?;
        let is_there = there.as_ref().and_then(ResourceExt::uid).as_ref() == Some(&cluster.uid);
        Ok(Poll::ready_if(!is_there, || format!("{:?}", there.and_then(|it| it.status?.message))))
    })
    .await
}

/// Waits until the restore server of this cluster is deleted, with its pods.
pub async fn restore_server_is_gone(
    sandbox: &Sandbox,
    cluster: &str,
    limit: Duration,
) -> Result<()> {
    let deployments: Api<Deployment> = sandbox.api();
    let pods: Api<Pod> = sandbox.api();
    let name = objects::restore_reader(cluster);
    let of_it =
        format!("{}={cluster},{}={}", labels::CLUSTER, labels::COMPONENT, labels::COMPONENT_READER);
    let of_it = ListParams::default().labels(&of_it);
    until("no restore server any more", limit, async || {
        let has_deployment = request(deployments.get_opt(&name)).await?.is_some();
        let left = request(pods.list(&of_it)).await?.items.len();
        Ok(Poll::ready_if(!has_deployment && left == 0, || {
            format!("its Deployment or {left} pods")
        }))
    })
    .await
}

/// Writes keys of every kind, as [`keys::fill`] does, and one with a lease.
pub async fn fill(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let client = Box::pin(cluster.client()).await?;
    Box::pin(keys::fill(&client, PREFIX)).await?;
    let pod = cluster.pods().await?.into_iter().next().context("no pod")?.name_any();
    let granted = etcdctl(sandbox, cluster, &pod, &["lease", "grant", "3600"]).await?;
    let lease = granted.split_whitespace().nth(1).context("no lease")?;
    let with = format!("--lease={lease}");
    etcdctl(sandbox, cluster, &pod, &["put", "fill/leased", "for an hour", &with]).await.map(drop)
}

/// Runs [`Sandbox::etcdctl`] with the cluster's certificate, if it uses TLS.
pub async fn etcdctl(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    pod: &str,
    args: &[&str],
) -> Result<String> {
    sandbox.etcdctl(pod, &[cluster.etcdctl_flags(), args].concat()).await
}

/// The keys that [`fill`] wrote.
pub async fn keys(cluster: &TestCluster) -> Result<Vec<KeyValue>> {
    let client = Box::pin(cluster.client()).await?;
    Ok(Box::pin(client.get_prefix(PREFIX.as_bytes())).await?)
}

/// All keys of a cluster.
pub async fn all_keys(cluster: &TestCluster) -> Result<Vec<KeyValue>> {
    let client = Box::pin(cluster.client()).await?;
    Ok(Box::pin(client.get_prefix(b"")).await?)
}

/// Checks that the keys below `fill/` are the same as before, as [`keys::same`] does.
pub async fn same_keys(cluster: &TestCluster, before: &[KeyValue]) -> Result<()> {
    keys::same(before, &keys(cluster).await?)
}

/// Deletes these pods without a grace period.
pub async fn kill_all(cluster: &TestCluster, pods: &[Pod]) -> Result<()> {
    for pod in pods {
        cluster.kill(pod).await?;
    }
    Ok(())
}

/// Kills these members and deletes their pods. The processes are killed first, because a deleted pod keeps running for
/// a moment. In that time the operator could replace the members one after the other.
pub async fn lose(sandbox: &Sandbox, cluster: &TestCluster, pods: &[Pod]) -> Result<()> {
    let ends = pods.iter().map(|pod| cluster.fault(&sandbox.kube, pod, ProcessFault::Kill));
    try_join_all(ends).await?;
    kill_all(cluster, pods).await
}

/// Whether any revision from now on can be restored from the change log.
pub fn is_logged(status: &ClusterStatus) -> bool {
    let backups = status.backup_service_status.as_ref();
    backups.and_then(|it| it.change_log.as_ref()?.since.as_ref()).is_some()
}
