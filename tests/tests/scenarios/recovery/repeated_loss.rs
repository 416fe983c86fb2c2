//! Members are lost again during a recovery.

use anyhow::{Context, Result, ensure};
use api::resources::status::ClusterStatus;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, member_numbers, until};

use crate::data::{filled_in, in_a_bucket, keys, kill_all, on_a_volume, same_keys};

/// Three of five members are lost; then the first member of the recovery before it serves; then all members
/// while others join.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_minority_of_five_is_saved_and_losses_during_the_recovery_change_nothing() -> Result<()> {
    on_a_volume("again", again).await
}

/// The same with a bucket.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_minority_of_five_is_saved_into_the_bucket_and_later_losses_change_nothing() -> Result<()>
{
    in_a_bucket("again-s3", again).await
}

async fn again(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let cluster = filled_in(sandbox, "kv", 5, store).await?;
    let before = keys(&cluster).await?;
    let ready = cluster.ready(5).await?;
    let stay = [ready.leader()?.name_any(), ready.follower()?.name_any()];
    let lost = ready.pods.iter().filter(|pod| !stay.contains(&pod.name_any())).cloned();
    kill_all(&cluster, &lost.collect::<Vec<_>>()).await?;
    sandbox.say(&format!("only {stay:?} are left"));
    let first = first_of_the_recovery(&cluster).await?;
    // The size changes during the recovery, so fewer members have to join.
    cluster.change(json!({"size": 3})).await?;
    cluster.kill(&first).await?;
    sandbox.say(&format!("{} is gone before it served", first.name_any()));

    let over = |status: &ClusterStatus, number: i32| {
        status.recoveries == number && status.restore.is_none() && status.last_restore.is_some()
    };
    let once = cluster.until("restored", TIMEOUT, |status| over(status, 1)).await?;
    let pods = until("others join", TIMEOUT, async || {
        let pods = cluster.pods().await?;
        let names: Vec<String> = pods.iter().map(ResourceExt::name_any).collect();
        if names.contains(&first.name_any()) {
            return Ok(Poll::Failed(format!("the killed member is back: {names:?}")));
        }
        Ok(if pods.len() > 1 { Poll::Ready(pods) } else { Poll::Pending(format!("{names:?}")) })
    })
    .await?;
    kill_all(&cluster, &pods).await?;
    sandbox.say("all are gone while others join");
    cluster.until("restored again", TIMEOUT, |status| over(status, 2)).await?;
    let status = cluster.ready(3).await?.status;
    same_keys(&cluster, &before).await?;
    let first = once.last_restore.context("no restore")?;
    let second = status.last_restore.context("no second restore")?;
    sandbox.say(second.message.as_deref().unwrap_or_default());
    ensure!(second.revision > first.revision, "revisions were used twice: {first:?}, {second:?}");
    Ok(())
}

/// Waits for the pod that is restored from the backup, and returns it.
async fn first_of_the_recovery(cluster: &TestCluster) -> Result<Pod> {
    until("a first member from the backup", TIMEOUT, async || {
        let restore = cluster.status().await?.restore.context("nothing is restored")?;
        let numbers = |pod: &Pod| member_numbers([&pod.name_any()]).into_iter().next();
        let is_new = |pod: &Pod| {
            numbers(pod).is_some_and(|number| i64::from(number) >= i64::from(restore.first_member))
        };
        let new = cluster.pods().await?.into_iter().find(is_new);
        Ok(new.map_or_else(|| Poll::Pending("none".into()), Poll::Ready))
    })
    .await
}
