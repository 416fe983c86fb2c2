//! Members are spread over nodes and zones, and replacements keep them there.

use anyhow::{Result, ensure};
use api::names::{condition::MEMBERS_TOGETHER, labels};
use serde_json::{Value, json};
use tests::localkube::node::ZONE;
use tests::scenario::storage_class::{second_class, storage_of, zonal_class};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, node_of, preferring, until};

use super::{n3, restore_nodes};
use crate::data::backup_now;
use crate::stuck::{
    NEVER, Placed, a_member_whose_disk_is_gone_is_replaced, claims, condition, is_spread,
};

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_member_whose_volume_cannot_move_is_replaced_on_a_node_that_has_returned() -> Result<()> {
    Sandbox::run_unaided("together", async |sandbox| {
        restore_nodes(sandbox).await?;
        let placed = Box::pin(Placed::start(sandbox, "kv", &["n1", "n2"], NEVER)).await?;
        let cluster = &placed.cluster;
        let before = cluster.ready(3).await?;
        let together = condition(&before.status, MEMBERS_TOGETHER);
        ensure!(together.is_none(), "no other node could take a member: {together:?}");
        let writer = cluster.writer();

        placed.open("n3").await?;

        until("a member is replaced", TIMEOUT, async || {
            let members = cluster.members().await?.members;
            if members.iter().filter(|it| !it.is_learner).count() < 3 {
                return Ok(Poll::Failed(format!(
                    "it left before its successor voted: {members:?}"
                )));
            }
            let old = members.iter().filter(|it| before.names().contains(&it.name)).count();
            Ok(Poll::ready_if(old == 2, || format!("{members:?}")))
        })
        .await?;
        let after = is_spread(cluster, 3).await?.names();
        ensure!(before.names().intersection(&after).count() == 2, "the members are {after:?}");
        until("the old volume is deleted", TIMEOUT, async || {
            let claims = claims(sandbox).await?;
            Ok(Poll::ready_if(claims.len() == 3, || format!("{claims:?}")))
        })
        .await?;
        cluster
            .until("no warning", TIMEOUT, |it| condition(it, MEMBERS_TOGETHER).is_none())
            .await?;
        writer.finish().await?;
        placed.close_all().await
    })
    .await
}

/// The successor fits only on the node of the member that it replaces.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_member_whose_disk_is_gone_is_replaced_although_no_node_is_free() -> Result<()> {
    Sandbox::run_unaided("no-disk", async |sandbox| {
        restore_nodes(sandbox).await?;
        let storage = storage_of(zonal_class(&sandbox.client).await?);
        let spec = json!({"size": 3, "pod": {"antiAffinity": true}, "storage": storage});
        let cluster = sandbox.cluster("kv", spec).await?;
        Box::pin(a_member_whose_disk_is_gone_is_replaced(sandbox, &cluster)).await?;
        is_spread(&cluster, 3).await.map(drop)
    })
    .await
}

/// The sidecar has these labels too.
#[tokio::test]
#[ignore = "runs with --all"]
async fn anti_affinity_by_name_and_instance_leaves_a_node_for_the_sidecar() -> Result<()> {
    Sandbox::run_unaided("by-instance", async |sandbox| {
        restore_nodes(sandbox).await?;
        let selector = json!({"matchLabels": {labels::NAME: "etcd", labels::INSTANCE: "kv"}});
        let rule = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": selector});
        let rules = json!({"requiredDuringSchedulingIgnoredDuringExecution": [rule]});
        let pod = json!({"affinity": {"podAntiAffinity": rules}});
        let backup = BackupStore::Volume.policy(&json!({}));
        let cluster =
            sandbox.cluster("kv", json!({"size": 3, "pod": pod, "backup": backup})).await?;
        is_spread(&cluster, 3).await?;
        backup_now(sandbox, "first").await.map(drop)
    })
    .await
}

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
