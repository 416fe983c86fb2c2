//! Recoveries during which the operator, the sidecar or a node fails.

use std::time::Duration;

use anyhow::{Result, ensure};
use api::resources::status::{ClusterStatus, Phase};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, ListParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use tests::scenario::{
    BackupStore, OwnOperator, Poll, Sandbox, TIMEOUT, TestCluster, holds_for, request, until,
    wait_for_node,
};

use super::recovered;
use crate::data::{backup_of, filled_in, keys, kill_all, same_keys};
use crate::forecast::forecasts;
use crate::nodes::n3;

/// The leading operator and the sidecars are killed at every stage of two recoveries side by side: one from a
/// survivor's data, on a volume, and one from a backup in a bucket.
#[tokio::test]
#[ignore = "runs with --all"]
async fn killed_at_every_stage_the_recovery_goes_on() -> Result<()> {
    Sandbox::run_unaided("recovery-killed", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        let bucket = BackupStore::bucket(sandbox).await?;
        let (left, gone) = tokio::try_join!(
            Box::pin(filled_in(sandbox, "left", 3, &BackupStore::Volume)),
            Box::pin(filled_in(sandbox, "gone", 1, &bucket)),
        )?;
        backup_of(sandbox, "gone", "last", &json!({})).await?;
        let before = tokio::try_join!(keys(&left), keys(&gone))?;
        let ready = left.ready(3).await?;
        let survivor = ready.leader()?.name_any();
        let lost = ready.pods.iter().filter(|pod| pod.name_any() != survivor).cloned();
        kill_all(&left, &lost.collect::<Vec<_>>()).await?;
        kill_all(&gone, &gone.ready(1).await?.pods).await?;
        for (what, is_so) in stages() {
            // Whichever cluster is first; the other is not far behind.
            tokio::select! {
                seen = left.until(what, TIMEOUT, is_so) => seen.map(drop)?,
                seen = gone.until(what, TIMEOUT, is_so) => seen.map(drop)?,
            }
            let who = operator.crash().await?;
            sandbox.say(&format!("{what}: {who} is killed, and the sidecars restart"));
            restart_sidecars(sandbox).await?;
        }
        recovered(sandbox, &left, 3).await?;
        recovered(sandbox, &gone, 1).await?;
        same_keys(&left, &before.0).await?;
        same_keys(&gone, &before.1).await
    })
    .await
}

/// A stage with the condition that holds from its beginning on, also during later stages.
type Stage = (&'static str, fn(&ClusterStatus) -> bool);

fn stages() -> [Stage; 3] {
    [
        ("the recovery has begun", |status| status.recoveries == 1),
        ("the backup is chosen", |status| {
            let chosen = status.restore.as_ref().and_then(|restore| restore.backup.as_ref());
            chosen.is_some() || status.last_restore.is_some()
        }),
        ("the first member serves", |status| status.last_restore.is_some()),
    ]
}

async fn restart_sidecars(sandbox: &Sandbox) -> Result<()> {
    let pods: Api<Pod> = sandbox.api();
    let of_sidecar = ListParams::default().labels("app=etcd_backup_tool");
    for pod in request(pods.list(&of_sidecar)).await? {
        request(pods.delete(&pod.name_any(), &DeleteParams::default().grace_period(0))).await?;
    }
    Ok(())
}

/// A majority is on a node that is disconnected, and the pods are force-deleted. The members may still run
/// there, so the operator does nothing. Once the node is back without them they are lost, and the survivor's
/// data is saved. Then the node of the recovery's first member loses its power.
#[tokio::test]
async fn a_majority_on_a_node_that_is_away_is_not_lost_until_the_node_is_back_without_it()
-> Result<()> {
    Sandbox::run("recovery-away", async |sandbox| {
        sandbox.kube.mend(n3()).await?;
        wait_for_node(&sandbox.client, n3()).await?;
        let cluster = two_on_n3(sandbox).await?;
        let before = keys(&cluster).await?;
        let ready = cluster.ready(3).await?;
        let expected = [("Member", "Unaffected"), ("Node", "Downtime"), ("Zone", "Downtime")];
        forecasts(sandbox, "kv", &expected).await?;
        sandbox.kube.cut(n3()).await?;
        let outcome = Box::pin(while_cut(sandbox, &cluster, &ready.pods)).await;
        sandbox.kube.mend(n3()).await?;
        outcome?;
        sandbox.say("the node is back");
        wait_for_node(&sandbox.client, n3()).await?;
        let is_begun = |status: &ClusterStatus| {
            status.restore.as_ref().is_some_and(|restore| restore.backup.is_some())
        };
        cluster.until("the backup is chosen", TIMEOUT, is_begun).await?;
        until("the first member is on n3", TIMEOUT, async || {
            let pods = cluster.pods().await?;
            Ok(Poll::ready_if(pods.iter().any(on_n3), || "it is not".into()))
        })
        .await?;
        let killed = sandbox.kube.kill_node(n3()).await;
        sandbox.say("the node's power fails");
        sandbox.kube.start_node(n3()).await?;
        killed?;
        wait_for_node(&sandbox.client, n3()).await?;
        recovered(sandbox, &cluster, 3).await?;
        same_keys(&cluster, &before).await
    })
    .await
}

async fn while_cut(sandbox: &Sandbox, cluster: &TestCluster, pods: &[Pod]) -> Result<()> {
    cluster.phase(Phase::NoQuorum).await?;
    sandbox.say("no quorum");
    let there = pods.iter().filter(|pod| on_n3(pod)).cloned();
    kill_all(cluster, &there.collect::<Vec<_>>()).await?;
    holds_for("nothing is done", Duration::from_secs(15), async || {
        let status = cluster.status().await?;
        ensure!(status.phase == Some(Phase::NoQuorum), "{:?}: {:?}", status.phase, status.message);
        ensure!(status.recoveries == 0, "a recovery has begun");
        Ok(())
    })
    .await
}

/// Creates a cluster with two members on n3 and one on another node.
async fn two_on_n3(sandbox: &Sandbox) -> Result<TestCluster> {
    let cluster = filled_in(sandbox, "kv", 1, &BackupStore::Volume).await?;
    // The node affinity applies to the sidecar too, so the sidecar also moves to n3.
    let affinity = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [
            {"key": "kubernetes.io/hostname", "operator": "In", "values": ["n3"]}]}]}}});
    cluster.grow_elsewhere(3, json!({"nodeSelector": null, "affinity": affinity})).await?;
    let ready = cluster.ready(3).await?;
    ensure!(ready.pods.iter().filter(|pod| on_n3(pod)).count() == 2, "not two are on n3");
    Ok(cluster)
}

fn on_n3(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()) == Some("n3")
}
