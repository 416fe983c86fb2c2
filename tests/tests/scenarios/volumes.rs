//! Members with their data on volumes: the data stays when the pods are deleted.

mod foreign_data;
pub(crate) mod retained;
mod reverted;

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use api::names::condition::STORAGE_READY;
use api::resources::status::{ClusterStatus, Phase};
use etcd::KeyValue;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::DeleteParams;
use kube::{Api, ResourceExt};
use serde_json::json;
use tests::localkube::Node;
use tests::scenario::{
    BackupStore, Poll, ReadyCluster, Sandbox, TIMEOUT, TestCluster, is_ready, operator, request,
    until,
};

use crate::lifecycle::shared::{created, emptied};
use crate::name_clash::wait_for_event;
use crate::nodes::wait_for_all_nodes;
use crate::recovery::recovered;
use crate::storage::storage;
use crate::{data, hibernation, kept, rolling, stuck};

#[tokio::test]
async fn members_keep_their_volumes_through_a_rollout_a_hibernation_and_kills() -> Result<()> {
    Sandbox::run("vol", async |sandbox| {
        let spec = json!({"storage": storage("512Mi")});
        let cluster = sandbox.feature("creation", created(sandbox, spec)).await?;
        let step = rolling::members_on_volumes_only_get_new_pods(&cluster);
        sandbox.feature("rolling updates on volumes", sandbox.never_stalled(step)).await?;
        let step = hibernation::a_cluster_on_volumes_returns_with_every_acknowledged_write(
            sandbox, &cluster,
        );
        sandbox.feature("hibernation", sandbox.never_stalled(step)).await?;
        let step = stuck::a_member_whose_disk_is_gone_is_replaced(sandbox, &cluster);
        sandbox.feature("replacement of a stuck member", sandbox.never_stalled(step)).await?;
        let step = kept::a_volume_that_uses_its_successor_s_quota_is_deleted_only_on_request(
            sandbox, &cluster,
        );
        sandbox.feature("a volume in its successor's way", step).await?;
        let step = members_return_and_one_without_its_volume_is_replaced(sandbox, &cluster);
        sandbox.feature("members on volumes", step).await
    })
    .await
}

/// Deletes the cluster at the end.
async fn members_return_and_one_without_its_volume_is_replaced(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let before = emptied(cluster).await?;
    data::fill(sandbox, cluster).await?;
    let keys = data::keys(cluster).await?;
    sandbox.say("ready and filled");

    let writer = cluster.writer();
    cluster.kill(before.leader()?).await?;
    has_same_members(cluster, &before).await?;
    writer.finish().await?;
    sandbox.say("one returned");

    Box::pin(all_at_once(sandbox, cluster, &before, &keys)).await?;
    let after = Box::pin(without_its_volume(sandbox, cluster, &before)).await?;
    data::same_keys(cluster, &keys).await?;
    Box::pin(grown(sandbox, cluster)).await?;

    cluster.delete().await?;
    let selector = retained::selector(cluster);
    wait_for_event(sandbox, "VolumesKept", &format!("delete pvc -l {selector}`")).await?;
    let left = retained::claims(sandbox, cluster).await?;
    ensure!(left == after.pods.len(), "{left} volumes are left");
    sandbox.kubectl(&["delete", "pvc", "-l", &selector], "").await.map(drop)
}

/// Waits until the cluster is ready, and checks that it has the same members as before.
async fn has_same_members(cluster: &TestCluster, before: &ReadyCluster) -> Result<ReadyCluster> {
    let after = cluster.ready(3).await?;
    ensure!(after.list.cluster_id == before.list.cluster_id, "it is another etcd cluster");
    ensure!(
        after.list.members == before.list.members,
        "{:?} became {:?}",
        before.list.members,
        after.list.members
    );
    Ok(after)
}

async fn all_at_once(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &ReadyCluster,
    keys: &[KeyValue],
) -> Result<()> {
    data::kill_all(cluster, &cluster.pods().await?).await?;
    let after = has_same_members(cluster, before).await?;
    ensure!(
        after.status.recoveries == 0 && after.status.last_restore.is_none(),
        "the cluster was restored"
    );
    data::same_keys(cluster, keys).await?;
    sandbox.say("all three returned");
    Ok(())
}

/// The user deletes the `PersistentVolumeClaim` and the pod of a follower, and with them its data.
async fn without_its_volume(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &ReadyCluster,
) -> Result<ReadyCluster> {
    let ready = cluster.ready(3).await?;
    let (follower, pvcs) = (ready.follower()?, sandbox.api::<PersistentVolumeClaim>());
    let lost = follower.name_any();
    let pvc = format!("data-{lost}");
    request(pvcs.delete(&pvc, &DeleteParams::default())).await?;
    cluster.kill(follower).await?;
    let after = cluster.ready(3).await?;
    ensure!(!after.names().contains(&lost), "{lost} came back without its data");
    let kept = before.names().intersection(&after.names()).count();
    ensure!(kept == 2, "{kept} of the two others are left");
    ensure!(request(pvcs.get_opt(&pvc)).await?.is_none(), "{pvc} is still there");
    sandbox.say("one was replaced");
    Ok(after)
}

