//! The data of a majority is lost. The cluster recovers from its backups by itself with every key, or reports
//! why it cannot and keeps everything.

mod disturbing;
mod parallel;
mod rare_cases;
mod repeated_loss;
mod storage_class;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::v1beta1::{ClusterStatus, Phase, RestoreCause};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use tests::keys::{same, until_revision};
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, holds_for, request, until,
};

use crate::clients::served_by;
use crate::data::{
    all_keys, backup_now, filled_in, in_a_bucket, keys, kill_all, on_a_volume, same_keys,
    unaided_in_a_bucket, unaided_on_a_volume,
};

/// Revisions after a restore are higher than this.
const LEAP: i64 = 1_000_000_000;
/// The annotation with which a user approves a recovery, as the documentation has it.
const APPROVAL: &str = "etcd.coreos.com/recover";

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

/// The pod template of the sidecar. A change of it replaces the pod.
pub async fn sidecar_template(sandbox: &Sandbox) -> Result<String> {
    let fields = "-o=jsonpath={.spec.template}";
    sandbox.kubectl(&["get", "deployment/kv-backup-sidecar", fields], "").await
}

/// All members and their data are lost, as in `TestFailureRecovery` of the 2017 operator.
#[tokio::test]
async fn all_members_lost_every_key_of_the_newest_backup_is_back() -> Result<()> {
    unaided_on_a_volume("all-lost", all_lost).await
}

/// The same with a bucket, as in `TestS3DisasterRecovery` of the 2017 operator.
#[tokio::test]
#[ignore = "runs with --all"]
async fn all_members_lost_every_key_is_back_from_the_bucket() -> Result<()> {
    unaided_in_a_bucket("all-lost-s3", all_lost).await
}

/// A client writes all the time. The keys of the backup are restored, and later ones are not.
async fn all_lost(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let cluster = filled_in(sandbox, "kv", 3, store).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(30).await?;
    let backup = backup_now(sandbox, "last").await?.status.unwrap_or_default();
    writer.wait_for_puts(5).await?;
    let old = cluster.ready(3).await?;
    cluster.client().await?.put(b"lost/with-the-members", b"1").await?;
    let before = all_keys(&cluster).await?;
    let sidecar = sidecar_template(sandbox).await?;
    sandbox.say("all members go");
    kill_all(&cluster, &old.pods).await?;
    let status = recovered(sandbox, &cluster, 3).await?;
    writer.wait_for_puts(20).await?;
    drop(writer);
    let last = status.last_restore.context("no restore")?;
    ensure!(Some(&last.backup.id) == backup.id.as_ref(), "another backup: {last:?}");
    let held = |keys| until_revision(keys, last.backup.revision);
    same(&held(before), &held(all_keys(&cluster).await?))?;
    ensure!(status.recoveries == 1, "{} recoveries", status.recoveries);
    let names: Vec<String> = old.pods.iter().map(ResourceExt::name_any).collect();
    let now = cluster.ready(3).await?;
    ensure!(now.names().iter().all(|name| !names.contains(name)), "a name was used twice");
    let unsaved = cluster.client().await?.get(b"lost/with-the-members").await?;
    ensure!(unsaved.is_none(), "a key that no backup holds");
    let condition = status.conditions.iter().find(|one| one.type_ == "Recovering");
    ensure!(condition.is_some_and(|one| one.reason == "Restored"), "{condition:?}");
    ensure!(sidecar_template(sandbox).await? == sidecar, "the sidecar was replaced");
    has_all_endpoints(sandbox, 3).await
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

/// Two of three members are lost, as in `TestFailureRecovery` of the 2017 operator. A client writes meanwhile. All
/// acknowledged keys are restored.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_survivor_is_saved_first_and_its_last_write_is_back() -> Result<()> {
    unaided_on_a_volume("survivor", survivor).await
}

/// The same with a bucket, as in `TestS3DisasterRecovery` of the 2017 operator.
#[tokio::test]
async fn a_survivor_is_saved_into_the_bucket_first_and_its_last_write_is_back() -> Result<()> {
    unaided_in_a_bucket("survivor-s3", survivor).await
}

async fn survivor(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let cluster = filled_in(sandbox, "kv", 3, store).await?;
    majority_lost(sandbox, &cluster).await
}

/// Two of three members are lost while a client writes. All keys are restored, those written during the loss
/// included.
async fn majority_lost(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let before = keys(cluster).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(50).await?;
    let ready = cluster.ready(3).await?;
    let survivor = ready.leader()?.name_any();
    let others = ready.pods.iter().filter(|pod| pod.name_any() != survivor).cloned();
    let others: Vec<Pod> = others.collect();
    sandbox.say(&format!("only {survivor} is left"));
    kill_all(cluster, &others).await?;
    let status = recovered(sandbox, cluster, 3).await?;
    writer.wait_for_puts(20).await?;
    writer.finish().await?;
    same_keys(cluster, &before).await?;
    let last = status.last_restore.context("no restore")?;
    ensure!(last.backup.revision > 150, "not the data of the survivor: {last:?}");
    Ok(())
}

