//! Members in etcd's list without a pod of the operator: leftovers of a killed operator, and members that a
//! user has added.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use serde_json::json;
use tests::scenario::{OwnOperator, Poll, Sandbox, TIMEOUT, TestCluster, holds_for, uids, until};

use crate::name_clash::member_name;

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_listed_member_that_never_started_is_removed() -> Result<()> {
    Sandbox::run_unaided("leftover", async |sandbox| {
        let cluster = sandbox.cluster("leftover", json!({"size": 3})).await?;
        let before = cluster.ready(3).await?;
        // An operator leaves such a member if it dies after `MemberAdd` and the pod is deleted then.
        let url = &before.list.members[0].peer_urls[0];
        let name = &before.list.members[0].name;
        let url = url.replace(name, &member_name(&cluster.name, 7));
        let leftover = add_learner(&cluster, &url).await?;

        let after = cluster.ready(3).await?;
        ensure!(after.list.members == before.list.members, "other members have changed");
        ensure!(
            !after.list.members.iter().any(|member| member.id == leftover.id),
            "the member was not removed"
        );

        // The number of the removed member is not used again, and the cluster can grow.
        cluster.change(json!({"size": 4})).await?;
        cluster.ready(4).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_member_that_was_added_just_before_the_operator_died_joins() -> Result<()> {
    Sandbox::run_unaided("unfinished", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        let made = operator.without_after(
            async || {
                // etcd 3.5 allows one learner at a time, so the third pod waits until the second member is
                // promoted.
                let spec = json!({"size": 3, "version": "3.5.35"});
                let cluster = sandbox.cluster("half", spec).await?;
                until("a pod that waits to join", TIMEOUT, async || {
                    let pods = cluster.pods().await?.len();
                    Ok(Poll::ready_if(pods == 3, || format!("{pods} pods")))
                })
                .await?;
                Ok(cluster)
            },
            async |cluster| {
                sandbox.say("the operator is gone");
                let added = learner(&cluster).await?;
                Ok((cluster, added))
            },
        );
        let (cluster, added) = made.await?;
        let after = cluster.ready(3).await?;
        ensure!(
            after.list.members.iter().any(|one| one.id == added.id),
            "the member was added again"
        );
        Ok(())
    })
    .await
}

pub(crate) async fn an_unmanaged_member_is_reported_and_left_alone(
    cluster: &TestCluster,
) -> Result<()> {
    let before = cluster.ready(3).await?;
    // Nothing listens on this port of a member's pod.
    let unmanaged = add_learner(cluster, "http://127.0.0.1:2390").await?;

    let words = format!(" -- member remove {}`", unmanaged.id);
    cluster
        .until("the way to remove it", TIMEOUT, |status| {
            status.message.as_ref().is_some_and(|message| message.contains(&words))
        })
        .await?;
    let pods = uids(&before.pods);
    holds_for("the unmanaged member and the members", Duration::from_secs(5), async || {
        let list = cluster.members().await?;
        ensure!(list.members.len() == 4, "etcd lists {:?}", list.members);
        ensure!(uids(&cluster.pods().await?) == pods, "the pods changed");
        Ok(())
    })
    .await?;

    // etcd leaves a learner stuck if no log entry follows the snapshot that it gets.
    let idle_at = cluster.client().await?.status().await?.raft_index;
    until("a log entry for the learner", TIMEOUT, async || {
        let index = cluster.client().await?.status().await?.raft_index;
        Ok(Poll::ready_if(index > idle_at, || format!("the log still ends at {index}")))
    })
    .await?;

    until("the unmanaged member's removal", TIMEOUT, async || {
        Ok(Poll::Ready(cluster.client().await?.remove(unmanaged.id).await?))
    })
    .await?;
    cluster.ready(3).await.map(drop)
}

/// Returns a learner such as an operator leaves if it dies right after `MemberAdd`. If the operator has added none,
/// this adds one for the first waiting pod.
async fn learner(cluster: &TestCluster) -> Result<etcd::Member> {
    let members = cluster.members().await?.members;
    if let Some(learner) = members.iter().find(|member| member.is_learner) {
        return Ok(learner.clone());
    }
    let urls: Vec<&String> = members.iter().flat_map(|member| &member.peer_urls).collect();
    let is_listed = |name: &String| urls.iter().any(|url| url.contains(name));
    let pods = cluster.pods().await?;
    let waiting = pods.iter().map(ResourceExt::name_any).find(|name| !is_listed(name));
    let waiting = waiting.context("no pod waits to join: the operator was too quick")?;
    let first = members.first().context("etcd lists no member")?;
    let url = urls.first().context("a member has no peer URL")?;
    let url = url.replace(&first.name, &waiting);
    add_learner(cluster, &url).await
}

/// etcd accepts a new member only once all voters have been connected for five seconds.
async fn add_learner(cluster: &TestCluster, peer_url: &str) -> Result<etcd::Member> {
    until("a learner added by hand", TIMEOUT, async || {
        Ok(Poll::Ready(cluster.client().await?.add_learner(peer_url).await?))
    })
    .await
}
