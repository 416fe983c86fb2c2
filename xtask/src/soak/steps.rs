//! What each case does. Each compares every key with what etcd says of it: value, create and mod revision,
//! version, lease.

use std::time::Duration;

use ::tests::keys::{same, unchanged, until_revision};
use ::tests::scenario::data::{
    all_keys, backup_now, delete_and_wait, is_logged, lose, restore_server_is_gone,
};
use ::tests::scenario::protected::{Protection, drill};
use ::tests::scenario::{Poll, TestCluster, fingerprints, until};
use ::tests::writer::{Writer, read_back};
use anyhow::{Context, Result, ensure};
use api::resources::status::{ClusterStatus, LastRestoreStatus, RestoreCause};
use fault::Program;
use serde_json::{Value, json};

use super::environment::{Environment, Outcome, TIMEOUT};
use super::kill::Kill;

/// Revisions after a recovery are higher than this.
const LEAP: i64 = 1_000_000_000;

/// All members are lost, and the newest backup is restored.
pub(super) async fn all_lost(env: &Environment<'_>) -> Result<Outcome> {
    let cluster = env.filled(3).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(30).await?;
    let backup = backup_now(env.sandbox, "last").await?.status.unwrap_or_default();
    writer.wait_for_puts(5).await?;
    let pods = cluster.ready_within(3, TIMEOUT).await?.pods;
    let before = all_keys(&cluster).await?;
    drop(writer);
    env.arm_kill();
    env.sandbox.say("all members are killed");
    lose(env.sandbox, &cluster, &pods).await?;
    let last = recovered(env, &cluster, 3).await?;
    ensure!(Some(&last.backup.id) == backup.id.as_ref(), "another backup: {last:?}");
    same(&until_revision(before, last.backup.revision), &all_keys(&cluster).await?)?;
    Ok((cluster, 3))
}

/// A majority is lost while a client writes, and all acknowledged keys are restored.
pub(super) async fn some_left(env: &Environment<'_>, size: usize, left: usize) -> Result<Outcome> {
    let cluster = env.filled(size).await?;
    let before = all_keys(&cluster).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(30).await?;
    let pods = cluster.ready_within(size, TIMEOUT).await?.pods;
    let lost = pods.get(left..).unwrap_or_default();
    env.arm_kill();
    env.sandbox.say(&format!("{} members are killed, {left} are left", lost.len()));
    lose(env.sandbox, &cluster, lost).await?;
    recovered(env, &cluster, size).await?;
    writer.wait_for_puts(20).await?;
    writer.finish().await?;
    unchanged(&before, &all_keys(&cluster).await?)?;
    Ok((cluster, size))
}

/// With a change log two seconds of writes are missing at most, and none if a member is left.
pub(super) async fn logged(env: &Environment<'_>, left: usize) -> Result<Outcome> {
    let cluster = env.filled_with(3, json!({"size": 3, "backup": {"changeLog": {}}})).await?;
    let before = all_keys(&cluster).await?;
    let mut writer = Writer::start(cluster.clone());
    env.arm_kill();
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    // Long enough for a sidecar that was killed to be back, and for two seconds to be a small part.
    writer.wait_for_puts(500, TIMEOUT).await?;
    let pods = cluster.ready_within(3, TIMEOUT).await?.pods;
    lose(env.sandbox, &cluster, pods.get(left..).unwrap_or_default()).await?;
    writer.halt().await?;
    recovered(env, &cluster, 3).await?;
    let missing = writer.time_after(read_back(&cluster).await?);
    env.sandbox.say(&format!("{missing:?} of writes are missing"));
    let allowed = Duration::from_secs(if left == 0 { 2 } else { 0 });
    ensure!(missing <= allowed, "{missing:?} of writes are missing");
    unchanged(&before, &all_keys(&cluster).await?)?;
    Ok((cluster, 3))
}

/// Both stores pass a drill, the copy repairs the first store, and then it alone brings back every key.
pub(super) async fn protected(env: &Environment<'_>) -> Result<Outcome> {
    let (sandbox, protection) = (env.sandbox, Protection::start(env.sandbox, env.store).await?);
    // A killed drill decides nothing, so restore-init is killed only in the recovery.
    let is_late = matches!(env.kill, Kill::At(Program::RestoreInit, _));
    if !is_late {
        env.arm_kill();
    }
    let cluster = env.filled_with(1, json!({"size": 1, "backup": protection.fields()?})).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    protection.put_and_copy(sandbox, &cluster, "first").await?;
    if *env.kill == Kill::At(Program::Sidecar, "mid-repair".into()) {
        Box::pin(repaired(env, &cluster)).await?;
    }
    if let Kill::At(Program::Sidecar, _) = env.kill {
        tokio::time::timeout(TIMEOUT, env.killed.wait()).await.context("nothing was killed")?;
    }
    protection.put_and_copy(sandbox, &cluster, "last").await?;
    drill(sandbox, &cluster, "now", 2).await?;
    let before = all_keys(&cluster).await?;
    if is_late {
        env.arm_kill();
    }
    protection.lose_all_but_the_copy(sandbox, &cluster).await?;
    recovered(env, &cluster, 1).await?;
    same(&before, &all_keys(&cluster).await?)?;
    Ok((cluster, 1))
}

