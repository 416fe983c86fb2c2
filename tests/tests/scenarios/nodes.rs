//! A node is disconnected, reboots, or loses its disk. The node is always n3, which the other scenarios avoid. `drain`
//! drains every node, but evicts only the pods of its own clusters.

mod drain;
mod robustness;
mod sidecar;
mod spread;
mod zone_loss;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use api::resources::status::Phase;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::localkube::Node;
use tests::scenario::{
    Poll, ReadyCluster, Sandbox, StrictWriter, TIMEOUT, TestCluster, away_from, holds_for, node_of,
    uids, until, wait_for_node, wait_until_unreachable,
};

use crate::lifecycle::shared::emptied;
use crate::rolling::with_other_cpu;
use crate::stuck::{NEVER, cut_off_from_peers, is_removed, remove_after, replace_after};

#[tokio::test]
async fn a_cluster_outlasts_the_drain_the_partition_and_the_reboot_of_a_node() -> Result<()> {
    Sandbox::run("node", async |sandbox| {
        let create = async {
            restore_nodes(sandbox).await?;
            let cluster = one_on_each_node(sandbox, "steady").await?;
            cluster.ready(3).await?;
            Ok(cluster)
        };
        let cluster =
            sandbox.feature("a member on each node", sandbox.never_stalled(create)).await?;
        let drain = sandbox.never_stalled(drain::evicts_only_one_member(sandbox, &cluster));
        sandbox.feature("drains", drain).await?;
        let counted = cluster.status().await?.records().replacements;
        ensure!(counted.is_empty(), "the drain counts as a failure: {counted:?}");
        let cut = sandbox.never_stalled(cut_costs_a_member_after_replace_after(sandbox, &cluster));
        sandbox.feature("partition of a minority", cut).await?;
        sandbox.feature("node reboots", members_return_after_a_reboot(sandbox, &cluster)).await
    })
    .await
}

async fn cut_costs_a_member_after_replace_after(
    sandbox: &Sandbox,
    slow: &TestCluster,
) -> Result<()> {
    let fast = first_member_on_n3(sandbox, "fast").await?;
    let (before, fast_before) = tokio::try_join!(slow.ready(3), fast.ready(3))?;
    let (away, fast_away) = (on_n3(&before)?, on_n3(&fast_before)?);

    sandbox.kube.cut(n3()).await?;
    let outcome = Box::pin(while_cut(sandbox, slow, &fast, [&away, &fast_away])).await;
    sandbox.kube.mend(n3()).await?;
    outcome?;

    sandbox.say("the node is back");
    wait_for_node(&sandbox.client, n3()).await?;
    let after = slow.ready(3).await?;
    ensure!(after.list.members == before.list.members, "the members of the slow cluster changed");
    ensure!(uids(&after.pods) == uids(&before.pods), "the pods of the slow cluster changed");
    let after = fast.ready(3).await?;
    ensure!(!after.names().contains(&fast_away), "the replaced member came back");
    fast.delete().await
}

async fn while_cut(
    sandbox: &Sandbox,
    slow: &TestCluster,
    fast: &TestCluster,
    [away, fast_away]: [&String; 2],
) -> Result<()> {
    let words = "node is not ready; it will be replaced at";
    slow.until("the status says when the member is replaced", TIMEOUT, |status| {
        let message = status.message.as_deref().unwrap_or_default();
        message.contains(away) && message.contains(words)
    })
    .await?;
    sandbox.say("the status names the time");
    let writer = slow.writer();
    remove_after(fast, fast_away, "5s").await?;
    until("the fast cluster has a new member", TIMEOUT, async || {
        let list = fast.members().await?;
        let is_gone = !list.members.iter().any(|member| member.name == *fast_away);
        let voters = list.members.iter().filter(|m| !m.is_learner && !m.name.is_empty()).count();
        Ok(Poll::ready_if(is_gone && voters == 3, || format!("{:?}", list.members)))
    })
    .await?;
    sandbox.say("the fast cluster has three members without the node");
    let members = slow.members().await?.members;
    ensure!(
        members.iter().any(|member| member.name == *away),
        "the slow cluster has removed the member"
    );
    writer.finish().await.map(drop)
}