/// The user deletes every `PersistentVolumeClaim` and pod, so only the backup is left.
#[tokio::test]
#[ignore = "runs with --all"]
async fn all_volumes_are_lost_and_every_key_is_back_from_the_backup_on_new_ones() -> Result<()> {
    Sandbox::run("vol-lost", async |sandbox| {
        let spec = json!({"size": 3, "storage": storage("1Gi")});
        let cluster =
            Box::pin(data::filled_with(sandbox, "kv", spec, &BackupStore::Volume)).await?;
        let keys = data::keys(&cluster).await?;
        data::backup_now(sandbox, "last").await?;
        let before = cluster.ready(3).await?;

        let pvcs: Api<PersistentVolumeClaim> = sandbox.api();
        for name in before.names() {
            request(pvcs.delete(&format!("data-{name}"), &DeleteParams::default())).await?;
        }
        data::kill_all(&cluster, &before.pods).await?;
        sandbox.say("all volumes are gone");

        let status = Box::pin(recovered(sandbox, &cluster, 3)).await?;
        ensure!(status.recoveries == 1, "{} recoveries", status.recoveries);
        data::same_keys(&cluster, &keys).await?;
        let after = cluster.ready(3).await?.names();
        ensure!(after.is_disjoint(&before.names()), "a name was used twice: {after:?}");
        for name in after {
            request(pvcs.get(&format!("data-{name}"))).await?;
        }
        Ok(())
    })
    .await
}

/// The storage class of the local Kubernetes cannot expand volumes.
async fn grown(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    cluster.change(json!({"storage": storage("2Gi")})).await?;
    until("the condition says that the volumes keep their size", TIMEOUT, async || {
        let status = cluster.status().await?;
        let condition = status.conditions.iter().find(|one| one.type_ == STORAGE_READY);
        let is_refused = condition.is_some_and(|one| {
            one.status == "False"
                && one.message.contains("stays at 512Mi, because Kubernetes refuses")
        });
        Ok(Poll::ready_if(is_refused, || format!("{condition:?}")))
    })
    .await?;
    let status = cluster.status().await?;
    ensure!(status.phase == Some(Phase::Running), "{status:?}");
    sandbox.say("the condition says that the volumes do not grow");
    cluster.change(json!({"storage": storage("512Mi")})).await?;
    let is_ready = |status: &ClusterStatus| {
        status.conditions.iter().any(|one| one.type_ == STORAGE_READY && one.status == "True")
    };
    cluster.until("the size is reverted", TIMEOUT, is_ready).await?;
    Ok(())
}

/// All nodes lose their power and get it back. That takes down every other scenario's clusters, so this one
/// runs alone.
#[tokio::test]
#[ignore = "runs with --all"]
async fn all_nodes_reboot_at_once_and_clusters_are_back_without_a_restore() -> Result<()> {
    Sandbox::run("reboot", async |sandbox| {
        let (on_volumes, in_pods) = tokio::try_join!(
            sandbox.cluster("volumes", json!({"size": 3, "storage": storage("1Gi")})),
            sandbox.cluster("pods", json!({"size": 3})),
        )?;
        let mut before = BTreeMap::new();
        for cluster in [&on_volumes, &in_pods] {
            let ready = cluster.ready(3).await?;
            data::fill(sandbox, cluster).await?;
            before.insert(cluster.name.clone(), (ready, data::keys(cluster).await?));
        }
        sandbox.say("both are ready and filled");

        let outcome = async {
            for node in Node::first(3) {
                sandbox.kube.kill_node(node).await?;
            }
            sandbox.say("no node runs");
            anyhow::Ok(())
        };
        let outcome = outcome.await;
        for node in Node::first(3) {
            sandbox.kube.start_node(node).await.context("starting a node again")?;
        }
        outcome?;
        wait_for_all_nodes(sandbox).await?;
        sandbox.say("all nodes are back");

        for cluster in [&on_volumes, &in_pods] {
            let (ready, keys) = &before[&cluster.name];
            let after = has_same_members(cluster, ready).await?;
            ensure!(after.status.recoveries == 0, "{} was restored", cluster.name);
            ensure!(after.pods.iter().all(is_ready), "a pod is not ready");
            data::same_keys(cluster, keys).await?;
            sandbox.say(&format!("{} is back", cluster.name));
        }
        operator::leader(&sandbox.client).await.map(drop)
    })
    .await
}
