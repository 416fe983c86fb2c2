//! Members' pods are deleted with their grace period, as users do with the pods of a `StatefulSet`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::status::Phase;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use tests::scenario::namespaced_operator::{self, Images};
use tests::scenario::{Poll, ReadyCluster, Sandbox, TIMEOUT, TestCluster, request, until};

use crate::lifecycle::shared::emptied;
use crate::storage::storage;

/// Less than the pods' grace period.
const BEFORE_GRACE_PERIOD: Duration = Duration::from_secs(90);

/// Deletes the pods of a cluster of three without volumes, and that of a new cluster of one.
pub(crate) async fn pods_deleted_one_after_the_other_lose_nothing(
    sandbox: &Sandbox,
    three: &TestCluster,
) -> Result<()> {
    let one = sandbox.cluster("one", json!({"size": 1})).await?;
    let before = tokio::try_join!(emptied(three), one.ready(1))?;
    let writers = [three.writer(), one.writer()];
    for pod in before.0.pods.iter().chain(&before.1.pods) {
        delete(sandbox, pod).await?;
        gone(sandbox, std::slice::from_ref(pod), TIMEOUT).await?;
        sandbox.say(&format!("{} is gone", pod.name_any()));
    }
    let after = tokio::try_join!(three.ready(3), one.ready(1))?;
    ensure!(after.0.names().is_disjoint(&before.0.names()), "an old member is left");
    ensure!(same(&before.0, &after.0) && same(&before.1, &after.1), "another etcd cluster");
    for writer in writers {
        writer.finish().await?;
    }
    Ok(())
}

/// Many tools choose 30 seconds. Beside other scenarios a move takes longer than that, so this one runs alone.
#[tokio::test]
#[ignore = "runs with --all"]
async fn the_only_member_moves_within_a_short_grace_period() -> Result<()> {
    Sandbox::run_unaided("short-grace", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 1})).await?;
        let before = cluster.ready(1).await?;
        let writer = cluster.writer();
        let short = DeleteParams::default().grace_period(30);
        request(sandbox.api::<Pod>().delete(&before.leader()?.name_any(), &short)).await?;
        gone(sandbox, &before.pods, TIMEOUT).await?;
        ensure!(same(&before, &cluster.ready(1).await?), "another etcd cluster");
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn all_pods_deleted_at_once_end_one_after_the_other() -> Result<()> {
    Sandbox::run_unaided("at-once", async |sandbox| {
        let (in_pods, on_volumes) = tokio::try_join!(
            sandbox.cluster("in-pods", json!({"size": 3})),
            sandbox.cluster("on-volumes", json!({"size": 3, "storage": storage("64Mi")})),
        )?;
        let before = tokio::try_join!(in_pods.ready(3), on_volumes.ready(3))?;
        let writers = [in_pods.writer(), on_volumes.writer()];
        let all: Vec<Pod> = before.0.pods.iter().chain(&before.1.pods).cloned().collect();
        for pod in &all {
            delete(sandbox, pod).await?;
        }
        gone(sandbox, &all, TIMEOUT).await?;
        let after = tokio::try_join!(in_pods.ready(3), on_volumes.ready(3))?;
        ensure!(after.1.names() == before.1.names(), "a member did not return on its volume");
        ensure!(same(&before.0, &after.0) && same(&before.1, &after.1), "another etcd cluster");
        for writer in writers {
            writer.finish().await?;
        }
        Ok(())
    })
    .await
}

/// Neither the deletion of a cluster nor a missing operator makes a pod use its whole grace period.
#[tokio::test]
#[ignore = "runs with --all"]
async fn pods_end_before_their_grace_period_when_the_cluster_is_deleted_or_the_operator_is_away()
-> Result<()> {
    Sandbox::run_without_operator("grace", async |sandbox| {
        namespaced_operator::deploy(sandbox, &Images::tagged("dev"), &[]).await?;
        let (deleted, left) = tokio::try_join!(
            sandbox.cluster("deleted", json!({"size": 3})),
            sandbox.cluster("left", json!({"size": 3})),
        )?;
        let (ready, of_left) = tokio::try_join!(deleted.ready(3), left.ready(3))?;
        deleted.delete().await?;
        gone(sandbox, &ready.pods, BEFORE_GRACE_PERIOD).await?;
        sandbox.say("the deleted cluster is gone");

        let deployments: Api<Deployment> = sandbox.api();
        let none = Patch::Merge(json!({"spec": {"replicas": 0}}));
        request(deployments.patch("etcd-operator", &PatchParams::default(), &none)).await?;
        no_operator(sandbox).await?;
        let follower = of_left.follower()?;
        delete(sandbox, follower).await?;
        gone(sandbox, std::slice::from_ref(follower), BEFORE_GRACE_PERIOD).await
    })
    .await
}

/// The data would be deleted with the pod, so the pod runs until the user ends the pause.
#[tokio::test]
#[ignore = "runs with --all"]
async fn the_only_pod_of_a_paused_cluster_runs_on_until_the_pause_ends() -> Result<()> {
    Sandbox::run("paused-end", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 1})).await?;
        let before = cluster.ready(1).await?;
        let writer = cluster.writer();
        cluster.change(json!({"paused": true})).await?;
        cluster.phase(Phase::Paused).await?;
        delete(sandbox, before.leader()?).await?;
        writer.wait_for_puts(50).await?;
        cluster.change(json!({"paused": false})).await?;
        gone(sandbox, &before.pods, TIMEOUT).await?;
        let after = cluster.ready(1).await?;
        ensure!(same(&before, &after), "another etcd cluster");
        writer.finish().await.map(drop)
    })
    .await
}

fn same(before: &ReadyCluster, after: &ReadyCluster) -> bool {
    before.list.cluster_id == after.list.cluster_id
}

/// Deletes a pod with its grace period, and does not wait.
async fn delete(sandbox: &Sandbox, pod: &Pod) -> Result<()> {
    let pods: Api<Pod> = sandbox.api();
    let deleted = request(pods.delete(&pod.name_any(), &DeleteParams::default())).await;
    deleted.map(drop).with_context(|| format!("deleting {}", pod.name_any()))
}

/// Waits until none of these pods exists.
async fn gone(sandbox: &Sandbox, all: &[Pod], limit: Duration) -> Result<()> {
    let pods: Api<Pod> = sandbox.api();
    for pod in all {
        let name = pod.name_any();
        until(&format!("the end of {name}"), limit, async || {
            let there = request(pods.get_opt(&name)).await?;
            let is_there = there.is_some_and(|there| there.uid() == pod.uid());
            Ok(Poll::ready_if(!is_there, || "the pod exists".into()))
        })
        .await?;
    }
    Ok(())
}

async fn no_operator(sandbox: &Sandbox) -> Result<()> {
    let pods: Api<Pod> = sandbox.api();
    let ours = kube::api::ListParams::default().labels("app.kubernetes.io/name=etcd-operator");
    until("the operator's end", TIMEOUT, async || {
        let there = request(pods.list(&ours)).await?.items.len();
        Ok(Poll::ready_if(there == 0, || format!("{there} pods")))
    })
    .await
}
