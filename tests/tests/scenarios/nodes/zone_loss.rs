//! Disasters in steps: the zone of node n3 dies and stays dead, and the other members are lost later.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::condition::BACKUP_HEALTHY;
use api::names::reason::Reason;
use api::resources::status::{ClusterStatus, Phase};
use futures::future::try_join_all;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::localkube::{ProcessFault, workspace};
use tests::scenario::exposed::{Exposed, nodes_of_ready};
use tests::scenario::namespaced_operator::Images;
use tests::scenario::protected::drill;
use tests::scenario::storage_class::{storage_of, zonal_class};
use tests::scenario::{
    BackupStore, Bucket, MEMBERS, OPERATORS, Poll, SIDECARS, Sandbox, TIMEOUT, TestCluster,
    away_from, node_of, production, until, wait_until_unreachable,
};
use tests::writer::{self, Writer};

use super::{first_member_on_n3, n3, with_faults};
use crate::data::{all_keys, is_logged, lose};
use crate::forecast::forecasts;
use crate::recovery::recovered;
use crate::shell::{Shell, steps};
use crate::store_change::make_the_copy_the_first_store;
use crate::stuck::{NEVER, is_spread, remove_after};

const RUNBOOK: &str = include_str!("../../../../docs/runbook.md");
/// The default of `changeLog.maxLoss`.
const MAX_LOSS: Duration = Duration::from_secs(2);
const SURVIVES: [(&str, &str); 4] = [
    ("Member", "Unaffected"),
    ("Node", "Unaffected"),
    ("Zone", "Unaffected"),
    ("AllMembers", "Recovery"),
];

