//! The data of a majority is lost. The cluster recovers from its backups by itself with every key, or reports
//! why it cannot and keeps everything.

mod disturbing;
mod parallel;
mod rare_cases;
mod repeated_loss;
mod storage_class;
mod without_login;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::BackupStatus;
use api::resources::status::{ClusterStatus, Phase, RestoreCause};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::ResourceExt;
use serde_json::json;
use tests::keys::{same, until_revision};
use tests::scenario::{
    BackupStore, Poll, ReadyCluster, Sandbox, TIMEOUT, TestCluster, holds_for, request, until,
};
use tests::writer::Writer;

use crate::clients::served_by;
use crate::data::{
    all_keys, backup_now, etcdctl, filled, filled_in, in_a_bucket, keys, kill_all, on_a_volume,
    same_keys,
};
use crate::watches::Watches;

/// Revisions after a restore are higher than this.
const LEAP: i64 = 1_000_000_000;

/// Waits until a recovery is finished and all members are ready, and returns the status.
pub async fn recovered(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    size: usize,
) -> Result<ClusterStatus> {
    cluster
        .until("restored", TIMEOUT, |status| {
            status.last_restore.is_some() && status.restore.is_none()
        })
        .await?;
    sandbox.say("the first member serves");
    let status = cluster.ready(size).await?.status;
    let last = status.last_restore.clone().context("the status has no restore")?;
    ensure!(last.cause == RestoreCause::Recovery, "{last:?}");
    ensure!(last.revision > LEAP, "revisions were not raised: {last:?}");
    sandbox.say(last.message.as_deref().unwrap_or_default());
    Ok(status)
}

/// As [`recovered`], for a cluster that may have recovered from an earlier loss.
async fn recovered_since(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &ReadyCluster,
) -> Result<ClusterStatus> {
    let has_begun = |status: &ClusterStatus| status.recoveries > before.status.recoveries;
    cluster.until("a recovery has begun", TIMEOUT, has_begun).await?;
    recovered(sandbox, cluster, before.pods.len()).await
}

/// The pod template of the sidecar. A change of it replaces the pod.
pub async fn sidecar_template(sandbox: &Sandbox) -> Result<String> {
    let fields = "-o=jsonpath={.spec.template}";
    sandbox.kubectl(&["get", "deployment/kv-backup-sidecar", fields], "").await
}

/// As `TestS3DisasterRecovery` of the 2017 operator.
#[tokio::test]
async fn a_cluster_recovers_from_its_bucket_and_then_from_a_survivor() -> Result<()> {
    Sandbox::run("two-losses-s3", async |sandbox| {
        let store = sandbox.feature("a bucket", BackupStore::bucket(sandbox)).await?;
        two_losses(sandbox, &store).await
    })
    .await
}

/// As `TestFailureRecovery` of the 2017 operator.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_recovers_from_its_volume_and_then_from_a_survivor() -> Result<()> {
    on_a_volume("two-losses", two_losses).await
}

/// All members are lost, and then two of three.
async fn two_losses(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let creation = sandbox.never_stalled(filled_in(sandbox, "kv", 3, store));
    let cluster = sandbox.feature("a cluster of three", creation).await?;

    let backup = sandbox.never_stalled(backup_under_load(sandbox, &cluster));
    let (writer, backup) = sandbox.feature("recovery from a backup", backup).await?;
    let watches =
        sandbox.feature("watches after a restore", Watches::start(sandbox, &cluster)).await?;
    let loss = sandbox.never_stalled(all_lost(sandbox, &cluster, writer, &backup));
    sandbox.feature("recovery from a backup", loss).await?;
    sandbox.feature("watches after a restore", watches.are_cancelled()).await?;

    let loss = sandbox.never_stalled(majority_lost(sandbox, &cluster));
    sandbox.feature("recovery from a survivor", loss).await
}

