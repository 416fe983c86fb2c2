//! With a change log a cluster can be restored to any revision or second. When all members are lost, only the last
//! writes are missing.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::labels;
use serde_json::json;
use tests::keys::{same, until_revision};
use tests::scenario::{BackupStore, Poll, SIDECARS, Sandbox, TIMEOUT, TestCluster, until};
use tests::writer::{Writer, read_back};

use crate::data::{all_keys, backup_now, fill, is_logged, lose, on_a_volume};
use crate::name_clash::wait_for_event;
use crate::recovery::recovered;
use crate::restore::now;
use crate::storage::storage;

/// The time span of writes that may be missing when all members are lost.
const MAX_LOSS: Duration = Duration::from_secs(2);

/// A filled cluster whose changes are stored.
async fn logged(
    sandbox: &Sandbox,
    size: usize,
    store: &BackupStore,
    max_loss: &str,
) -> Result<TestCluster> {
    let policy = store.policy(&json!({"changeLog": {"maxLoss": max_loss}}));
    let cluster = sandbox.cluster("kv", json!({"size": size, "backup": policy})).await?;
    cluster.ready(size).await?;
    fill(sandbox, &cluster).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    // The last columns that are not empty are BACKUP, RESTORABLE and AGE.
    let row = sandbox.kubectl(&["get", "etcd", "kv", "--no-headers"], "").await?;
    let restorable = row.split_whitespace().nth(6).and(row.split_whitespace().nth(5));
    ensure!(restorable.is_some_and(|age| age.starts_with(char::is_numeric)), "{row}");
    Ok(cluster)
}

