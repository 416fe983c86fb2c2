//! Nodes are drained, as before an upgrade of each.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::api::EvictParams;
use kube::{Api, Client, Config, ResourceExt};
use serde_json::json;
use tests::command::{command, run};
use tests::scenario::{
    Poll, Sandbox, StrictWriter, TIMEOUT, TestCluster, node_of, preferring, request, until,
};

use super::{n3, one_on_each_node, restore_nodes, with_faults};
use crate::storage::storage;

/// Drains only n3, which other scenarios avoid, so it can run beside them.
pub(super) async fn evicts_only_one_member(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let writer = StrictWriter::start(cluster);
    let outcome = Box::pin(drained(sandbox, cluster, "n3")).await;
    // Also after an error, since the other scenarios need the node.
    sandbox.kube.kubectl().run(&["uncordon", "n3"]).await?;
    let gone = outcome?;
    ensure!(!cluster.ready(3).await?.names().contains(&gone), "{gone} was not replaced");
    writer.finish().await.map(drop)
}

/// Without volumes and backups a lost quorum is lost for good, and the writers' puts fail. Without
/// anti-affinity the drains leave two of three members on one node, so one of them has to move.
#[tokio::test]
#[ignore = "runs with --all"]
async fn each_node_is_drained_in_turn_while_all_serve_and_then_each_has_a_member_again()
-> Result<()> {
    Sandbox::run_unaided("drain", async |sandbox| {
        restore_nodes(sandbox).await?;
        let apart = json!({"antiAffinity": true});
        let spec = json!({"size": 3, "pod": apart, "storage": storage("64Mi")});
        let (in_pods, on_volumes, anywhere, alone) = tokio::try_join!(
            one_on_each_node(sandbox, "drained"),
            sandbox.cluster("durable", spec),
            sandbox.cluster("anywhere", json!({"size": 3, "pod": {"antiAffinity": false}})),
            sandbox.cluster("alone", json!({"size": 1, "pod": {"antiAffinity": false}})),
        )?;
        tokio::try_join!(in_pods.ready(3), on_volumes.ready(3), anywhere.ready(3), alone.ready(1))?;
        let writers = [&in_pods, &on_volumes].map(StrictWriter::start);
        let others = [anywhere.writer(), alone.writer()];
        for node in ["n1", "n2", "n3"] {
            let apart = [&in_pods, &on_volumes].map(|cluster| drained(sandbox, cluster, node));
            let free = [&anywhere, &alone].map(|cluster| drain(cluster, node));
            let outcome =
                Box::pin(async { tokio::try_join!(try_join_all(apart), try_join_all(free)) }).await;
            // Also after an error, since the other scenarios need the node.
            sandbox.kube.kubectl().run(&["uncordon", node]).await?;
            let (gone, _) = outcome?;
            let names = in_pods.ready(3).await?.names();
            ensure!(!names.contains(&gone[0]), "{} came back without its data", gone[0]);
            let names = on_volumes.ready(3).await?.names();
            ensure!(names.contains(&gone[1]), "{} lost its data", gone[1]);
            tokio::try_join!(anywhere.ready(3), alone.ready(1))?;
            sandbox.say(&format!("{node} is drained, {} replaced and {} back", gone[0], gone[1]));
        }
        until("a member on each node", TIMEOUT, async || {
            let pods = anywhere.ready(3).await?.pods;
            let nodes = pods.iter().map(|pod| Ok(node_of(pod)?.to_string()));
            let nodes: BTreeSet<String> = nodes.collect::<Result<_>>()?;
            Ok(Poll::ready_if(nodes.len() == 3, || format!("they are on {nodes:?}")))
        })
        .await?;
        for writer in writers {
            writer.finish().await?;
        }
        for writer in others {
            writer.finish().await?;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn one_or_two_members_with_volumes_leave_a_drained_node_successor_first() -> Result<()> {
    with_faults("small-drain", async |sandbox| {
        let pod = json!({"affinity": preferring("n3"), "antiAffinity": false});
        let spec = json!({"size": 1, "pod": pod, "storage": storage("64Mi")});
        let cluster = sandbox.cluster("kv", spec).await?;
        ensure!(node_of(cluster.ready(1).await?.leader()?)? == n3(), "the member is not on n3");
        let writer = cluster.writer();
        for size in [1, 2] {
            cluster.change(json!({"size": size})).await?;
            let before = cluster.ready(size).await?;
            let node = node_of(before.leader()?)?.to_string();
            let outcome = drain(&cluster, &node).await;
            sandbox.kubectl(&["uncordon", &node], "").await?;
            outcome?;
            let after = cluster.ready(size).await?;
            ensure!(!after.names().contains(&before.leader()?.name_any()), "it was not replaced");
            ensure!(after.list.cluster_id == before.list.cluster_id, "it is another etcd cluster");
        }
        writer.finish().await.map(drop)
    })
    .await
}

/// Drains the node of this cluster's members only.
async fn drain(cluster: &TestCluster, node: &str) -> Result<()> {
    let mine = format!("--pod-selector=app=etcd,etcd_cluster={}", cluster.name);
    let flags = ["--ignore-daemonsets", "--delete-emptydir-data", "--timeout=2m", &mine];
    run(command("kubectl").args(["drain", node]).args(flags), TIMEOUT).await?;
    Ok(())
}

/// Drains the node and returns the name of the member that ran there. Until its successor is ready, Kubernetes
/// evicts no other member.
async fn drained(sandbox: &Sandbox, cluster: &TestCluster, node: &str) -> Result<String> {
    let pods = cluster.ready(3).await?.pods;
    let is_there = |pod: &&Pod| node_of(pod).is_ok_and(|its| its.to_string() == node);
    let (there, others): (Vec<_>, Vec<_>) = pods.iter().partition(is_there);
    let [gone] = there.as_slice() else { anyhow::bail!("{} members are on {node}", there.len()) };
    drain(cluster, node).await?;
    for other in others {
        refused(sandbox, other).await?;
    }
    Ok(gone.name_any())
}

/// Checks that the disruption budget refuses the eviction of a pod.
async fn refused(sandbox: &Sandbox, pod: &Pod) -> Result<()> {
    let name = pod.name_any();
    // The default client would retry, as a drain does.
    let mut config = Config::infer().await?;
    config.default_retry = false;
    let pods: Api<Pod> = Api::namespaced(Client::try_from(config)?, sandbox.namespace());
    let evicted = request(pods.evict(&name, &EvictParams::default())).await;
    let error = evicted.err().with_context(|| format!("{name} was evicted as well"))?;
    ensure!(format!("{error:#}").contains("disruption budget"), "{name}: {error:#}");
    Ok(())
}