/// First the newest backup is damaged, and the one before it is restored. Then all backups are damaged.
#[tokio::test]
async fn damaged_backups_are_refused_until_one_is_sound_and_with_none_nothing_starts_empty()
-> Result<()> {
    on_a_volume("damaged", damaged).await
}

/// The same with a bucket.
#[tokio::test]
#[ignore = "runs with --all"]
async fn damaged_backups_in_a_bucket_are_refused_and_with_none_nothing_starts_empty() -> Result<()>
{
    in_a_bucket("damaged-s3", damaged).await
}

async fn damaged(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let cluster = filled_in(sandbox, "kv", 1, store).await?;
    let good = backup_now(sandbox, "good").await?.status.unwrap_or_default();
    let before = keys(&cluster).await?;
    cluster.client().await?.put(b"fill/later", b"1").await?;
    let bad = backup_now(sandbox, "bad").await?.status.unwrap_or_default();
    let bad = bad.id.context("no id")?;
    store.flip_bits(sandbox, &cluster, |start| bad.ends_with(start)).await?;
    let pods = cluster.ready(1).await?.pods;
    kill_all(&cluster, &pods).await?;
    let status = recovered(sandbox, &cluster, 1).await?;
    same_keys(&cluster, &before).await?;
    let last = status.last_restore.context("no restore")?;
    ensure!(Some(&last.backup.id) == good.id.as_ref(), "{last:?}");
    let message = last.message.unwrap_or_default();
    ensure!(message.contains(&bad), "the refused one is not named: {message}");

    backup_now(sandbox, "last").await?;
    store.flip_bits(sandbox, &cluster, |start| !bad.ends_with(start)).await?;
    all_damaged(sandbox, store, &cluster).await?;
    sandbox.say("the backups are repaired");
    store.flip_bits(sandbox, &cluster, |_| true).await?;
    let again = |status: &ClusterStatus| {
        status.recoveries == 2 && status.restore.is_none() && status.phase == Some(Phase::Running)
    };
    cluster.until("restored", TIMEOUT, again).await?;
    same_keys(&cluster, &before).await
}

/// Without a sound backup everything is kept, and no member starts empty.
async fn all_damaged(sandbox: &Sandbox, store: &BackupStore, cluster: &TestCluster) -> Result<()> {
    let stored = store.archive(sandbox, cluster).await?;
    let pods = cluster.ready(1).await?.pods;
    kill_all(cluster, &pods).await?;
    let status = cluster.phase(Phase::Unrecoverable).await?;
    let message = status.message.unwrap_or_default();
    sandbox.say(&message);
    ensure!(message.contains("everything is kept"), "{message}");
    cluster.condition(api::condition::UNRECOVERABLE).await?;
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

/// With `quorumLoss: Manual` the status has the plan of the recovery, and a user approves it with the value
/// that the message names.
#[tokio::test]
async fn a_manual_recovery_waits_for_approval() -> Result<()> {
    on_a_volume("manual", async |sandbox, store| {
        let cluster = filled_in(sandbox, "kv", 1, store).await?;
        cluster.change(json!({"recovery": {"quorumLoss": "Manual"}})).await?;
        backup_now(sandbox, "last").await?;
        let before = keys(&cluster).await?;
        let pods = cluster.ready(1).await?.pods;
        kill_all(&cluster, &pods).await?;
        let value = wait_for_plan(sandbox, &cluster).await?;
        holds_for("no pod is created", Duration::from_secs(8), async || {
            ensure!(cluster.pods().await?.is_empty(), "a pod was created");
            Ok(())
        })
        .await?;
        approve(sandbox, &cluster, &value).await?;
        recovered(sandbox, &cluster, 1).await?;
        same_keys(&cluster, &before).await
    })
    .await
}

/// Waits until the status has the plan, and returns the value that approves it.
async fn wait_for_plan(sandbox: &Sandbox, cluster: &TestCluster) -> Result<String> {
    let status = cluster
        .until("the plan", TIMEOUT, |status| {
            let message = status.message.as_deref().unwrap_or_default();
            status.phase == Some(Phase::QuorumLost) && message.contains(APPROVAL)
        })
        .await?;
    let message = status.message.unwrap_or_default();
    sandbox.say(&message);
    let wanted = message.split(&format!("{APPROVAL}=")).nth(1).context("no value")?;
    Ok(wanted.split('`').next().context("no end")?.to_owned())
}

async fn approve(sandbox: &Sandbox, cluster: &TestCluster, value: &str) -> Result<()> {
    let clusters: Api<api::v1beta1::Cluster> = sandbox.api();
    let patch = json!({"metadata": {"annotations": {APPROVAL: value}}});
    let patch = Patch::Merge(patch);
    request(clusters.patch(&cluster.name, &PatchParams::default(), &patch)).await.map(drop)
}