#[tokio::test]
async fn the_log_outlasts_a_dead_zone_and_then_the_loss_of_all_members() -> Result<()> {
    with_faults("zone", async |sandbox| {
        let (site, writer) = start(sandbox, |_| {}).await?;
        sandbox.kube.kill_node(n3()).await?;
        protection_returns(sandbox, &site, &writer).await?;
        the_rest_is_lost_and_recovered(sandbox, &site.cluster, writer).await?;
        Box::pin(the_node_returns(sandbox, &site.cluster)).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_same_holds_for_a_zone_that_is_cut_off_first() -> Result<()> {
    with_faults("zone-cut", async |sandbox| {
        let (site, writer) = start(sandbox, |_| {}).await?;
        sandbox.kube.cut(n3()).await?;
        protection_returns(sandbox, &site, &writer).await?;
        the_rest_is_lost_and_recovered(sandbox, &site.cluster, writer).await?;
        Box::pin(the_node_returns(sandbox, &site.cluster)).await?;
        forecasts(sandbox, "kv", &SURVIVES).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_backup_volume_in_a_dead_zone_is_named_and_the_way_out_reports_its_loss() -> Result<()> {
    with_faults("zone-volume", async |sandbox| {
        let class = zonal_class(&sandbox.client).await?;
        let (site, mut writer) = start(sandbox, |spec| {
            production::use_volume_with_copy(spec);
            spec["backup"]["pv"]["storageClassName"] = json!(class);
        })
        .await?;
        let (cluster, copied) = (&site.cluster, writer.stats().acknowledged);
        site.log_catches_up(TIMEOUT).await?;
        sandbox.kube.kill_node(n3()).await?;
        let has_way_out = |text: &str| {
            text.contains("can use the backup volume")
                && text.contains("make the copy the first store")
        };
        cluster
            .condition_that("the way out", |it| {
                it.reason == Reason::SidecarUnreachable.name() && has_way_out(&it.message)
            })
            .await?;
        forecasts(sandbox, "kv", &[("AllMembers", "Unproven"), ("Kubernetes", "Unproven")]).await?;

        lose_other_members(sandbox, cluster).await?;
        writer.halt().await?;
        give_up_the_zone(sandbox, cluster).await?;
        let waits = |it: &ClusterStatus| {
            it.phase == Some(Phase::QuorumLost) && it.message.as_deref().is_some_and(has_way_out)
        };
        cluster.until("the recovery names the way out", TIMEOUT, waits).await?;
        sandbox.plugin(&["status", "kv"]).await?;
        make_the_copy_the_first_store(sandbox).await?;

        let message =
            recovered(sandbox, cluster, 3).await?.last_restore.and_then(|last| last.message);
        let message = message.unwrap_or_default();
        ensure!(
            message.starts_with("lost the changes after") && message.contains("which etcd had at"),
            "{message}"
        );
        let back = writer::read_back(cluster).await?;
        ensure!(
            (copied..writer.stats().acknowledged).contains(&back),
            "{back} keys, {copied} were copied"
        );
        let output = forecasts(sandbox, "kv", &[("AllMembers", "Recovery")]).await?;
        ensure!(
            output["attention"].to_string().contains("lost the changes"),
            "{}",
            output["attention"]
        );
        sandbox.kubectl(&["get", "pvc", "kv-pvc"], "").await?;
        Box::pin(the_node_returns(sandbox, cluster)).await
    })
    .await
}

/// A cloud deletes the nodes of a dead zone, which has the effect of the taint.
#[tokio::test]
#[ignore = "runs with --all"]
async fn one_member_in_a_dead_zone_is_replaced_and_two_are_declared_lost() -> Result<()> {
    with_faults("zone-members", async |sandbox| {
        let store = BackupStore::bucket(sandbox).await?;
        let create = async |name: &str, on_n3: usize| {
            let spec = json!({
                "size": on_n3, "pod": {"nodeSelector": {"kubernetes.io/hostname": "n3"}},
                "storage": storage_of(zonal_class(&sandbox.client).await?),
                "backup": store.policy(&json!({})), "recovery": {"replaceAfter": NEVER},
            });
            let cluster = sandbox.cluster(name, spec).await?;
            cluster.ready(on_n3).await?;
            cluster
                .grow_elsewhere(3, json!({"nodeSelector": null, "affinity": away_from("n3")}))
                .await?;
            cluster.ready(3).await?;
            anyhow::Ok(cluster)
        };
        let (one, two) = tokio::try_join!(Box::pin(create("one", 1)), Box::pin(create("kv", 2)))?;
        let written = two.writer().finish().await?;
        forecasts(sandbox, "kv", &[("Zone", "Downtime")]).await?;
        let writer = one.writer();

        sandbox.kube.kill_node(n3()).await?;
        wait_until_unreachable(&sandbox.client, n3()).await?;
        let mut members = one.status().await?.member_statuses.into_iter();
        let dead = members.find(|it| it.node.as_deref() == Some("n3")).context("none is on n3")?;
        remove_after(&one, &dead.name, "5s").await?;
        two.phase(Phase::NoQuorum).await?;
        give_up_the_zone(sandbox, &two).await?;
        recovered(sandbox, &two, 3).await?;
        writer::check(&two, written).await?;
        ensure!(
            one.ready(3).await?.status.recoveries == 0,
            "one member was no reason for a recovery"
        );
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_log_adds_what_a_survivor_has_missed_while_it_was_cut_off() -> Result<()> {
    with_faults("stale-survivor", async |sandbox| {
        let bucket = Bucket::start(sandbox).await?;
        let cluster = first_member_on_n3(sandbox, "kv").await?;
        let mut backup = bucket.policy();
        backup["changeLog"] = json!({});
        cluster.change(json!({"backup": backup})).await?;
        let pods = cluster.ready(3).await?.pods;
        let (survivor, others) = pods.split_first().context("no pods")?;
        cluster.until("changes are stored", TIMEOUT, is_logged).await?;
        // Its backup must be newer than the one from which the log began.
        cluster.connect(survivor).await?.put(b"before", b"the cut").await?;

        sandbox.kube.cut(n3()).await?;
        let writer = cluster.writer();
        writer.wait_for_puts(20).await?;
        let written = writer.finish().await?;
        let site = Exposed { cluster, bucket };
        site.log_catches_up(TIMEOUT).await?;
        lose(sandbox, &site.cluster, others).await?;
        site.cluster.phase(Phase::QuorumLost).await?;
        sandbox.kube.mend(n3()).await?;

        let last =
            recovered(sandbox, &site.cluster, 3).await?.last_restore.context("no restore")?;
        ensure!(last.backup.revision == 2, "this is not the survivor's backup: {last:?}");
        ensure!(last.message.as_ref().is_some_and(|it| it.starts_with("restored")), "{last:?}");
        writer::check(&site.cluster, written).await
    })
    .await
}

async fn start(sandbox: &Sandbox, edit: impl FnOnce(&mut Value)) -> Result<(Exposed, Writer)> {
    let site =
        Box::pin(Exposed::start(sandbox, &workspace(), &Images::tagged("dev"), edit)).await?;
    let writer = Writer::start(site.cluster.clone());
    writer.wait_for_puts(20, TIMEOUT).await?;
    // The next sidecar can continue only a log that has changes.
    Box::pin(site.log_catches_up(TIMEOUT)).await?;
    forecasts(sandbox, "kv", &SURVIVES).await?;
    sandbox.plugin(&["status", "kv"]).await?;
    Ok((site, writer))
}

/// Without our tolerations, Kubernetes would keep the pods on the node for longer than [`TIMEOUT`].
async fn protection_returns(sandbox: &Sandbox, site: &Exposed, writer: &Writer) -> Result<()> {
    writer.wait_for_puts(20, TIMEOUT).await?;
    wait_until_unreachable(&sandbox.client, n3()).await?;
    sandbox.say("the node is unreachable");
    Box::pin(site.log_catches_up(TIMEOUT)).await?;
    sandbox.say("the log has caught up");
    let operators = nodes_of_ready(sandbox, OPERATORS, 2).await?;
    ensure!(!operators.contains(&n3().to_string()), "the operator is on {operators:?}");
    forecasts(sandbox, "kv", &[("Member", "Downtime"), ("AllMembers", "Recovery")]).await?;
    writer.wait_for_puts(100, TIMEOUT).await
}

async fn the_rest_is_lost_and_recovered(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    mut writer: Writer,
) -> Result<()> {
    Box::pin(lose_other_members(sandbox, cluster)).await?;
    writer.halt().await?;
    Box::pin(give_up_the_zone(sandbox, cluster)).await?;
    Box::pin(recovered(sandbox, cluster, 3)).await?;
    let (back, written) = (writer::read_back(cluster).await?, writer.stats().acknowledged);
    sandbox.say(&format!("{back} of {written} keys are back"));
    let oldest_lost = writer.time_after(back + 1);
    ensure!(oldest_lost <= MAX_LOSS, "a write from {oldest_lost:?} before the loss is missing");
    Ok(())
}

/// Destroys the members that are not on n3, with their volumes.
async fn lose_other_members(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let mut pods = cluster.pods().await?;
    pods.retain(|pod| {
        pod.labels().contains_key(api::names::labels::NODE)
            && node_of(pod).is_ok_and(|node| node != n3())
    });
    try_join_all(pods.iter().map(|pod| cluster.fault(&sandbox.kube, pod, ProcessFault::Stop)))
        .await?;
    for pod in &pods {
        let claim = api::names::objects::data_claim(&pod.name_any());
        sandbox.kubectl(&["delete", "pvc", &claim, "--wait=false"], "").await?;
    }
    lose(sandbox, cluster, &pods).await
}

/// Follows the runbook, which begins by making sure that the machine is off.
async fn give_up_the_zone(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    sandbox.kube.kill_node(n3()).await?;
    let members = cluster.status().await?.member_statuses.into_iter();
    let lost = members.filter(|member| member.node.as_deref() == Some("n3"));
    let lost: Vec<String> = lost.map(|it| format!("pvc/data-{0} pod/{0}", it.name)).collect();
    let commands = steps(RUNBOOK, "If the zone had a majority")?.replace("ZONE", "zone-n3");
    let is_example = |word: &&str| word.starts_with("pvc/data-kv-") || word.starts_with("pod/kv-");
    let examples = commands.split_whitespace().filter(is_example).collect::<Vec<_>>().join(" ");
    let is_replaceable = !examples.is_empty() && commands.contains(&examples);
    ensure!(is_replaceable, "the runbook does not name the lost members in one place: {commands}");
    let commands = commands.replace(&examples, &lost.join(" "));
    let output = Shell::new(sandbox).await?.run(&commands).await?;
    sandbox.say(&format!("$ {commands}\n{output}"));
    Ok(())
}

/// Its disk still has the old member, sidecar and operator. Meanwhile two members share a zone, and their volumes cannot
/// move.
async fn the_node_returns(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let (before, keys) = (Box::pin(cluster.ready(3)).await?, all_keys(cluster).await?);
    sandbox.kube.start_node(n3()).await?;
    let untaint = steps(RUNBOOK, "When the zone returns")?.replace("ZONE", "zone-n3");
    Shell::new(sandbox).await?.run(&untaint).await?;
    until("a node without taints", TIMEOUT, async || {
        let taints =
            sandbox.kubectl(&["get", "node", "n3", "-o=jsonpath={.spec.taints}"], "").await?;
        Ok(Poll::ready_if(taints.is_empty(), || taints.clone()))
    })
    .await?;
    Box::pin(drill(sandbox, cluster, "after-the-return", 1)).await?;
    Box::pin(cluster.condition(BACKUP_HEALTHY)).await?;
    nodes_of_ready(sandbox, SIDECARS, 1).await?;
    let after = Box::pin(is_spread(cluster, 3)).await?;
    let kept = before.names().intersection(&after.names()).count();
    ensure!(kept == 2, "{:?} became {:?}", before.names(), after.names());
    nodes_of_ready(sandbox, MEMBERS, 3).await?;
    ensure!(after.status.recoveries == 1, "{} recoveries", after.status.recoveries);
    tests::keys::same(&keys, &all_keys(cluster).await?)
}