/// Damages the backups in the first store, and lets a drill find that.
async fn repaired(env: &Environment<'_>, cluster: &TestCluster) -> Result<()> {
    drill(env.sandbox, cluster, "good", 2).await?;
    env.store.flip_bits(env.sandbox, cluster, |_| true).await?;
    ensure!(drill(env.sandbox, cluster, "bad", 2).await.is_err(), "the damage was not found");
    until("the drill after the failed one", TIMEOUT, async || {
        let rows = cluster.status().await?.drills;
        Ok(Poll::ready_if(rows.iter().all(|row| row.failure.is_none()), || format!("{rows:?}")))
    })
    .await
}

/// Nothing happens but a backup before the kill and one after it. No member's pod may change.
pub(super) async fn at_rest(env: &Environment<'_>) -> Result<Outcome> {
    let cluster = env.filled_with(3, json!({"size": 3, "TLS": {"auto": {}}})).await?;
    let (pods, before) = (cluster.ready_within(3, TIMEOUT).await?.pods, all_keys(&cluster).await?);
    env.arm_kill();
    backup_now(env.sandbox, "before").await?;
    tokio::time::timeout(TIMEOUT, env.killed.wait()).await.context("nothing was killed")?;
    backup_now(env.sandbox, "after").await?;
    // The status of a new generation shows that the operator has nothing left to do.
    cluster.change(json!({"backup": {"maxBackups": 9}})).await?;
    let after = cluster.ready_within(3, TIMEOUT).await?.pods;
    let (were, are) = (fingerprints(&pods), fingerprints(&after));
    ensure!(were == are, "the members were {were:?} and are {are:?}");
    same(&before, &all_keys(&cluster).await?)?;
    Ok((cluster, 3))
}

/// The only member is lost and the newest backup is damaged, so the backup before it is restored.
pub(super) async fn damaged(env: &Environment<'_>) -> Result<Outcome> {
    let cluster = env.filled(1).await?;
    let good = backup_now(env.sandbox, "good").await?.status.unwrap_or_default();
    let before = all_keys(&cluster).await?;
    cluster.client().await?.put(b"fill/later", b"1").await?;
    let bad = backup_now(env.sandbox, "bad").await?.status.unwrap_or_default();
    let bad = bad.id.context("the backup has no ID")?;
    env.store.flip_bits(env.sandbox, &cluster, |folder| bad.ends_with(folder)).await?;
    let pods = cluster.ready_within(1, TIMEOUT).await?.pods;
    env.arm_kill();
    lose(env.sandbox, &cluster, &pods).await?;
    let last = recovered(env, &cluster, 1).await?;
    ensure!(Some(&last.backup.id) == good.id.as_ref(), "another backup: {last:?}");
    let message = last.message.unwrap_or_default();
    ensure!(message.contains(&bad), "the refused one is not named: {message}");
    same(&before, &all_keys(&cluster).await?)?;
    Ok((cluster, 1))
}

/// A deleted cluster is restored from its final backup, under its own name.
pub(super) async fn by_name(env: &Environment<'_>, kills_in_deletion: bool) -> Result<Outcome> {
    let old = env.filled(3).await?;
    // Afterwards the next backup is the final one.
    backup_now(env.sandbox, "first").await?;
    let writer = old.writer();
    writer.wait_for_puts(30).await?;
    writer.finish().await?;
    let before = all_keys(&old).await?;
    if kills_in_deletion {
        env.arm_kill();
    }
    delete_and_wait(env.sandbox, &old).await?;
    if !kills_in_deletion {
        env.arm_kill();
    }
    env.sandbox.say("the old one is gone");
    let restore = json!({"backupClusterName": "kv", "storageType": env.store.storage_type()});
    let new = env.cluster("kv", json!({"size": 3, "restore": restore})).await?;
    restored(env, &new, 3).await?;
    same(&before, &all_keys(&new).await?)?;
    Ok((new, 3))
}

