//! Members fail. The cluster serves clients and the operator heals it.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use api::names::condition::{FREQUENT_REPLACEMENTS, STALLED};
use api::resources::status::{Health, Phase};
use kube::ResourceExt;
use serde_json::json;
use tests::localkube::ProcessFault;
use tests::scenario::{
    Poll, ReadyCluster, Sandbox, TIMEOUT, TestCluster, holds_for, restarts, uids, until,
};

use crate::lifecycle::shared::{created, emptied};
use crate::stuck::condition;
use crate::{lifecycle, maintenance, quorum};

#[tokio::test]
async fn a_cluster_is_healed_until_it_loses_its_quorum() -> Result<()> {
    Sandbox::run("heal", async |sandbox| {
        let cluster = sandbox.feature("creation", created(sandbox, json!({}))).await?;
        let step = a_member_whose_pod_is_gone_is_replaced_under_a_new_number(&cluster);
        sandbox.feature("replacement of a lost member", sandbox.never_stalled(step)).await?;
        let step = lifecycle::a_paused_cluster_is_left_alone_and_then_healed(&cluster);
        sandbox.feature("pause", sandbox.never_stalled(step)).await?;
        let step = maintenance::a_member_with_a_corrupt_alarm_is_replaced(sandbox, &cluster);
        sandbox.feature("corrupt members", step).await?;
        let step = the_third_replacement_in_a_day_needs_attention(sandbox, &cluster);
        sandbox.feature("frequent replacements", step).await?;
        let step =
            quorum::without_quorum_nothing_is_deleted_and_nothing_starts_empty(sandbox, &cluster);
        sandbox.feature("no empty start without quorum", step).await
    })
    .await
}

async fn a_member_whose_pod_is_gone_is_replaced_under_a_new_number(
    cluster: &TestCluster,
) -> Result<()> {
    let before = emptied(cluster).await?;
    let writer = cluster.writer();
    let leader = before.leader()?;

    cluster.kill(leader).await?;

    let after = cluster.ready(3).await?;
    let lost = leader.name_any();
    ensure!(!after.names().contains(&lost), "{lost} came back without its data");
    let kept = before.names().intersection(&after.names()).count();
    ensure!(kept == 2, "{kept} of the two others are left");
    let same = before.list.cluster_id == after.list.cluster_id;
    ensure!(same, "it is another etcd cluster");
    writer.finish().await.map(drop)
}