/// Takes a backup while a client writes. The client goes on.
async fn backup_under_load(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<(Writer, BackupStatus)> {
    let writer = Writer::start(cluster.clone());
    writer.wait_for_puts(30, TIMEOUT).await?;
    let backup = backup_now(sandbox, "last").await?.status.unwrap_or_default();
    writer.wait_for_puts(5, TIMEOUT).await?;
    Ok((writer, backup))
}

/// The keys of the backup are restored, and later ones are not.
async fn all_lost(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    writer: Writer,
    backup: &BackupStatus,
) -> Result<()> {
    let old = cluster.ready(3).await?;
    cluster.client().await?.put(b"lost/with-the-members", b"1").await?;
    // The operator knows of a loss only if it has seen a later revision. An annotation makes it look.
    sandbox.kubectl(&["annotate", "etcd/kv", "example.com/look=now"], "").await?;
    let before = all_keys(cluster).await?;
    let sidecar = sidecar_template(sandbox).await?;
    sandbox.say("all members go");
    kill_all(cluster, &old.pods).await?;
    let status = recovered(sandbox, cluster, 3).await?;
    writer.wait_for_puts(20, TIMEOUT).await?;
    writer.stop().await?;
    let last = status.last_restore.context("no restore")?;
    ensure!(Some(&last.backup.id) == backup.id.as_ref(), "another backup: {last:?}");
    let held = |keys| until_revision(keys, last.backup.revision);
    same(&held(before), &held(all_keys(cluster).await?))?;
    ensure!(status.recoveries == 1, "{} recoveries", status.recoveries);
    let names: Vec<String> = old.pods.iter().map(ResourceExt::name_any).collect();
    let now = cluster.ready(3).await?;
    ensure!(now.names().iter().all(|name| !names.contains(name)), "a name was used twice");
    let unsaved = cluster.client().await?.get(b"lost/with-the-members").await?;
    ensure!(unsaved.is_none(), "a key that no backup holds");
    let condition = status.conditions.iter().find(|one| one.type_ == "Recovering");
    ensure!(condition.is_some_and(|one| one.reason == "Restored"), "{condition:?}");
    sandbox.offers(cluster, "acknowledge-loss").await?;
    let is_calm = sandbox.plugin(&["status", "kv", "--strict"]).await.is_ok();
    ensure!(!is_calm, "the loss needs no attention");
    sandbox.resolve(cluster, "acknowledge-loss").await?;
    let is_over =
        |status: &ClusterStatus| status.conditions.iter().all(|it| it.type_ != "WritesLost");
    cluster.until("the loss is acknowledged", TIMEOUT, is_over).await?;
    ensure!(sidecar_template(sandbox).await? == sidecar, "the sidecar was replaced");
    has_all_endpoints(sandbox, 3).await?;
    // The writer's keys have a gap now, which the next writer would take for a loss.
    let member = now.leader()?.name_any();
    etcdctl(sandbox, cluster, &member, &["del", "--prefix", "written/"]).await.map(drop)
}

/// Waits until the client service has all members as endpoints. The first member was left out of it during the
/// recovery.
async fn has_all_endpoints(sandbox: &Sandbox, size: usize) -> Result<()> {
    request(sandbox.api::<Service>().get("kv-client")).await?;
    until("every member behind the client service", TIMEOUT, async || {
        let serving = served_by(sandbox, "kv").await?;
        Ok(Poll::ready_if(serving.len() == size, || format!("{serving:?}")))
    })
    .await
}

/// Two of three members are lost while a client writes. All keys are restored, those written during the loss
/// included.
async fn majority_lost(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let before = keys(cluster).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(50).await?;
    let revision = cluster.client().await?.status().await?.revision;
    let ready = cluster.ready(3).await?;
    let survivor = ready.leader()?.name_any();
    let others = ready.pods.iter().filter(|pod| pod.name_any() != survivor).cloned();
    let others: Vec<Pod> = others.collect();
    sandbox.say(&format!("only {survivor} is left"));
    kill_all(cluster, &others).await?;
    let status = recovered_since(sandbox, cluster, &ready).await?;
    writer.wait_for_puts(20).await?;
    writer.finish().await?;
    same_keys(cluster, &before).await?;
    let last = status.last_restore.context("no restore")?;
    ensure!(last.backup.revision >= revision, "not the data of the survivor: {last:?}");
    Ok(())
}

#[tokio::test]
async fn damaged_backups_are_refused_and_a_manual_recovery_waits_for_approval() -> Result<()> {
    on_a_volume("damaged", async |sandbox, store| {
        let cluster = sandbox.feature("a cluster of one", filled(sandbox, 1)).await?;
        sandbox.feature("damaged backups", damaged(sandbox, store, &cluster)).await?;
        sandbox.feature("manual recovery", manual(sandbox, &cluster)).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn damaged_backups_in_a_bucket_are_refused_and_with_none_nothing_starts_empty() -> Result<()>
{
    in_a_bucket("damaged-s3", async |sandbox, store| {
        let cluster = filled_in(sandbox, "kv", 1, store).await?;
        Box::pin(damaged(sandbox, store, &cluster)).await
    })
    .await
}

/// First the newest backup is damaged, and the one before it is restored. Then all backups are damaged.
async fn damaged(sandbox: &Sandbox, store: &BackupStore, cluster: &TestCluster) -> Result<()> {
    let good = backup_now(sandbox, "good").await?.status.unwrap_or_default();
    let before = keys(cluster).await?;
    cluster.client().await?.put(b"fill/later", b"1").await?;
    let bad = backup_now(sandbox, "bad").await?.status.unwrap_or_default();
    let bad = bad.id.context("no id")?;
    store.flip_bits(sandbox, cluster, |start| bad.ends_with(start)).await?;
    let pods = cluster.ready(1).await?.pods;
    kill_all(cluster, &pods).await?;
    let status = recovered(sandbox, cluster, 1).await?;
    same_keys(cluster, &before).await?;
    let last = status.last_restore.context("no restore")?;
    ensure!(Some(&last.backup.id) == good.id.as_ref(), "{last:?}");
    let message = last.message.unwrap_or_default();
    ensure!(message.contains(&bad), "the refused one is not named: {message}");

    backup_now(sandbox, "last").await?;
    store.flip_bits(sandbox, cluster, |start| !bad.ends_with(start)).await?;
    all_damaged(sandbox, store, cluster).await?;
    sandbox.say("the backups are repaired");
    store.flip_bits(sandbox, cluster, |_| true).await?;
    let again = |status: &ClusterStatus| {
        status.recoveries == 2 && status.restore.is_none() && status.phase == Some(Phase::Running)
    };
    cluster.until("restored", TIMEOUT, again).await?;
    same_keys(cluster, &before).await
}

/// Without a sound backup everything is kept, and no member starts empty.
async fn all_damaged(sandbox: &Sandbox, store: &BackupStore, cluster: &TestCluster) -> Result<()> {
    let stored = store.archive(sandbox, cluster).await?;
    let pods = cluster.ready(1).await?.pods;
    kill_all(cluster, &pods).await?;
    let status = cluster.phase(Phase::Unrecoverable).await?;
    let message = status.message.unwrap_or_default();
    sandbox.say(&message);
    ensure!(message.contains("nothing is deleted"), "{message}");
    cluster.condition(api::names::condition::UNRECOVERABLE).await?;
    holds_for("no member that serves", Duration::from_secs(5), async || {
        let pods = cluster.pods().await?;
        ensure!(pods.iter().all(|pod| !tests::scenario::is_ready(pod)), "one is ready");
        Ok(())
    })
    .await?;
    let kept = store.archive(sandbox, cluster).await?;
    ensure!(kept.is_superset(&stored), "of {stored:?} only {kept:?} is left");
    Ok(())
}

/// With `quorumLoss: Manual` the status has the plan of the recovery, and a user approves it.
async fn manual(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    cluster.change(json!({"recovery": {"quorumLoss": "Manual"}})).await?;
    cluster.client().await?.put(b"fill/for-approval", b"1").await?;
    backup_now(sandbox, "for-approval").await?;
    let before = keys(cluster).await?;
    let ready = cluster.ready(1).await?;
    kill_all(cluster, &ready.pods).await?;
    wait_for_plan(sandbox, cluster).await?;
    holds_for("no pod is created", Duration::from_secs(8), async || {
        ensure!(cluster.pods().await?.is_empty(), "a pod was created");
        Ok(())
    })
    .await?;
    sandbox.resolve(cluster, "recover").await?;
    recovered_since(sandbox, cluster, &ready).await?;
    same_keys(cluster, &before).await
}

/// Waits until the recovery asks for approval.
async fn wait_for_plan(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    sandbox.offers(cluster, "recover").await?;
    let message = cluster.phase(Phase::QuorumLost).await?.message.unwrap_or_default();
    sandbox.say(&message);
    ensure!(message.contains("kubectl etcd resolve"), "{message}");
    Ok(())
}
