//! Clusters that hibernate while a client writes, and return with every key and every acknowledged write.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use api::names::condition::{AVAILABLE, DEGRADED, READY, RECONCILING, STALLED};
use api::resources::status::{HibernationStatus, Phase};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::namespaced_operator::{self, Images};
use tests::scenario::{
    BackupStore, MEMBERS, OPERATORS, Poll, SIDECARS, Sandbox, TIMEOUT, TestCluster, restarts, until,
};

use crate::data::{fill, filled_with, keys, same_keys};
use crate::lifecycle::shared::emptied;
use crate::storage::storage;

pub(crate) async fn a_cluster_on_volumes_returns_with_every_acknowledged_write(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let before = emptied(cluster).await?;
    fill(sandbox, cluster).await?;
    hibernate_and_return(sandbox, cluster).await?;
    let after = cluster.ready(3).await?;
    ensure!(after.list.members == before.list.members, "the membership changed");
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_without_volumes_returns_from_its_last_backup_with_every_acknowledged_write()
-> Result<()> {
    Sandbox::run_unaided("hibernate-pods", async |sandbox| {
        let spec = json!({"size": 3, "TLS": {"auto": {}}});
        let cluster = filled_with(sandbox, "kv", spec, &BackupStore::Volume).await?.as_root();
        cluster.change(json!({"auth": {"enabled": true}})).await?;
        let users = async || anyhow::Ok(cluster.client().await?.auth_state().await?);
        until("authentication", TIMEOUT, async || {
            Ok(Poll::ready_if(Box::pin(users()).await?.is_enabled, || "it is off".into()))
        })
        .await?;
        let hibernation = hibernate_and_return(sandbox, &cluster).await?;
        ensure!(hibernation.auth_revision > Some(1), "{hibernation:?}");
        ensure!(Box::pin(users()).await?.is_enabled, "authentication is off");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn ten_hibernations_with_volumes_lose_no_write_under_random_kills() -> Result<()> {
    ten_hibernations("nights", json!({"size": 3, "storage": storage("512Mi")})).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn ten_hibernations_without_volumes_lose_no_write_under_random_kills() -> Result<()> {
    ten_hibernations("nights-pods", json!({"size": 3})).await
}

async fn ten_hibernations(name: &str, spec: Value) -> Result<()> {
    Sandbox::run_without_operator(name, async |sandbox| {
        namespaced_operator::deploy(sandbox, &Images::tagged("dev"), &[]).await?;
        let cluster = filled_with(sandbox, "kv", spec, &BackupStore::Volume).await?;
        let before = keys(&cluster).await?;
        let writer = cluster.writer();
        let nights = async {
            for night in 1..=10 {
                writer.wait_for_puts(20).await?;
                cluster.change(json!({"hibernated": true})).await?;
                kill_one_within(sandbox, 2_000).await?;
                cluster.phase(Phase::Hibernated).await?;
                cluster.change(json!({"hibernated": false})).await?;
                kill_one_within(sandbox, 8_000).await?;
                cluster.ready(3).await?;
                same_keys(&cluster, &before).await?;
                sandbox.say(&format!("back from hibernation {night}"));
            }
            Ok(())
        };
        sandbox.never_stalled(nights).await?;
        writer.finish().await.map(drop)
    })
    .await
}

/// Kills the operator, the sidecar or a member at a random moment of the next milliseconds.
async fn kill_one_within(sandbox: &Sandbox, milliseconds: u64) -> Result<()> {
    tokio::time::sleep(Duration::from_millis(fastrand::u64(..milliseconds))).await;
    let mut programs = [OPERATORS, SIDECARS, MEMBERS];
    fastrand::shuffle(&mut programs);
    for labels in programs {
        let Some(pod) = sandbox.kill_process(labels).await? else { continue };
        // A kubelet waits twice as long before each further restart of a container.
        if labels != MEMBERS && restarts(&pod) > 0 {
            sandbox.kubectl(&["delete", "pod", "--ignore-not-found", &pod.name_any()], "").await?;
        }
        return Ok(());
    }
    bail!("no program runs")
}

async fn hibernate_and_return(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<HibernationStatus> {
    let before = keys(cluster).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(20).await?;

    cluster.change(json!({"hibernated": true})).await?;
    let status = cluster.phase(Phase::Hibernated).await?;
    ensure!(cluster.pods().await?.is_empty(), "a member runs");
    for type_ in [AVAILABLE, DEGRADED] {
        let condition = status.conditions.iter().find(|one| one.type_ == type_);
        let condition = condition.with_context(|| format!("no condition {type_}"))?;
        ensure!(condition.status == "False" && condition.reason == "Hibernated", "{condition:?}");
    }
    // Helm and Flux wait for as long as one of these is there.
    let is_awaited = |type_: &str| [READY, RECONCILING, STALLED].contains(&type_);
    ensure!(!status.conditions.iter().any(|one| is_awaited(&one.type_)), "{:?}", status.conditions);
    sandbox.say("the cluster is hibernated");

    cluster.change(json!({"hibernated": false})).await?;
    let since = Instant::now();
    cluster.ready(3).await?;
    sandbox.say(&format!("ready again after {:.1?}", since.elapsed()));
    writer.wait_for_puts(5).await?;
    writer.finish().await?;
    same_keys(cluster, &before).await?;
    status.hibernation.context("the status has no hibernation")
}
