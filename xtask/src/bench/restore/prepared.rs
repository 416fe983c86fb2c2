//! The cluster that the benchmarks on Kubernetes restore.

use std::time::Duration;

use anyhow::{Context, Result};
use api::names::{objects, ports};
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Service;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use crate::bench::data;
use crate::cluster::{self, Namespace, S3Server, is_cluster_ready, within};

pub(super) const CLUSTER: &str = "bench";
pub(super) const SIZE: usize = 3;
pub(super) const BACKUP: &str = "last";
pub(super) const LIMIT: Duration = Duration::from_mins(5);
/// The precision with which the first write is measured.
pub(super) const INTERVAL: Duration = Duration::from_millis(50);

/// Creates a cluster with `megabytes` of data, and a backup of it that has passed a drill.
pub(super) async fn prepare(
    namespace: &Namespace,
    store: &S3Server,
    megabytes: u64,
) -> Result<Cluster> {
    let mut policy = backup_policy(store);
    namespace.apply_spec(CLUSTER, &json!({"size": SIZE, "backup": policy})).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    let pods = namespace.member_pods(CLUSTER).await?;
    let first = pods
        .iter()
        .find_map(|pod| cluster::client_url(pod).ok())
        .context("no member has an address")?;
    Box::pin(data::fill(&first, megabytes * 1_000_000)).await?;
    back_up(namespace, BACKUP).await?;
    if let Some(policy) = policy.as_object_mut() {
        policy.insert("drill".into(), json!({}));
    }
    namespace.apply_spec(CLUSTER, &json!({"size": SIZE, "backup": policy})).await?;
    let has_drilled = |now: &Cluster| now.status.as_ref().is_some_and(|it| !it.drills.is_empty());
    namespace.until(CLUSTER, LIMIT, |_| {}, |now| is_cluster_ready(now) && has_drilled(now)).await
}

/// A change log, and no scheduled backup during a measurement.
pub(super) fn backup_policy(store: &S3Server) -> Value {
    let mut policy = store.policy();
    if let Some(policy) = policy.as_object_mut() {
        policy.insert("backupIntervalInSecond".into(), json!(3600));
        policy.insert("changeLog".into(), json!({}));
    }
    policy
}

/// Takes a backup, and waits until it is stored.
pub(super) async fn back_up(namespace: &Namespace, name: &str) -> Result<()> {
    namespace.back_up(CLUSTER, name).await?;
    let stored = async {
        while !namespace.stored(CLUSTER).await?.iter().any(|backup| backup.name_any() == name) {
            tokio::time::sleep(INTERVAL).await;
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(LIMIT, stored).await.context("the backup was not stored in time")?
}

/// The URL of the client Service.
pub(super) async fn client_url(namespace: &Namespace) -> Result<String> {
    let services: Api<Service> = namespace.all();
    let name = objects::client_service(CLUSTER);
    let service = within("reading the client service", services.get(&name)).await?;
    let ip = service.spec.and_then(|spec| spec.cluster_ip).context("the service has no address")?;
    Ok(format!("http://{ip}:{}", ports::CLIENT))
}
