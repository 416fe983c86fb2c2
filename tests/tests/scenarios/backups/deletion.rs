//! What deleting a cluster or a `Backup` deletes in the store, and what it leaves.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::Backup;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{DeleteParams, ListParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, request, until};

use super::{BACKUP_PVC, backup_now, backups, id_of, is_of, recorded, started};
use crate::data::{delete_and_wait, in_a_bucket};
use crate::name_clash::wait_for_event;
use crate::storage::storage;
use crate::volumes::retained::claims;

/// A backup is deleted with its object only by `deletionPolicy`. The cluster's retention deletes nothing.
pub(super) async fn objects(
    sandbox: &Sandbox,
    store: &BackupStore,
    cluster: &TestCluster,
) -> Result<()> {
    let stays = backup_now(sandbox, "stays", &json!({})).await?;
    let goes = backup_now(sandbox, "goes", &json!({"deletionPolicy": "Delete"})).await?;
    let api: Api<Backup> = sandbox.api();
    request(api.delete("goes", &DeleteParams::default())).await?;
    let manifest = manifest_of(&goes)?;
    until("the stored backup and its object to be gone", TIMEOUT, async || {
        let archive = store.archive(sandbox, cluster).await?;
        let there = request(api.get_opt("goes")).await?.is_some();
        Ok(Poll::ready_if(!there && !archive.contains(&manifest), || {
            format!("{there}, {archive:?}")
        }))
    })
    .await?;
    sandbox.say("gone");

    let before = store.archive(sandbox, cluster).await?;
    request(api.delete("stays", &DeleteParams::default())).await?;
    let id = id_of(&stays)?;
    until("another record of what is stored", TIMEOUT, async || {
        let is_recorded = recorded(sandbox).await?.contains(&id);
        let there = request(api.get_opt("stays")).await?.is_some();
        Ok(Poll::ready_if(is_recorded && !there, || format!("{is_recorded}, {there}")))
    })
    .await?;
    let after = store.archive(sandbox, cluster).await?;
    ensure!(after.is_superset(&before), "of {before:?} only {after:?} is left");
    Ok(())
}

/// The path of a backup's manifest in the archive.
fn manifest_of(backup: &Backup) -> Result<String> {
    let id = id_of(backup)?;
    let (revision, start) = id.split_once('-').context("an ID without a time")?;
    Ok(format!("snapshots/{start}/manifest-{revision}.json"))
}

/// Deletes the cluster, which leaves a final backup. A second cluster of that name sees the backups of the first, and
/// deletes none of them when it is deleted with all of its own.
pub(super) async fn final_backup(
    sandbox: &Sandbox,
    store: &BackupStore,
    first: &TestCluster,
) -> Result<()> {
    let status = backups(first, "a first backup", |status| status.backups >= 1).await?;
    first.client().await?.put(b"pears", b"12").await?;
    delete_and_wait(sandbox, first).await?;
    let before = status.recent_backup.as_ref().map(|recent| recent.revision);
    until("a record of the final backup", TIMEOUT, async || {
        let all = request(sandbox.api::<Backup>().list(&ListParams::default())).await?.items;
        let is_final = |backup: &Backup| {
            let status = backup.status.clone().unwrap_or_default();
            status.reason.as_deref() == Some("final") && status.revision > before
        };
        Ok(Poll::ready_if(all.iter().any(is_final), || format!("{} records", all.len())))
    })
    .await?;
    sandbox.say("saved");
    let kept = store.archive(sandbox, first).await?;

    let spec = store.spec(&json!({"cleanupBackupsOnClusterDelete": true}));
    let second = started(sandbox, spec).await?;
    let status = backups(&second, "its own and the earlier backups", |status| {
        status.backups >= 1 && status.earlier_backups >= 2
    })
    .await?;
    sandbox.say(&format!("{} earlier backups", status.earlier_backups));
    ensure!(!store.archive(sandbox, &second).await?.is_empty(), "it has no folder of its own");
    delete_and_wait(sandbox, &second).await?;
    only_the_first_is_left(sandbox, store, [first, &second]).await?;
    let now = store.archive(sandbox, first).await?;
    ensure!(now.is_superset(&kept), "of {kept:?} only {now:?} is left");
    Ok(())
}

/// A cluster that is created after [`final_backup`] sees what the first has left.
pub(super) async fn sees_earlier_backups(third: &TestCluster) -> Result<()> {
    backups(third, "what the first has left", |status| status.earlier_backups >= 2).await.map(drop)
}