/// The three steps before this one have each replaced a member.
async fn the_third_replacement_in_a_day_needs_attention(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let status = cluster.ready(3).await?.status;
    let reported = condition(&status, FREQUENT_REPLACEMENTS);
    ensure!(reported.is_some(), "nothing reports {:?}", status.records().replacements);
    ensure!(condition(&status, STALLED).is_none(), "it is Stalled");
    let screen = sandbox.plugin(&["status", &cluster.name]).await?;
    ensure!(screen.contains("\n- MembersKeepFailing: "), "{screen}");
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_member_whose_process_hangs_is_named_restarted_and_kept() -> Result<()> {
    Sandbox::run_unaided("hang", async |sandbox| {
        let cluster = sandbox.cluster("hang", json!({"size": 3})).await?;
        let before = cluster.ready(3).await?;
        let hung = before.follower()?;
        let name = hung.name_any();

        cluster.fault(&sandbox.kube, hung, ProcessFault::Stop).await?;

        let status = cluster
            .until("the status names the hung member", TIMEOUT, |status| {
                let unready = status.members.as_ref().is_some_and(|m| m.unready == [name.clone()]);
                unready && status.phase == Some(Phase::Healing)
            })
            .await?;
        let row = status.member_statuses.iter().find(|row| row.name == name);
        let row = row.context("the hung member has no row")?;
        ensure!(row.health == Health::Unhealthy && row.message.is_some(), "{row:?}");
        sandbox.say("the status names the hung member");
        // The liveness probe fails for three minutes, and a stopped process uses its whole grace period.
        restarted(&cluster, &name, Duration::from_mins(5)).await?;
        let after = cluster.ready(3).await?;
        ensure!(after.list.members == before.list.members, "the membership changed");
        Ok(())
    })
    .await
}

async fn restarted(cluster: &TestCluster, pod: &str, limit: Duration) -> Result<()> {
    until(&format!("a restart of {pod}"), limit, async || {
        let restarts = restarts(&cluster.pod(pod).await?);
        Ok(Poll::ready_if(restarts > 0, || format!("{restarts} restarts")))
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_member_whose_process_dies_goes_on_with_its_data() -> Result<()> {
    Sandbox::run_unaided("crash", async |sandbox| {
        let cluster = sandbox.cluster("crash", json!({"size": 3})).await?;
        let before = cluster.ready(3).await?;
        let writer = cluster.writer();

        for pod in [before.leader()?, before.follower()?] {
            cluster.fault(&sandbox.kube, pod, ProcessFault::Kill).await?;
            restarted(&cluster, &pod.name_any(), TIMEOUT).await?;
            writer.wait_for_puts(10).await?;
        }

        let after = cluster.ready(3).await?;
        ensure!(after.list.members == before.list.members, "the membership changed");
        writer.finish().await.map(drop)
    })
    .await
}

/// Reading the state of a hung member takes the whole time limit of a call. If the operator read one cluster after the
/// other, each step of a new cluster would wait for all of them.
#[tokio::test]
#[ignore = "runs with --all"]
async fn clusters_whose_members_hang_do_not_delay_another() -> Result<()> {
    Sandbox::run("hole", async |sandbox| {
        let mut holes = Vec::new();
        for number in 0..HOLES {
            holes.push(sandbox.cluster(&format!("hole-{number}"), json!({"size": 1})).await?);
        }
        let before = all_ready(&holes).await?;
        for (hole, ready) in holes.iter().zip(&before) {
            hole.fault(&sandbox.kube, ready.leader()?, ProcessFault::Stop).await?;
        }
        for hole in &holes {
            hole.phase(Phase::NoQuorum).await?;
        }
        sandbox.say("no member answers");

        let other = sandbox.cluster("other", json!({"size": 3})).await?;
        other.ready(3).await?;

        sandbox.say("the other cluster is there");
        for (hole, ready) in holes.iter().zip(&before) {
            // The liveness probe may have restarted the process, and then there is none to continue.
            drop(hole.fault(&sandbox.kube, ready.leader()?, ProcessFault::Continue).await);
        }
        let after = all_ready(&holes).await?;
        for (before, after) in before.iter().zip(&after) {
            ensure!(after.list.members == before.list.members, "the membership changed");
        }
        Ok(())
    })
    .await
}

/// A user takes two of three members out of the Services, or a policy rewrites labels.
#[tokio::test]
#[ignore = "runs with --all"]
async fn members_whose_labels_are_taken_off_are_named_and_never_counted_as_lost() -> Result<()> {
    Sandbox::run("relabel", async |sandbox| {
        let cluster = sandbox.cluster("plain", json!({"size": 3})).await?;
        let before = cluster.ready(3).await?;
        let taken = [before.leader()?.name_any(), before.follower()?.name_any()];
        for (pod, label) in taken.iter().zip(["etcd_cluster-", "app-"]) {
            sandbox.kubectl(&["label", "pod", pod, label], "").await?;
        }

        let words = "labels app, etcd_cluster";
        cluster
            .until("the message names both", TIMEOUT, |status| {
                let message = status.message.clone().unwrap_or_default();
                message.contains(words) && taken.iter().all(|name| message.contains(name))
            })
            .await?;
        holds_for("the members and pods as they were", Duration::from_secs(15), async || {
            let members = Box::pin(cluster.members()).await?.members;
            ensure!(members == before.list.members, "the membership changed: {members:?}");
            ensure!(uids(&cluster.pods().await?) == uids(&before.pods), "the pods changed");
            Ok(())
        })
        .await?;

        for (pod, label) in taken.iter().zip(["etcd_cluster=plain", "app=etcd"]) {
            sandbox.kubectl(&["label", "pod", pod, label], "").await?;
        }
        let after = cluster.ready(3).await?;
        ensure!(after.list.members == before.list.members, "the membership changed");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_crash_looping_member_is_replaced_after_replace_after_and_not_before() -> Result<()> {
    Sandbox::run_unaided("loops", async |sandbox| {
        let spec = json!({"size": 3, "recovery": {"replaceAfter": "30s"}});
        let cluster = sandbox.cluster("loops", spec).await?;
        let before = cluster.ready(3).await?;
        let writer = cluster.writer();
        let victim = before.follower()?.name_any();

        let began = Instant::now();
        until("the member is replaced", Duration::from_mins(5), async || {
            let Ok(pod) = cluster.pod(&victim).await else { return Ok(Poll::Ready(())) };
            // While the kubelet waits before a restart, there is no process to kill.
            drop(cluster.fault(&sandbox.kube, &pod, ProcessFault::Kill).await);
            Ok(Poll::Pending("it is killed again and again".into()))
        })
        .await?;

        let took = began.elapsed();
        ensure!(took > Duration::from_secs(29), "it was replaced after {took:?}");
        let after = cluster.ready(3).await?;
        ensure!(!after.names().contains(&victim), "{victim} came back");
        let kept = before.names().intersection(&after.names()).count();
        ensure!(kept == 2, "{kept} of the two others are left");
        writer.finish().await.map(drop)
    })
    .await
}

/// The number of clusters that do not answer. If the operator read one cluster after the other, each step of another
/// cluster would wait for a quarter of a minute: an endpoint that does not answer takes two seconds.
const HOLES: usize = 8;

#[tokio::test]
#[ignore = "runs with --all"]
async fn clusters_whose_endpoints_are_black_holes_do_not_delay_another() -> Result<()> {
    Sandbox::run("black", async |sandbox| {
        let mut holes = Vec::new();
        for number in 0..HOLES {
            holes.push(sandbox.cluster(&format!("black-{number}"), json!({"size": 1})).await?);
        }
        let before = all_ready(&holes).await?;
        for (hole, ready) in holes.iter().zip(&before) {
            hole.black_hole(&sandbox.kube, ready.leader()?, true).await?;
        }
        for hole in &holes {
            hole.phase(Phase::NoQuorum).await?;
        }
        sandbox.say("no packet comes through");

        let other = sandbox.cluster("clear", json!({"size": 5})).await?;
        other.ready(5).await?;

        sandbox.say("the other cluster is there");
        for (hole, ready) in holes.iter().zip(&before) {
            let status = hole.status().await?;
            ensure!(status.phase == Some(Phase::NoQuorum), "the member answers again");
            hole.black_hole(&sandbox.kube, ready.leader()?, false).await?;
        }
        let lists =
            |all: &[ReadyCluster]| all.iter().map(|one| one.list.clone()).collect::<Vec<_>>();
        let after = all_ready(&holes).await?;
        ensure!(lists(&after) == lists(&before), "the membership changed");
        Ok(())
    })
    .await
}

async fn all_ready(clusters: &[TestCluster]) -> Result<Vec<ReadyCluster>> {
    let mut all = Vec::new();
    for cluster in clusters {
        all.push(cluster.ready(1).await?);
    }
    Ok(all)
}
