//! Requested backups, and a policy that is added and removed, on a volume and in a bucket. The end-to-end tests of the
//! 2017 operator check the same.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret, Service};
use kube::{Api, ResourceExt};
use serde_json::json;
use tests::scenario::{
    BackupStore, Poll, ReadyCluster, Sandbox, TIMEOUT, TestCluster, request, until,
};

use super::{
    BACKUP_PVC, backup_now, backups, deletion, id_of, key_drop, recorded, schedule, started,
};
use crate::data::{delete_and_wait, in_a_bucket, on_a_volume};

#[tokio::test]
async fn on_a_volume_a_requested_backup_is_kept_until_the_cluster_is_deleted() -> Result<()> {
    on_a_volume("now-volume", requested_kept_and_deleted).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn in_a_bucket_a_requested_backup_is_kept_until_the_cluster_is_deleted() -> Result<()> {
    in_a_bucket("now-bucket", requested_kept_and_deleted).await
}

async fn requested_kept_and_deleted(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let step = sandbox.never_stalled(requested_backup(sandbox, store));
    let (cluster, kept) = sandbox.feature("backups on request", step).await?;
    let step = sandbox.never_stalled(schedule::suspend_and_keep(sandbox, store, &cluster, &kept));
    sandbox.feature("suspend and keep", step).await?;
    sandbox.feature("backups on request", cleaned_up(sandbox, store, &cluster)).await
}

/// Corresponds to "backup status" in `TestClusterStatus` of the 2017 operator. Returns a cluster with a suspended
/// schedule, and the ID of its only backup, which has `keep`.
async fn requested_backup(sandbox: &Sandbox, store: &BackupStore) -> Result<(TestCluster, String)> {
    let policy = json!({
        "backupIntervalInSecond": 5, "maxBackups": 1, "suspend": true,
        "cleanupBackupsOnClusterDelete": true,
    });
    let cluster = started(sandbox, store.spec(&policy)).await?;
    cluster.client().await?.put(b"pears", b"12").await?;
    let backup = backup_now(sandbox, "now", &json!({"keep": true})).await?;
    sandbox.say("stored");
    let id = id_of(&backup)?;
    let stored = backup.status.unwrap_or_default();
    ensure!(stored.revision >= Some(2), "{stored:?}");
    let status = backups(&cluster, "backups in the status", |status| {
        status.backups >= 1 && status.backup_size > 0.0
    })
    .await?;
    ensure!(status.recent_backup.is_some() && status.last_success.is_some(), "{status:?}");
    cluster.condition(api::names::condition::BACKUP_HEALTHY).await?;
    let archive = store.archive(sandbox, &cluster).await?;
    ensure!(archive.iter().any(|file| file.contains("/manifest-")), "no manifest: {archive:?}");
    Ok((cluster, id))
}

async fn cleaned_up(sandbox: &Sandbox, store: &BackupStore, cluster: &TestCluster) -> Result<()> {
    delete_and_wait(sandbox, cluster).await?;
    until("nothing left of the backups", TIMEOUT, async || {
        let left = left_of_backups(sandbox, store, cluster).await?;
        Ok(Poll::ready_if(left.is_empty(), || format!("{left:?}")))
    })
    .await
}

async fn left_of_backups(
    sandbox: &Sandbox,
    store: &BackupStore,
    cluster: &TestCluster,
) -> Result<Vec<String>> {
    let pvcs: Api<PersistentVolumeClaim> = sandbox.api();
    let pvc = request(pvcs.get_opt(BACKUP_PVC)).await?.map(|pvc| pvc.name_any());
    let records = recorded(sandbox).await?;
    let files = if pvc.is_some() || matches!(store, BackupStore::Bucket(_)) {
        store.archive(sandbox, cluster).await?
    } else {
        BTreeSet::new()
    };
    Ok(pvc.into_iter().chain(records).chain(files).collect())
}

#[tokio::test]
async fn a_policy_with_a_volume_is_added_and_removed_while_the_members_run() -> Result<()> {
    on_a_volume("policy-volume", added_and_removed).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_policy_with_a_bucket_is_added_and_removed_while_the_members_run() -> Result<()> {
    in_a_bucket("policy-bucket", added_and_removed).await
}

async fn added_and_removed(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let step = sandbox.never_stalled(added(sandbox, store));
    let (cluster, before) = sandbox.feature("adding and removing a policy", step).await?;
    sandbox.feature("deletionPolicy", deletion::objects(sandbox, store, &cluster)).await?;
    sandbox.feature("vanished keys", Box::pin(key_drop::has_one_event(sandbox, &cluster))).await?;
    let step = sandbox.never_stalled(removed(sandbox, store, &cluster, &before));
    sandbox.feature("adding and removing a policy", step).await
}

/// Corresponds to `TestDynamicAddBackupPolicy` of the 2017 operator. Also returns the members from before the policy.
async fn added(sandbox: &Sandbox, store: &BackupStore) -> Result<(TestCluster, ReadyCluster)> {
    let cluster = sandbox.cluster("kv", json!({"size": 1})).await?;
    let before = cluster.ready(1).await?;
    cluster.change(json!({"backup": store.policy(&json!({"maxBackups": 0}))})).await?;
    backups(&cluster, "a first backup by itself", |status| status.backups >= 1).await?;
    until("a record", TIMEOUT, async || {
        Ok(Poll::ready_if(!recorded(sandbox).await?.is_empty(), || "none".into()))
    })
    .await?;
    Ok((cluster, before))
}

/// Corresponds to `TestDynamicRemoveBackupPolicy` of the 2017 operator. Unlike there, stored backups stay.
async fn removed(
    sandbox: &Sandbox,
    store: &BackupStore,
    cluster: &TestCluster,
    before: &ReadyCluster,
) -> Result<()> {
    let mut archive = store.archive(sandbox, cluster).await?;
    // The sidecar may still merge the log's pieces into one with another name.
    archive.retain(|file| !file.starts_with("log/") || file.ends_with("/run.json"));
    cluster.change(json!({"backup": null})).await?;
    until("no sidecar any more", TIMEOUT, async || {
        let left = sidecar_objects(sandbox).await?;
        Ok(Poll::ready_if(left.is_empty(), || format!("{left:?}")))
    })
    .await?;
    cluster
        .until("no backups in the status", TIMEOUT, |status| status.backup_service_status.is_none())
        .await?;
    ensure!(cluster.get().await?.finalizers().is_empty(), "a finalizer is left");
    ensure!(!recorded(sandbox).await?.is_empty(), "the records must stay");
    let now = store.archive(sandbox, cluster).await?;
    ensure!(now.is_superset(&archive), "of {archive:?} only {now:?} is left");
    if matches!(store, BackupStore::Volume) {
        let pvcs: Api<PersistentVolumeClaim> = sandbox.api();
        request(pvcs.get(BACKUP_PVC)).await.context("the PersistentVolumeClaim must stay")?;
    }
    let after = cluster.ready(1).await?;
    ensure!(before.names() == after.names(), "members were touched");
    Ok(())
}

async fn sidecar_objects(sandbox: &Sandbox) -> Result<Vec<String>> {
    let name = "kv-backup-sidecar";
    let mut left = Vec::new();
    if request(sandbox.api::<Deployment>().get_opt(name)).await?.is_some() {
        left.push("Deployment".to_owned());
    }
    if request(sandbox.api::<Service>().get_opt(name)).await?.is_some() {
        left.push("Service".to_owned());
    }
    if request(sandbox.api::<ConfigMap>().get_opt(name)).await?.is_some() {
        left.push("ConfigMap".to_owned());
    }
    for secret in ["kv-backup-server-tls", "kv-backup-client-tls"] {
        if request(sandbox.api::<Secret>().get_opt(secret)).await?.is_some() {
            left.push(secret.to_owned());
        }
    }
    Ok(left)
}
