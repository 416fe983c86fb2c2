//! The volume of the only member is reverted to an earlier copy, so the store gets two histories.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use api::names::condition::BACKUP_HEALTHY;
use api::names::objects::data_claim;
use api::names::reason::Reason;
use api::resources::{Backup, status::Phase};
use kube::ResourceExt;
use serde_json::json;
use tests::scenario::{
    BackupStore, Bucket, MEMBERS, Poll, SIDECARS, Sandbox, TIMEOUT, TestCluster, backup_volume,
    until,
};

use super::storage;
use crate::data::{backup_now, is_logged};
use crate::recovery::recovered;

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_revert_is_reported_and_the_recovery_waits_for_a_choice() -> Result<()> {
    Sandbox::run("reverted", async |sandbox| {
        let (cluster, _) = Box::pin(reverted(sandbox)).await?;
        let id =
            backup_now(sandbox, "present").await?.status.and_then(|it| it.id).context("no ID")?;

        sandbox.kubectl(&["delete", "pvc,pod", "--now", "--wait=false", "-l", MEMBERS], "").await?;
        // The sidecar may have taken another backup of that revision, which begins the ID.
        let (revision, _) = id.split_once('-').context("the ID has no revision")?;
        let beginning = format!("recover-from-{revision}");
        let path = "-o=jsonpath={.status.records.questions[*].choices[*].name}";
        let choice = until("a choice of the present history", TIMEOUT, async || {
            let names = sandbox.kubectl(&["get", "clusters.etcd/kv", path], "").await?;
            let found = names.split(' ').find(|name| name.starts_with(&beginning));
            Ok(found.map_or_else(|| Poll::Pending(names.clone()), |it| Poll::Ready(it.to_owned())))
        })
        .await?;
        let waiting = cluster.status().await?;
        ensure!(waiting.recoveries == 0, "{waiting:?}");
        sandbox.resolve(&cluster, &choice).await?;
        recovered(sandbox, &cluster, 1).await?;
        Box::pin(is_healthy_with(&cluster, b"newest")).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_restore_in_place_keeps_the_present_history() -> Result<()> {
    Sandbox::run("reverted-present", async |sandbox| {
        let (cluster, _) = Box::pin(reverted(sandbox)).await?;
        sandbox.plugin(&["backup", "kv", "--name", "present"]).await?;
        sandbox.plugin(&["restore", "kv", "--backup", "present", "--yes"]).await?;
        Box::pin(is_healthy_with(&cluster, b"newest")).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_restore_in_place_returns_to_the_abandoned_history() -> Result<()> {
    Sandbox::run("reverted-abandoned", async |sandbox| {
        let (cluster, abandoned) = Box::pin(reverted(sandbox)).await?;
        let status = abandoned.status.context("no status")?;
        let id = status.id.context("no ID")?;
        let revision = status.revision.context("no revision")?.to_string();
        sandbox.plugin(&["restore", "kv", "--at", &revision, "--backup", &id, "--yes"]).await?;
        Box::pin(is_healthy_with(&cluster, b"abandoned")).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_revert_together_with_the_first_store_is_reported_and_a_restore_settles_it() -> Result<()>
{
    Sandbox::run("reverted-store", async |sandbox| {
        let bucket = Bucket::start(sandbox).await?;
        let policy = json!({"changeLog": {}, "maxBackups": 20, "copy": {"s3": bucket.policy().get("s3")}});
        let spec = json!({"size": 1, "storage": storage("512Mi"), "backup": BackupStore::Volume.policy(&policy)});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        let [data, saved_data] = data_folders(sandbox, &cluster).await?;
        let store = backup_volume(sandbox, "kv").await?.context("no backup volume")?.join("v1");
        let saved_store = saved_data.with_file_name("store");
        Box::pin(while_stopped(&cluster, async {
            copy_folder(&data, &saved_data)?;
            copy_folder(&store, &saved_store)
        }))
        .await?;

        let client = Box::pin(cluster.client()).await?;
        for _ in 0..21 {
            client.put(b"balance", b"abandoned").await?;
        }
        let manifest = format!("manifest-{:016x}", client.status().await?.revision);
        backup_now(sandbox, "abandoned").await?;
        until("the copy has the backup", TIMEOUT, async || {
            let files = bucket.files("v1").await?;
            let is_copied = files.iter().any(|file| file.contains(&manifest));
            Ok(if is_copied { Poll::Ready(()) } else { Poll::Pending(format!("{files:?}")) })
        })
        .await?;
        Box::pin(while_stopped(&cluster, async {
            copy_folder(&saved_data, &data)?;
            copy_folder(&saved_store, &store)?;
            sandbox.kubectl(&["delete", "pod", "--now", "-l", SIDECARS], "").await.map(drop)
        }))
        .await?;
        Box::pin(cluster.client()).await?.put(b"balance", b"newest").await?;
        cluster.condition_that("the revert", |it| it.reason == Reason::NotRecoverable.name()).await?;

        sandbox.plugin(&["backup", "kv", "--name", "present"]).await?;
        sandbox.plugin(&["restore", "kv", "--backup", "present", "--yes"]).await?;
        Box::pin(is_healthy_with(&cluster, b"newest")).await?;
        sandbox.kubectl(&["delete", "pvc,pod", "--now", "--wait=false", "-l", MEMBERS], "").await?;
        cluster.until("the recovery", TIMEOUT, |it| it.recoveries == 1).await?;
        recovered(sandbox, &cluster, 1).await?;
        Box::pin(is_healthy_with(&cluster, b"newest")).await
    })
    .await
}

/// A cluster that reports a revert, and a backup of the history that it has abandoned.
async fn reverted(sandbox: &Sandbox) -> Result<(TestCluster, Backup)> {
    let backup = BackupStore::Volume.policy(&json!({"changeLog": {}, "maxBackups": 20}));
    let spec = json!({"size": 1, "storage": storage("512Mi"), "backup": backup});
    let cluster = sandbox.cluster("kv", spec).await?;
    cluster.ready(1).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    Box::pin(cluster.client()).await?.put(b"balance", b"first").await?;

    let [data, copy] = data_folders(sandbox, &cluster).await?;
    Box::pin(while_stopped(&cluster, async { copy_folder(&data, &copy) })).await?;
    let client = Box::pin(cluster.client()).await?;
    for _ in 0..21 {
        client.put(b"balance", b"abandoned").await?;
    }
    let abandoned = backup_now(sandbox, "abandoned").await?;
    Box::pin(while_stopped(&cluster, async { copy_folder(&copy, &data) })).await?;
    Box::pin(cluster.client()).await?.put(b"balance", b"newest").await?;
    cluster.condition_that("the revert", |it| it.reason == Reason::HistoryDiverged.name()).await?;
    Ok((cluster, abandoned))
}

/// The member's data directory, and a place for its copy.
async fn data_folders(sandbox: &Sandbox, cluster: &TestCluster) -> Result<[PathBuf; 2]> {
    let pvc = data_claim(&cluster.ready(1).await?.leader()?.name_any());
    let volume =
        sandbox.kubectl(&["get", "pvc", &pvc, "-o=jsonpath={.spec.volumeName}"], "").await?;
    let folder =
        sandbox.kubectl(&["get", "pv", &volume, "-o=jsonpath={.spec.local.path}"], "").await?;
    Ok(["data", "copy"].map(|name| Path::new(&folder).join(name)))
}

async fn is_healthy_with(cluster: &TestCluster, expected: &[u8]) -> Result<()> {
    cluster.ready(1).await?;
    let balance = Box::pin(cluster.client()).await?.get(b"balance").await?;
    ensure!(balance.as_ref().is_some_and(|it| it.value == expected), "{balance:?}");
    cluster.condition(BACKUP_HEALTHY).await.map(drop)
}

async fn while_stopped(
    cluster: &TestCluster,
    work: impl Future<Output = Result<()>>,
) -> Result<()> {
    cluster.change(json!({"hibernated": true})).await?;
    cluster.phase(Phase::Hibernated).await?;
    work.await?;
    cluster.change(json!({"hibernated": false})).await?;
    cluster.ready(1).await.map(drop)
}

fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    if to.exists() {
        std::fs::remove_dir_all(to)?;
    }
    let copied = std::process::Command::new("cp").arg("-a").args([from, to]).status()?;
    ensure!(copied.success(), "cannot copy {}", from.display());
    Ok(())
}