async fn only_the_first_is_left(
    sandbox: &Sandbox,
    store: &BackupStore,
    [first, second]: [&TestCluster; 2],
) -> Result<()> {
    until("the second's archive and its records to be gone", TIMEOUT, async || {
        let archive = store.archive(sandbox, second).await?;
        let records = request(sandbox.api::<Backup>().list(&ListParams::default())).await?.items;
        if let Some(owned) = records.iter().find(|one| !one.owner_references().is_empty()) {
            return Ok(Poll::Failed(format!("a Backup would go with its owner: {owned:?}")));
        }
        let of = |cluster: &TestCluster| records.iter().filter(|it| is_of(it, cluster)).count();
        let is_so = archive.is_empty() && of(second) == 0 && of(first) >= 2;
        Ok(Poll::ready_if(is_so, || {
            format!("{archive:?}, {} and {} records", of(first), of(second))
        }))
    })
    .await?;
    if matches!(store, BackupStore::Volume) {
        let pvcs: Api<PersistentVolumeClaim> = sandbox.api();
        let pvc =
            request(pvcs.get(BACKUP_PVC)).await.context("the PersistentVolumeClaim must stay")?;
        ensure!(
            pvc.metadata.deletion_timestamp.is_none(),
            "the PersistentVolumeClaim is being deleted"
        );
    }
    Ok(())
}

/// A client writes until etcd refuses that.
#[tokio::test]
async fn volumes_go_with_their_cluster_once_the_final_backup_has_every_write() -> Result<()> {
    Sandbox::run("final-volumes", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({}));
        let spec = json!({"size": 1, "storage": storage("512Mi"), "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        backups(&cluster, "a first backup", |status| status.backups >= 1).await?;
        let client = cluster.client().await?;
        let writing = async {
            let mut last = None;
            while let Ok(revision) = client.put(b"pears", b"12").await {
                last = Some(revision);
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            anyhow::Ok(last)
        };
        let (last, ()) = tokio::try_join!(writing, delete_and_wait(sandbox, &cluster))?;
        ensure!(claims(sandbox, &cluster).await? == 0, "the volume was kept");
        let all = request(sandbox.api::<Backup>().list(&ListParams::default())).await?;
        let stored = all.into_iter().filter_map(|it| it.status?.revision).max();
        ensure!(stored >= last, "revision {last:?} was acknowledged, and {stored:?} is stored");
        Ok(())
    })
    .await
}

/// No volume is provisioned, so the sidecar does not start.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_store_that_cannot_be_written_delays_a_deletion_by_a_minute_and_no_more() -> Result<()> {
    Sandbox::run("backup-dead", async |sandbox| {
        let nowhere = json!({"pv": {"volumeSizeInMB": 64, "storageClassName": "no-such-class"}});
        let cluster = sandbox.cluster("kv", BackupStore::Volume.spec(&nowhere)).await?;
        cluster.ready(1).await?;
        until("a finalizer", TIMEOUT, async || {
            let finalizers = cluster.get().await?.finalizers().to_vec();
            Ok(Poll::ready_if(!finalizers.is_empty(), || "none".into()))
        })
        .await?;
        deleted_after_a_minute(sandbox, &cluster).await
    })
    .await
}

/// The S3 server is gone when the cluster is deleted. An Event says that the last changes were not saved, and the
/// next cluster finds them on the volume.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_bucket_whose_server_is_gone_delays_a_deletion_by_a_minute_and_no_more() -> Result<()> {
    Sandbox::run("bucket-dead", async |sandbox| {
        let mut store = BackupStore::bucket(sandbox).await?;
        let mut spec = store.spec(&json!({}));
        spec["storage"] = storage("512Mi");
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        backups(&cluster, "a first backup", |status| status.backups >= 1).await?;
        if let BackupStore::Bucket(bucket) = &mut store {
            bucket.server().kill();
        }
        cluster.client().await?.put(b"pears", b"12").await?;
        deleted_after_a_minute(sandbox, &cluster).await?;
        wait_for_event(sandbox, "VolumesKept", &cluster.uid).await?;

        let next = sandbox.cluster("kv", json!({"size": 1, "storage": storage("512Mi")})).await?;
        sandbox.resolve(&next, "take-over").await?;
        next.ready(1).await?;
        let client = next.client().await?;
        ensure!(client.get(b"pears").await?.is_some(), "the last write is lost");
        client.put(b"pears", b"13").await.context("etcd is still frozen").map(drop)
    })
    .await
}

/// The store works, but etcd gives no snapshot.
#[tokio::test]
#[ignore = "runs with --all"]
async fn an_etcd_that_does_not_answer_delays_a_deletion_by_a_minute_and_no_more() -> Result<()> {
    in_a_bucket("etcd-dead", async |sandbox, store| {
        let cluster = sandbox.cluster("kv", store.spec(&json!({}))).await?;
        let ready = cluster.ready(1).await?;
        backups(&cluster, "a first backup", |status| status.backups >= 1).await?;
        let member = ready.pods.first().context("no pod")?;
        cluster.black_hole(&sandbox.kube, member, true).await?;
        deleted_after_a_minute(sandbox, &cluster).await
    })
    .await
}

async fn deleted_after_a_minute(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let before = sandbox.age();
    delete_and_wait(sandbox, cluster).await?;
    let took = sandbox.age().saturating_sub(before);
    sandbox.say(&format!("gone after {took:?}"));
    ensure!(took >= Duration::from_secs(55), "the deletion did not wait: {took:?}");
    let events = sandbox.kubectl(&["get", "events.events.k8s.io", "-o", "json"], "").await?;
    ensure!(events.contains("was not saved before the deletion"), "no event says so: {events}");
    Ok(())
}
