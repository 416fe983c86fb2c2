//! The cases in which data moves on purpose: from a running etcd into a cluster, through a hibernation, and back in
//! time.

use ::tests::keys::{have_leases, same, unchanged};
use ::tests::scenario::OldEtcd;
use ::tests::scenario::data::{all_keys, is_logged};
use ::tests::scenario::in_place;
use ::tests::watcher::Watcher;
use ::tests::writer::{Writer, check};
use anyhow::{Context, Result};
use api::resources::{EtcdRestorePhase, status::Phase};
use serde_json::{Value, json};

use super::environment::{Environment, Outcome, TIMEOUT};

/// The old etcd has neither TLS nor passwords.
pub(super) async fn plain(env: &Environment<'_>, policy: fn(&OldEtcd) -> Value) -> Result<Outcome> {
    let old = OldEtcd::start(env.sandbox, "3.5.35", None).await?;
    old.fill(env.sandbox).await?;
    Box::pin(adopted(env, &old, json!({"size": 3, "adopt": policy(&old)}))).await
}

/// The old etcd has TLS and passwords, and the cluster gets certificates of the same authority.
pub(super) async fn secured(
    env: &Environment<'_>,
    policy: fn(&OldEtcd) -> Value,
) -> Result<Outcome> {
    let old = OldEtcd::with_tls_and_root(env.sandbox).await?;
    let member = json!({"peerSecret": "members", "serverSecret": "members"});
    let tls = json!({"static": {"member": member, "operatorSecret": "roots"}});
    let auth = json!({"rootSecret": "etcd-root"});
    Box::pin(adopted(
        env,
        &old,
        json!({"size": 3, "adopt": policy(&old), "TLS": tls, "auth": auth}),
    ))
    .await
}

/// A writer and a watcher go on at whichever member serves, old or new.
async fn adopted(env: &Environment<'_>, old: &OldEtcd, spec: Value) -> Result<Outcome> {
    let before = old.client().await?.get_prefix(b"").await?;
    let (watcher, writer) = (Watcher::start(old.clone()).await?, Writer::start(old.clone()));
    writer.wait_for_puts(20, TIMEOUT).await?;
    env.arm_kill();
    let cluster = env.cluster("kv", spec).await?;
    cluster.ready_within(3, TIMEOUT).await?;
    writer.wait_for_puts(20, TIMEOUT).await?;
    let written = writer.stop().await?;
    env.sandbox.say(&format!("{written:?}"));
    cluster.ready_within(3, TIMEOUT).await?;
    let after = all_keys(&cluster).await?;
    check(old, written.acknowledged).await?;
    // The member that the writer reaches must be one of the Cluster.
    same(&old.client().await?.get_prefix(b"").await?, &after)?;
    unchanged(&before, &after)?;
    have_leases(&cluster.client().await?, &before).await?;
    watcher.finish(&cluster, TIMEOUT).await?;
    Ok((cluster, 3))
}

/// A client writes all the time.
pub(super) async fn hibernated(env: &Environment<'_>, spec: Value) -> Result<Outcome> {
    let cluster = env.filled_with(3, spec).await?;
    let before = all_keys(&cluster).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(20).await?;
    env.arm_kill();
    cluster.change(json!({"hibernated": true})).await?;
    cluster.until("hibernated", TIMEOUT, |it| it.phase == Some(Phase::Hibernated)).await?;
    cluster.change(json!({"hibernated": false})).await?;
    cluster.ready_within(3, TIMEOUT).await?;
    writer.finish().await?;
    unchanged(&before, &all_keys(&cluster).await?)?;
    Ok((cluster, 3))
}

/// A client writes until etcd is frozen. The undo brings back all of its writes.
pub(super) async fn in_place(env: &Environment<'_>, spec: Value) -> Result<Outcome> {
    let cluster = env.filled_with(3, spec).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    let revision = cluster.client().await?.put(b"last", b"good").await?;
    let good = all_keys(&cluster).await?;
    let mut writer = Writer::start(cluster.clone());
    writer.wait_for_puts(20, TIMEOUT).await?;
    env.arm_kill();
    in_place::start(env.sandbox, "back", json!({"target": {"revision": revision}})).await?;
    cluster
        .until("the present data is stored", TIMEOUT, |it| {
            it.in_place_restores.iter().any(|it| it.undo.is_some())
        })
        .await?;
    writer.halt().await?;
    let done = in_place::ends(env.sandbox, "back", EtcdRestorePhase::Succeeded).await?;
    same(&good, &all_keys(&cluster).await?)?;
    in_place::restore(env.sandbox, "undo", json!({"backup": done.undo_backup.context("no undo")?}))
        .await?;
    cluster.ready_within(3, TIMEOUT).await?;
    check(&cluster, writer.stats().acknowledged).await?;
    unchanged(&good, &all_keys(&cluster).await?)?;
    Ok((cluster, 3))
}
