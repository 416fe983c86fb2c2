//! The user decides whether a lock goes back to its former holder.

use anyhow::{Context, Result, ensure};
use api::resources::EtcdRestorePhase::Failed;
use serde_json::json;
use tests::scenario::in_place::{ends, start};
use tests::scenario::{Sandbox, TIMEOUT, TestCluster, fingerprints};

use crate::data::{all_keys, is_logged};

const LOCK: &str = "locks/leader";

async fn take_lock(sandbox: &Sandbox, cluster: &TestCluster, holder: &str) -> Result<i64> {
    let granted = sandbox.plugin(&["ctl", "kv", "--", "lease", "grant", "3600"]).await?;
    let lease = i64::from_str_radix(granted.split_whitespace().nth(1).context("no lease")?, 16)?;
    Ok(Box::pin(cluster.client())
        .await?
        .put_leased(LOCK.as_bytes(), holder.as_bytes(), lease)
        .await?)
}

async fn holder(cluster: &TestCluster) -> Result<Option<String>> {
    let lock = all_keys(cluster).await?.into_iter().find(|it| it.key == LOCK.as_bytes());
    Ok(lock.map(|it| String::from_utf8(it.value)).transpose()?)
}

/// For the cluster `kv` with a change log. Returns the revision before the lock changed hands.
pub(crate) async fn a_moved_lock_is_refused(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<String> {
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    let revision = take_lock(sandbox, cluster, "deposed").await?;
    take_lock(sandbox, cluster, "successor").await?;
    let pods = fingerprints(&cluster.pods().await?);

    start(sandbox, "unasked", json!({"target": {"revision": revision}})).await?;
    let message = ends(sandbox, "unasked", Failed).await?.message.unwrap_or_default();
    ensure!(message.contains(LOCK) && message.contains("skipLeased: true"), "{message}");
    let at = revision.to_string();
    let refusal = sandbox.plugin(&["restore", "kv", "--at", &at, "--yes"]).await.err();
    let refusal = format!("{:#}", refusal.context("the lock was restored")?);
    ensure!(refusal.contains(LOCK) && refusal.contains("--skip-leased=false"), "{refusal}");
    ensure!(fingerprints(&cluster.pods().await?) == pods, "a member was touched");
    Ok(at)
}

/// Leaves the lock out, and undoes that with the printed command.
pub(crate) async fn it_is_left_out_on_request(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    at: &str,
) -> Result<()> {
    let said = sandbox.plugin(&["restore", "kv", "--at", at, "--yes", "--skip-leased"]).await?;
    ensure!(holder(cluster).await?.is_none(), "the lock is held");
    take_lock(sandbox, cluster, "third").await?;
    let (_, undo) = said.split_once("restore kv --backup ").context("nothing undoes it")?;
    let undo = undo.split_whitespace().next().context("no undo backup")?;
    sandbox.plugin(&["restore", "kv", "--backup", undo, "--yes"]).await?;
    ensure!(holder(cluster).await?.as_deref() == Some("successor"), "the undo has lost the lock");
    Ok(())
}

/// A new cluster gets the lock, or not, as the user has chosen.
pub(crate) async fn a_new_cluster_follows_the_choice(sandbox: &Sandbox, at: &str) -> Result<()> {
    for (name, skips) in [("without-lock", true), ("with-lock", false)] {
        let choice = format!("--skip-leased={skips}");
        sandbox.plugin(&["restore", "kv", "--at", at, "--into", name, &choice]).await?;
        let found = sandbox.plugin(&["ctl", name, "--", "get", LOCK]).await?;
        ensure!(found.contains("deposed") != skips, "{name}: {found}");
    }
    Ok(())
}