#[tokio::test]
async fn the_moment_before_a_mistake_comes_back_and_a_loss_costs_two_seconds_at_most() -> Result<()>
{
    Sandbox::run("log", async |sandbox| {
        let store = sandbox.feature("a bucket", BackupStore::bucket(sandbox)).await?;
        mistake_and_loss(sandbox, &store, 1).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_same_holds_for_three_members_with_backups_on_a_volume() -> Result<()> {
    on_a_volume("log-pv", async |sandbox, store| mistake_and_loss(sandbox, store, 3).await).await
}

async fn mistake_and_loss(sandbox: &Sandbox, store: &BackupStore, size: usize) -> Result<()> {
    let creation = sandbox.never_stalled(logged(sandbox, size, store, "2s"));
    let cluster = sandbox.feature("a cluster with a change log", creation).await?;
    let written =
        sandbox.feature("point-in-time recovery", mistake(sandbox, store, &cluster)).await?;
    let loss = sandbox.never_stalled(all_lost(sandbox, &cluster, size, written));
    sandbox.feature("recovery from the change log", loss).await
}

/// A client writes until members and sidecar are killed, at a random moment between two uploads of the change log.
/// It continues after the keys that are `written` already.
async fn all_lost(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    size: usize,
    written: u32,
) -> Result<()> {
    let mut writer = Writer::start_at(cluster.clone(), written);
    writer.wait_for_puts(fastrand::u32(100..150), TIMEOUT).await?;
    let members = cluster.ready(size).await?.pods;
    let sidecar = async {
        let its_own = format!("{SIDECARS},{}={}", labels::CLUSTER, cluster.name);
        sandbox.kill_process(&its_own).await?.context("no sidecar runs")?;
        writer.halt().await
    };
    tokio::try_join!(sidecar, lose(sandbox, cluster, &members))?;

    let status = recovered(sandbox, cluster, size).await?;

    let found = read_back(cluster).await?;
    let missing = writer.time_after(found);
    sandbox.say(&format!("{found} of {:?} are back, {missing:?} are missing", writer.stats()));
    ensure!(missing <= MAX_LOSS, "{missing:?} are missing");
    let message = status.last_restore.and_then(|last| last.message).unwrap_or_default();
    ensure!(message.contains("from the change log"), "{message}");
    Ok(())
}

/// With a `maxLoss` of five minutes the sidecar stores nothing by itself during the test.
#[tokio::test]
#[ignore = "runs with --all"]
async fn what_a_running_sidecar_has_received_is_stored_before_a_recovery() -> Result<()> {
    Sandbox::run_unaided("log-flush", async |sandbox| {
        let cluster = logged(sandbox, 1, &BackupStore::Volume, "5m").await?;
        let writer = Writer::start(cluster.clone());
        writer.wait_for_puts(50, TIMEOUT).await?;
        let written = writer.stop().await?.acknowledged;
        lose(sandbox, &cluster, &cluster.ready(1).await?.pods).await?;
        recovered(sandbox, &cluster, 1).await?;
        let found = read_back(&cluster).await?;
        ensure!(found == written, "{found} of {written} writes are back");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_recovery_ends_before_a_damaged_piece_and_warns() -> Result<()> {
    on_a_volume("log-damaged", async |sandbox, store| {
        let cluster = logged(sandbox, 1, store, "2s").await?;
        backup_now(sandbox, "before").await?;
        let client = cluster.client().await?;
        let stored = async |range: String| {
            until("the piece", TIMEOUT, async || {
                let files = store.archive(sandbox, &cluster).await?.into_iter();
                let piece = files.filter(|file| file.contains(&range)).max();
                Ok(piece.map_or_else(|| Poll::Pending(range.clone()), Poll::Ready))
            })
            .await
        };
        // The first put may share its piece with earlier ones. Once that is stored, the second gets its own.
        let fig = client.put(b"shop/fig", b"ripe").await?;
        Box::pin(stored(format!("-{fig:016x}-"))).await?;
        let before = all_keys(&cluster).await?;
        let plum = client.put(b"shop/plum", b"ripe").await?;
        let piece = Box::pin(stored(format!("/{plum:016x}-{plum:016x}-"))).await?;
        store.damage(sandbox, &cluster, &piece).await?;
        lose(sandbox, &cluster, &cluster.ready(1).await?.pods).await?;

        recovered(sandbox, &cluster, 1).await?;

        same(&before, &all_keys(&cluster).await?)?;
        wait_for_event(sandbox, "BackupRefused", "are missing").await
    })
    .await
}

/// A key is deleted by mistake while a client writes. The restored members have volumes. Returns how many keys that
/// client has written.
async fn mistake(sandbox: &Sandbox, store: &BackupStore, cluster: &TestCluster) -> Result<u32> {
    let writer = Writer::start(cluster.clone());
    writer.wait_for_puts(50, TIMEOUT).await?;
    let client = cluster.client().await?;
    client.put(b"shop/plum", b"ripe").await?;
    let (revision, then) = (client.status().await?.revision, all_keys(cluster).await?);
    // A restore to a time is exact only to half a second, so puts separate that time from the put and the delete.
    writer.wait_for_puts(50, TIMEOUT).await?;
    let time = now();
    writer.wait_for_puts(50, TIMEOUT).await?;
    client.delete(b"shop/plum").await?;
    writer.wait_for_puts(5, TIMEOUT).await?;
    let written = writer.stop().await?.acknowledged;
    // The backup takes long enough for the sidecar to store the changes above in the change log.
    backup_now(sandbox, "after").await?;

    let restored = async |name: &str, target: serde_json::Value| {
        let restore = json!({"backupClusterName": "kv", "storageType": store.storage_type(), "target": target});
        let policy = store.policy(&json!({}));
        let spec =
            json!({"size": 1, "storage": storage("512Mi"), "backup": policy, "restore": restore});
        let cluster = sandbox.cluster(name, spec).await?;
        let status = cluster.ready(1).await?.status;
        let last = status.last_restore.context("no restore")?;
        sandbox.say(last.message.as_deref().unwrap_or_default());
        anyhow::Ok((cluster, last.up_to.context("no exact revision")?))
    };
    let (by_revision, by_time) = tokio::try_join!(
        Box::pin(restored("by-revision", json!({"revision": revision}))),
        Box::pin(restored("by-time", json!({"time": time})))
    )?;

    ensure!(by_revision.1 == revision, "{} instead of {revision}", by_revision.1);
    same(&until_revision(then, revision), &all_keys(&by_revision.0).await?)?;
    ensure!(by_time.1 >= revision, "{} is before {revision}", by_time.1);
    let plum = by_time.0.client().await?.get(b"shop/plum").await?;
    ensure!(plum.is_some(), "the key is gone");
    Ok(written)
}