/// A backup is restored under another name, while its source keeps running.
pub(super) async fn other_name(env: &Environment<'_>) -> Result<Outcome> {
    let source = env.filled(1).await?;
    let before = all_keys(&source).await?;
    backup_now(env.sandbox, "monday").await?;
    env.arm_kill();
    let restore = json!({"backupClusterName": "kv", "storageType": env.store.storage_type()});
    let copy = env.cluster("copy", json!({"size": 1, "restore": restore})).await?;
    restored(env, &copy, 1).await?;
    same(&before, &all_keys(&copy).await?)?;
    source.ready_within(1, TIMEOUT).await?;
    same(&before, &all_keys(&source).await?)?;
    Ok((copy, 1))
}

/// No client writes, so that each member's WAL still has entries of 3.5 when 3.7 reads it.
pub(super) async fn upgraded(env: &Environment<'_>, on_volumes: bool) -> Result<Outcome> {
    let mut spec = json!({"size": 3, "version": "3.5.35"});
    if let Some(spec) = spec.as_object_mut().filter(|_| on_volumes) {
        spec.insert("storage".to_owned(), storage());
    }
    let cluster = env.filled_with(3, spec).await?;
    let before = (cluster.ready_within(3, TIMEOUT).await?, all_keys(&cluster).await?);
    env.arm_kill();
    for version in ["3.6.16", "3.7.3"] {
        cluster.upgrade(version, TIMEOUT).await?;
        env.sandbox.say(&format!("all run {version}"));
    }
    before.0.ensure_same_pods(&cluster.ready_within(3, TIMEOUT).await?)?;
    same(&before.1, &all_keys(&cluster).await?)?;
    Ok((cluster, 3))
}

pub(super) fn storage() -> Value {
    let claim = json!({"resources": {"requests": {"storage": "1Gi"}}});
    json!({"volumeClaimTemplate": {"spec": claim}})
}

/// The change fails with the first member. After a correction each member gets a new pod on its volume.
pub(super) async fn other_pods(env: &Environment<'_>) -> Result<Outcome> {
    let cluster = env.filled_with(3, json!({"size": 3, "storage": storage()})).await?;
    let before = (cluster.ready_within(3, TIMEOUT).await?, all_keys(&cluster).await?);
    cluster
        .until("the last good pods are recorded", TIMEOUT, |it| it.proven_pods.is_some())
        .await?;
    env.arm_kill();
    let wrong = json!([{"name": "ETCD_MAX_REQUEST_BYTES", "value": "plenty"}]);
    cluster.change(json!({"pod": {"etcdEnv": wrong}})).await?;
    cluster.until("the change has failed", TIMEOUT, |it| it.failed_pods.is_some()).await?;
    cluster.ready_within(3, TIMEOUT).await?;
    env.sandbox.say("all run as before");
    let right = json!([{"name": "ETCD_MAX_REQUEST_BYTES", "value": "2000000"}]);
    cluster.change(json!({"pod": {"etcdEnv": right}})).await?;
    let has_changed = |status: &ClusterStatus| {
        let known = status.proven_pods.as_ref().map(Value::to_string);
        known.is_some_and(|known| known.contains("2000000")) && status.upgrade.is_none()
    };
    cluster.until("all pods are replaced", TIMEOUT, has_changed).await?;
    let after = cluster.ready_within(3, TIMEOUT).await?;
    ensure!(after.list.members == before.0.list.members, "{:?}", after.list.members);
    same(&before.1, &all_keys(&cluster).await?)?;
    Ok((cluster, 3))
}

/// Waits until a recovery is finished and the cluster is ready.
async fn recovered(
    env: &Environment<'_>,
    cluster: &TestCluster,
    size: usize,
) -> Result<LastRestoreStatus> {
    let is_over =
        |status: &ClusterStatus| status.last_restore.is_some() && status.restore.is_none();
    cluster.until("restored", TIMEOUT, is_over).await?;
    env.sandbox.say("the first member serves");
    let status = cluster.ready_within(size, TIMEOUT).await?.status;
    env.sandbox.say("the cluster is ready");
    let last = status.last_restore.context("the status has no restore")?;
    ensure!(last.cause == RestoreCause::Recovery, "{last:?}");
    ensure!(last.revision > LEAP, "revisions were not raised: {last:?}");
    Ok(last)
}

/// Waits until a restored cluster is ready and its restore server is gone.
async fn restored(env: &Environment<'_>, cluster: &TestCluster, size: usize) -> Result<()> {
    cluster.until("it serves", TIMEOUT, |status| status.served).await?;
    // The cluster's own backup volume is created once it serves.
    let status = cluster.ready_within(size, TIMEOUT).await?.status;
    let last = status.last_restore.context("the status has no restore")?;
    ensure!(last.cause == RestoreCause::Manual, "{last:?}");
    restore_server_is_gone(env.sandbox, &cluster.name, TIMEOUT).await
}
