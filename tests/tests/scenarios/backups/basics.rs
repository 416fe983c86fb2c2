//! Requested and scheduled backups, and a policy that is added and removed, on a volume and in a bucket. The end-to-end
//! tests of the 2017 operator check the same.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret, Service};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, holds_for, request, until,
};

use super::{BACKUP_PVC, backup_now, backups, id_of, recorded};
use crate::data::{
    delete_and_wait, in_a_bucket, on_a_volume, unaided_in_a_bucket, unaided_on_a_volume,
};

#[tokio::test]
async fn a_requested_backup_is_stored_on_the_volume_and_deleted_with_the_cluster() -> Result<()> {
    on_a_volume("now-volume", requested_backup).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_requested_backup_is_stored_in_the_bucket_and_deleted_with_the_cluster() -> Result<()> {
    in_a_bucket("now-bucket", requested_backup).await
}

/// Corresponds to "backup status" in `TestClusterStatus` of the 2017 operator, with its clean-up.
async fn requested_backup(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let spec = store.spec(&json!({"cleanupBackupsOnClusterDelete": true}));
    let cluster = sandbox.cluster("kv", spec).await?;
    cluster.ready(1).await?;
    cluster.client().await?.put(b"pears", b"12").await?;
    let backup = backup_now(sandbox, "now", &json!({})).await?;
    sandbox.say("stored");
    let stored = backup.status.unwrap_or_default();
    ensure!(stored.revision >= Some(2), "{stored:?}");
    let status = backups(&cluster, "backups in the status", |status| {
        status.backups >= 1 && status.backup_size > 0.0
    })
    .await?;
    ensure!(status.recent_backup.is_some() && status.last_success.is_some(), "{status:?}");
    cluster.condition(api::condition::BACKUP_HEALTHY).await?;
    let archive = store.archive(sandbox, &cluster).await?;
    ensure!(archive.iter().any(|file| file.contains("/manifest-")), "no manifest: {archive:?}");
    delete_and_wait(sandbox, &cluster).await?;
    until("nothing left of the backups", TIMEOUT, async || {
        let left = left_of_backups(sandbox, store, &cluster).await?;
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
    unaided_on_a_volume("policy-volume", added_and_removed).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_policy_with_a_bucket_is_added_and_removed_while_the_members_run() -> Result<()> {
    unaided_in_a_bucket("policy-bucket", added_and_removed).await
}

/// Corresponds to `TestDynamicAddBackupPolicy` and `TestDynamicRemoveBackupPolicy` of the 2017 operator. Unlike there,
/// stored backups stay.
async fn added_and_removed(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let cluster = sandbox.cluster("kv", json!({"size": 1})).await?;
    let before = cluster.ready(1).await?;
    cluster.change(json!({"backup": store.policy(&json!({}))})).await?;
    backups(&cluster, "a first backup by itself", |status| status.backups >= 1).await?;
    until("a record", TIMEOUT, async || {
        Ok(Poll::ready_if(!recorded(sandbox).await?.is_empty(), || "none".into()))
    })
    .await?;
    let archive = store.archive(sandbox, &cluster).await?;
    sandbox.say("backed up");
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
    let now = store.archive(sandbox, &cluster).await?;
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

#[tokio::test]
#[ignore = "runs with --all"]
async fn scheduled_backups_are_stored_on_the_volume_and_the_oldest_are_deleted() -> Result<()> {
    on_a_volume("clock-volume", scheduled_backups).await
}

#[tokio::test]
async fn scheduled_backups_are_stored_in_the_bucket_and_the_oldest_are_deleted() -> Result<()> {
    in_a_bucket("clock-bucket", scheduled_backups).await
}

/// Corresponds to the periodic backups in `TestBackupAndRestore` of the 2017 operator. Retention deletes the `Backup`
/// objects with the stored backups.
async fn scheduled_backups(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let policy: Value = json!({"backupIntervalInSecond": 5, "maxBackups": 2});
    let cluster = sandbox.cluster("kv", store.spec(&policy)).await?;
    cluster.ready(1).await?;
    let writer = cluster.writer();
    let mut seen = BTreeSet::new();
    until("four backups, of which two are left", TIMEOUT, async || {
        let now = recorded(sandbox).await?;
        let status = cluster.status().await?.backup_service_status.unwrap_or_default();
        let archive = store.archive(sandbox, &cluster).await?;
        let manifests = archive.iter().filter(|file| file.contains("/manifest-")).count();
        seen.extend(now.iter().cloned());
        let is_so = seen.len() >= 4 && now.len() <= 2 && status.backups == 2 && manifests <= 3;
        Ok(Poll::ready_if(is_so, || {
            format!("seen {seen:?}, now {now:?}, {manifests} manifests, {status:?}")
        }))
    })
    .await?;
    writer.finish().await.map(drop)
}

#[tokio::test]
async fn a_suspended_schedule_takes_no_backup_and_a_kept_one_outlasts_retention() -> Result<()> {
    Sandbox::run_unaided("keep", async |sandbox| {
        let policy = json!({"backupIntervalInSecond": 5, "maxBackups": 1, "suspend": true});
        let cluster = sandbox.cluster("kv", BackupStore::Volume.spec(&policy)).await?;
        cluster.ready(1).await?;
        let writer = cluster.writer();
        let kept = id_of(&backup_now(sandbox, "kept", &json!({"keep": true})).await?)?;
        holds_for("no other backup is taken", Duration::from_secs(12), async || {
            let all = recorded(sandbox).await?;
            ensure!(all.iter().eq([&kept]), "{all:?}");
            Ok(())
        })
        .await?;

        cluster.change(json!({"backup": {"suspend": false}})).await?;
        let mut seen = BTreeSet::new();
        until("retention has deleted two backups", TIMEOUT, async || {
            let now = recorded(sandbox).await?;
            seen.extend(now.iter().cloned());
            Ok(Poll::ready_if(seen.len() >= now.len() + 2, || format!("{now:?} of {seen:?}")))
        })
        .await?;
        let files = BackupStore::Volume.archive(sandbox, &cluster).await?;
        let (_, start) = kept.split_once('-').context("no ID of a backup")?;
        ensure!(files.iter().any(|it| it.contains(start) && it.contains("data.db")), "{files:?}");
        writer.finish().await.map(drop)
    })
    .await
}