/// Two of three members serve all the time, so the operator could replace the third and must not.
async fn members_return_after_a_reboot(sandbox: &Sandbox, plain: &TestCluster) -> Result<()> {
    let storage = json!({"volumeClaimTemplate": {"spec": {
        "resources": {"requests": {"storage": "1Gi"}}
    }}});
    let spec = json!({
        "size": 3, "pod": {"antiAffinity": true}, "storage": storage, "recovery": {"replaceAfter": NEVER},
    });
    let durable = sandbox.cluster("durable", spec).await?;
    // An earlier writer's keys would hide lost writes.
    let before = tokio::try_join!(Box::pin(emptied(plain)), durable.ready(3))?;
    let writers = [plain.writer(), durable.writer()];
    for writer in &writers {
        writer.wait_for_puts(1).await?;
    }
    sandbox.kube.kill_node(n3()).await?;
    sandbox.kube.start_node(n3()).await?;
    wait_for_node(&sandbox.client, n3()).await?;
    sandbox.say("the node is back");
    for (cluster, before) in [(plain, &before.0), (&durable, &before.1)] {
        let after = cluster.ready(3).await?;
        let same = after.list.members == before.list.members;
        ensure!(same, "{}: {:?}", cluster.name, after.list.members);
        ensure!(uids(&after.pods) == uids(&before.pods), "{} has other pods", cluster.name);
    }
    for writer in writers {
        writer.finish().await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_that_find_their_data_gone_stay_down_and_are_replaced() -> Result<()> {
    Sandbox::run_unaided("wiped", async |sandbox| {
        restore_nodes(sandbox).await?;
        let (later, first) = tokio::try_join!(
            one_on_each_node(sandbox, "later"),
            first_member_on_n3(sandbox, "first"),
        )?;
        let (before, first_before) = tokio::try_join!(later.ready(3), first.ready(3))?;
        let (wiped, wiped_first) = (on_n3(&before)?, on_n3(&first_before)?);
        ensure!(
            first_before.names().first() == Some(&wiped_first),
            "the first member is not on n3"
        );
        let writers = [later.writer(), first.writer()];

        wipe(sandbox, &later, &wiped).await?;
        wipe(sandbox, &first, &wiped_first).await?;
        let started = sandbox.kube.start_node(n3()).await;
        started.context("starting the node again")?;
        sandbox.say("the node is back, empty");

        for (cluster, before, wiped) in
            [(&later, &before, &wiped), (&first, &first_before, &wiped_first)]
        {
            is_removed(cluster, wiped).await?;
            let after = cluster.ready(3).await?;
            ensure!(!after.names().contains(wiped), "{wiped} runs without its data");
            let kept = before.list.cluster_id == after.list.cluster_id;
            ensure!(kept, "{} is another etcd cluster", cluster.name);
            sandbox.say(&format!("{wiped} is replaced"));
        }
        for writer in writers {
            writer.finish().await?;
        }
        wait_for_node(&sandbox.client, n3()).await
    })
    .await
}

/// With `antiAffinity` no node is free for a fourth member. Without it the scheduler may put a new member beside any
/// other, but the members must not end up on fewer nodes than before.
#[tokio::test]
#[ignore = "runs with --all"]
async fn members_get_new_pods_on_no_fewer_nodes_although_no_node_is_free() -> Result<()> {
    Sandbox::run_unaided("apart", async |sandbox| {
        restore_nodes(sandbox).await?;
        let (always, preferably) = tokio::try_join!(
            one_on_each_node(sandbox, "always"),
            sandbox.cluster("preferably", json!({"size": 3})),
        )?;
        let before = tokio::try_join!(always.ready(3), preferably.ready(3))?;
        let writers = [StrictWriter::start(&always), StrictWriter::start(&preferably)];
        let after = tokio::try_join!(with_other_cpu(&always, 3), with_other_cpu(&preferably, 3))?;
        for writer in writers {
            writer.finish().await?;
        }
        let nodes = |ready: &ReadyCluster| -> Result<BTreeSet<String>> {
            ready.pods.iter().map(|pod| Ok(node_of(pod)?.to_string())).collect()
        };
        for (before, after) in [(&before.0, &after.0), (&before.1, &after.1)] {
            let (before, after) = (nodes(before)?, nodes(after)?);
            ensure!(after.len() >= before.len(), "they were on {before:?} and are on {after:?}");
        }
        Ok(())
    })
    .await
}

/// After a power failure, nodes return one by one. Here a member that is cut off stands for the second node.
#[tokio::test]
#[ignore = "runs with --all"]
async fn the_last_node_gets_replace_after_from_the_return_of_the_quorum() -> Result<()> {
    const REPLACE_AFTER: Duration = Duration::from_secs(45);
    with_faults("last-node", async |sandbox| {
        let cluster = one_on_each_node(sandbox, "kv").await?;
        let before = cluster.ready(3).await?;
        let last = on_n3(&before)?;
        let second = before.pods.iter().find(|pod| pod.name_any() != last).context("no pod")?;
        cut_off_from_peers(sandbox, second, true).await?;
        sandbox.kube.kill_node(n3()).await?;
        wait_until_unreachable(&sandbox.client, n3()).await?;
        cluster.phase(Phase::NoQuorum).await?;
        replace_after(&cluster, &format!("{}s", REPLACE_AFTER.as_secs())).await?;
        holds_for("there is no quorum", REPLACE_AFTER, async || {
            let phase = cluster.status().await?.phase;
            ensure!(phase == Some(Phase::NoQuorum), "the phase is {phase:?}");
            Ok(())
        })
        .await?;

        let downtimes = cluster.status().await?.records().downtimes;
        let counted = downtimes.iter().find(|it| it.member == last).map_or(0, |it| it.seconds);
        let counted = Duration::from_secs(u64::try_from(counted)? + 1);
        let returned = Instant::now();
        cut_off_from_peers(sandbox, second, false).await?;
        // No node is free for it, so the member stays.
        until("a successor's pod", TIMEOUT, async || {
            let count = cluster.pods().await?.len();
            Ok(Poll::ready_if(count == 4, || format!("{count} pods")))
        })
        .await?;

        // The member may have been down for a moment before the quorum was lost.
        let took = returned.elapsed() + counted;
        ensure!(took >= REPLACE_AFTER, "{last} was due {took:?} after the quorum's return");
        replace_after(&cluster, NEVER).await?;
        restore_nodes(sandbox).await?;
        let kept = before.names().intersection(&cluster.ready(3).await?.names()).count();
        ensure!(kept == 3, "only {kept} members are left");
        Ok(())
    })
    .await
}

/// Stops the node, if it runs, and empties the pod's emptyDir volumes.
async fn wipe(sandbox: &Sandbox, cluster: &TestCluster, pod: &str) -> Result<()> {
    let uid = cluster.pod(pod).await?.uid().context("the pod has no UID")?;
    sandbox.kube.kill_node(n3()).await?;
    let emptied = sandbox.kube.wipe_empty_dirs(n3(), &uid)?;
    ensure!(emptied > 0, "{pod} had no folder to empty");
    Ok(())
}

async fn one_on_each_node(sandbox: &Sandbox, name: &str) -> Result<TestCluster> {
    let spec =
        json!({"size": 3, "pod": {"antiAffinity": true}, "recovery": {"replaceAfter": NEVER}});
    sandbox.cluster(name, spec).await
}

/// Creates a cluster whose first member is on n3 and whose others are not.
async fn first_member_on_n3(sandbox: &Sandbox, name: &str) -> Result<TestCluster> {
    let there: Value = json!({"nodeSelector": {"kubernetes.io/hostname": "n3"}});
    let recovery = json!({"replaceAfter": NEVER});
    let spec = json!({"size": 1, "pod": there, "recovery": recovery});
    let cluster = sandbox.cluster(name, spec).await?;
    cluster.ready(1).await?;
    let elsewhere = json!({"nodeSelector": null, "affinity": away_from("n3")});
    cluster.grow_elsewhere(3, elsewhere).await?;
    Ok(cluster)
}

fn on_n3(ready: &ReadyCluster) -> Result<String> {
    let there = ready.pods.iter().find(|pod| node_of(pod).is_ok_and(|node| node == n3()));
    Ok(there.context("no member is on n3")?.name_any())
}

pub(crate) fn n3() -> Node {
    Node::first(3).last().unwrap_or(Node::FIRST)
}

/// Repairs node n3 afterwards, also after a failure.
async fn with_faults(name: &str, scenario: impl AsyncFnOnce(&Sandbox) -> Result<()>) -> Result<()> {
    Sandbox::run(name, async |sandbox| {
        restore_nodes(sandbox).await?;
        let outcome = Box::pin(scenario(sandbox)).await;
        outcome.and(restore_nodes(sandbox).await)
    })
    .await
}

/// A run that was killed may have left node n3 off or disconnected, or a node cordoned or tainted.
pub(crate) async fn restore_nodes(sandbox: &Sandbox) -> Result<()> {
    sandbox.kubectl(&["patch", "node", "n3", "-p", r#"{"spec":{"taints":null}}"#], "").await?;
    sandbox.kube.kubectl().run(&["uncordon", "n1", "n2", "n3"]).await?;
    sandbox.kube.start_node(n3()).await?;
    sandbox.kube.mend(n3()).await?;
    wait_for_node(&sandbox.client, n3()).await
}

/// Waits until all nodes are Ready.
pub(crate) async fn wait_for_all_nodes(sandbox: &Sandbox) -> Result<()> {
    for node in Node::first(3) {
        wait_for_node(&sandbox.client, node).await?;
    }
    Ok(())
}
