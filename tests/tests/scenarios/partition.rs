//! Two of three nodes are disconnected. That takes the quorum of every cluster, so this scenario runs alone
//! (`.config/nextest.toml`).

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::status::Phase;
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;
use tests::localkube::Node;
use tests::scenario::{
    BackupStore, ReadyCluster, Sandbox, TIMEOUT, TestCluster, holds_for, node_of, operator, uids,
    wait_until_unreachable,
};

use crate::data;
use crate::nodes::wait_for_all_nodes;
use crate::stuck::{NEVER, replace_after};

/// Longer than `replaceAfter`, and than the first intervals between reconciles of a cluster without quorum.
const HELD: Duration = Duration::from_secs(15);

/// A quorum that cannot be reached is not lost, although `replaceAfter` is short and there is a backup.
#[tokio::test]
#[ignore = "runs with --all"]
async fn two_of_three_nodes_are_cut_off_and_nothing_is_deleted_or_restored() -> Result<()> {
    Sandbox::run("partition", async |sandbox| {
        connect_all_nodes(sandbox).await?;
        let spec = json!({"size": 3, "pod": {"antiAffinity": true},
                          "recovery": {"replaceAfter": NEVER}});
        let cluster =
            Box::pin(data::filled_with(sandbox, "kv", spec, &BackupStore::Volume)).await?;
        data::backup_now(sandbox, "last").await?;
        let (before, keys) = (cluster.ready(3).await?, data::keys(&cluster).await?);
        let writer = cluster.writer();
        writer.wait_for_puts(20).await?;

        // The operator's node stays connected, since a disconnected operator could do nothing wrong.
        let here = node_of(&operator::leader(&sandbox.client).await?)?;
        let away: Vec<Node> = Node::first(3).filter(|node| *node != here).collect();
        let outcome = Box::pin(cut_off(sandbox, &cluster, &before, &away)).await;
        // The node that returns first brings the quorum back, and the other one's member could then be replaced.
        let extended = replace_after(&cluster, NEVER).await;
        connect_all_nodes(sandbox).await?;
        outcome?;
        extended?;
        sandbox.say("both are back");

        let after = cluster.ready(3).await?;
        ensure!(after.list.cluster_id == before.list.cluster_id, "it is another etcd cluster");
        ensure!(after.list.members == before.list.members, "{:?}", after.list.members);
        ensure!(uids(&after.pods) == uids(&before.pods), "its pods changed");
        ensure!(after.status.recoveries == 0 && after.status.last_restore.is_none(), "restored");
        data::same_keys(&cluster, &keys).await?;
        writer.wait_for_puts(20).await?;
        writer.finish().await.map(drop)
    })
    .await
}

async fn cut_off(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &ReadyCluster,
    away: &[Node],
) -> Result<()> {
    for node in away {
        sandbox.kube.cut(*node).await?;
    }
    for node in away {
        wait_until_unreachable(&sandbox.client, *node).await?;
    }
    let message = cluster.phase(Phase::NoQuorum).await?.message;
    sandbox.say(&message.unwrap_or_default());
    replace_after(cluster, "5s").await?;
    let generation = cluster.get().await?.metadata.generation;
    cluster
        .until("the short replaceAfter", TIMEOUT, |it| it.observed_generation == generation)
        .await?;
    // Kubernetes' default would evict the members only after this scenario has ended.
    let specs = before.pods.iter().filter_map(|pod| pod.spec.as_ref());
    let mut tolerations = specs.flat_map(|spec| spec.tolerations.iter().flatten());
    ensure!(tolerations.all(|it| it.toleration_seconds.is_none()), "a member would be evicted");
    holds_for("nothing is deleted", HELD, async || {
        let pods = cluster.pods().await?;
        ensure!(uids(&pods) == uids(&before.pods), "there are other pods");
        let is_going = |pod: &Pod| pod.metadata.deletion_timestamp.is_some();
        ensure!(!pods.iter().any(is_going), "a pod is being deleted");
        let status = cluster.status().await?;
        ensure!(status.restore.is_none() && status.recoveries == 0, "a recovery began");
        Ok(())
    })
    .await
}

/// Connects all nodes, and waits until they and the operator are ready. Also cleans up after a killed run.
async fn connect_all_nodes(sandbox: &Sandbox) -> Result<()> {
    for node in Node::first(3) {
        sandbox.kube.mend(node).await.with_context(|| format!("connecting {node}"))?;
    }
    wait_for_all_nodes(sandbox).await?;
    operator::leader(&sandbox.client).await.map(drop)
}
