//! Backups by the real sidecar, on a volume and in a bucket.
//!
//! What must hold for both stores is written once and run with each.

mod basics;
mod deletion;
mod generations;
mod key_drop;
mod policy;
mod proxy;
mod schedule;
mod store_errors;

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use api::resources::Backup;
use api::resources::status::{BackupServiceStatus, ClusterStatus};
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::Value;
use tests::scenario::{Sandbox, TIMEOUT, TestCluster, request};

/// The `PersistentVolumeClaim` for the backups of the cluster `kv`.
const BACKUP_PVC: &str = "kv-pvc";

/// Waits until `is_so` holds for the status of the backups, and returns it.
pub(crate) async fn backups(
    cluster: &TestCluster,
    what: &str,
    is_so: impl Fn(&BackupServiceStatus) -> bool,
) -> Result<BackupServiceStatus> {
    let of = |status: &ClusterStatus| status.backup_service_status.clone().unwrap_or_default();
    let status = cluster.until(what, TIMEOUT, |status| is_so(&of(status))).await?;
    Ok(of(&status))
}

/// Creates the cluster `kv` with this spec of one member, and waits until it is ready. It starts empty, whatever the store
/// holds and even if that fails.
async fn started(sandbox: &Sandbox, spec: Value) -> Result<TestCluster> {
    let cluster = sandbox.cluster("kv", spec).await?;
    let answer = format!("{}={}", api::names::annotations::START_EMPTY, cluster.uid);
    sandbox.kubectl(&["annotate", "etcd/kv", &answer], "").await?;
    cluster.ready(1).await?;
    Ok(cluster)
}

/// Creates a `Backup` of the cluster `kv`, and returns it once it is stored.
async fn backup_now(sandbox: &Sandbox, name: &str, more: &Value) -> Result<Backup> {
    crate::data::backup_of(sandbox, "kv", name, more).await
}

/// The ID of a stored backup.
fn id_of(backup: &Backup) -> Result<String> {
    let status = backup.status.as_ref();
    status.and_then(|status| status.id.clone()).context("the backup has no ID")
}

/// The IDs of the stored backups that have a `Backup` object.
pub(crate) async fn recorded(sandbox: &Sandbox) -> Result<BTreeSet<String>> {
    let api: Api<Backup> = sandbox.api();
    let all = request(api.list(&ListParams::default())).await?;
    Ok(all.items.into_iter().filter_map(|backup| backup.status?.id).collect())
}

/// Whether a `Backup` object records a backup of this cluster.
fn is_of(backup: &Backup, cluster: &TestCluster) -> bool {
    backup.labels().get(api::names::labels::CLUSTER_UID) == Some(&cluster.uid)
}
