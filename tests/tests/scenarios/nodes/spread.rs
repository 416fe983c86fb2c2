//! Planned replacements keep the members where they belong.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::localkube::node::ZONE;
use tests::scenario::storage_class::{second_class, storage_of, zonal_class};
use tests::scenario::{Sandbox, TIMEOUT, node_of, preferring};

use super::{n3, restore_nodes};

#[tokio::test]
#[ignore = "runs with --all"]
async fn new_volumes_leave_one_member_in_each_zone() -> Result<()> {
    Sandbox::run_unaided("spread", async |sandbox| {
        restore_nodes(sandbox).await?;
        // Without the spread, this would draw a second member to n3.
        let spread = json!({"size": 3, "pod": {"affinity": preferring("n3"), "topologySpreadConstraints": [
            {"topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"},
        ]}});
        let rule = json!({"topologyKey": ZONE, "labelSelector": {"matchLabels": {"etcd_cluster": "apart"}}});
        let affinity = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [rule]}});
        let storage = storage_of(second_class(&sandbox.client).await?);
        let apart = json!({"size": 3, "pod": {"affinity": affinity}, "storage": storage});
        tokio::try_join!(
            Box::pin(move_to_zonal_volumes(sandbox, "spread", spread)),
            Box::pin(move_to_zonal_volumes(sandbox, "apart", apart)),
        )?;
        Ok(())
    })
    .await
}

async fn move_to_zonal_volumes(sandbox: &Sandbox, name: &str, spec: Value) -> Result<()> {
    let cluster = sandbox.cluster(name, spec).await?;
    let before = cluster.ready(3).await?.names();
    let writer = cluster.writer();
    cluster.change(json!({"storage": storage_of(zonal_class(&sandbox.client).await?)})).await?;
    cluster
        .until("only new members", TIMEOUT * 2, |status| {
            status.member_statuses.iter().all(|member| !before.contains(&member.name))
        })
        .await?;
    let members = cluster.ready(3).await?.status.member_statuses;
    let mut nodes: Vec<String> = members.into_iter().filter_map(|member| member.node).collect();
    nodes.sort();
    ensure!(nodes == ["n1", "n2", "n3"], "the members of {name} are on {nodes:?}");
    writer.finish().await.map(drop)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_only_member_leaves_a_node_that_karpenter_has_tainted() -> Result<()> {
    Sandbox::run_unaided("disrupted", async |sandbox| {
        restore_nodes(sandbox).await?;
        let cluster = sandbox
            .cluster("kv", json!({"size": 1, "pod": {"affinity": preferring("n3")}}))
            .await?;
        ensure!(node_of(cluster.ready(1).await?.leader()?)? == n3(), "the member is not on n3");
        let writer = cluster.writer();
        sandbox.kubectl(&["taint", "node", "n3", "karpenter.sh/disrupted:NoSchedule"], "").await?;
        let moved = cluster.until("no member on n3", TIMEOUT, |status| {
            status.member_statuses.iter().all(|member| member.node.as_deref() != Some("n3"))
        });
        let moved = moved.await;
        restore_nodes(sandbox).await?;
        moved?;
        let pod = json!(cluster.ready(1).await?.leader()?.spec).to_string();
        ensure!(!pod.contains("matchFields"), "Karpenter would add no node for {pod}");
        writer.finish().await.map(drop)
    })
    .await
}
