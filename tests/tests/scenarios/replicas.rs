//! The operator has two replicas: one leads, and the other takes over.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;
use tests::command::command;
use tests::localkube::ProcessFault;
use tests::scenario::{
    OwnOperator, Poll, Sandbox, TIMEOUT, TestCluster, holds_for, operator, restarts, until, within,
};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::ChildStdout;

#[tokio::test]
#[ignore = "runs with --all"]
async fn when_the_replica_that_works_hangs_the_other_takes_over() -> Result<()> {
    Sandbox::run("hung", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        operator.scale(2).await?;
        let cluster = sandbox.cluster("hung", json!({"size": 3})).await?;
        let ready = cluster.ready(3).await?;
        let leader = operator.leader().await?;
        operator.fault(&leader, ProcessFault::Stop).await?;
        sandbox.say("the leader hangs");
        let taken = takes_over(sandbox, &operator, &cluster, &ready.pods[2], &leader).await;
        // The liveness probe may have restarted the container, and then there is no process to continue.
        drop(operator.fault(&leader, ProcessFault::Continue).await);
        taken?;
        steps_down(&operator, &leader).await?;
        cluster.ready(3).await.map(drop)
    })
    .await
}

async fn takes_over(
    sandbox: &Sandbox,
    operator: &OwnOperator<'_>,
    cluster: &TestCluster,
    victim: &Pod,
    old: &Pod,
) -> Result<()> {
    cluster.kill(victim).await?;
    until("another holder of the Lease", TIMEOUT, async || {
        let holder = operator.lease_holder().await?;
        let is_other = !holder.is_empty() && holder != old.name_any();
        Ok(Poll::ready_if(is_other, || format!("{holder:?}")))
    })
    .await?;
    sandbox.say("the other replica leads");
    let healed = cluster.ready(3).await?;
    ensure!(!healed.names().contains(&victim.name_any()), "the member was not replaced");
    Ok(())
}

/// Waits until the old leader has ended, which it does as soon as it reads that another replica holds the
/// Lease. Its container starts again as a candidate.
async fn steps_down(operator: &OwnOperator<'_>, old: &Pod) -> Result<()> {
    until("the old leader restarts", TIMEOUT, async || {
        let pods = operator.pods().await?;
        let now = pods.iter().find(|pod| pod.uid() == old.uid());
        let Some(now) = now else { return Ok(Poll::Ready(())) };
        Ok(Poll::ready_if(restarts(now) > restarts(old), || "it has not restarted".into()))
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_deleted_lease_is_recreated_and_its_old_holder_steps_down() -> Result<()> {
    Sandbox::run("deleted", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        operator.scale(2).await?;
        let cluster = sandbox.cluster("deleted", json!({"size": 1})).await?;
        cluster.ready(1).await?;
        let old = operator.leader().await?;
        let before = operator.lease_uid().await?;
        operator.kubectl(&["delete", "lease", operator::NAME]).await?;
        // Once another replica holds the new Lease, the old holder must not release that Lease when it ends.
        let next = until("a holder of a new Lease", TIMEOUT, async || {
            let is_new = operator.lease_uid().await? != before;
            let holder = operator.lease_holder().await?;
            let is_held = is_new && !holder.is_empty();
            Ok(if is_held { Poll::Ready(holder) } else { Poll::Pending(holder) })
        })
        .await?;
        ensure!(next != old.name_any(), "the old holder did not step down");
        holds_for("the new holder's term", Duration::from_secs(20), async || {
            let holder = operator.lease_holder().await?;
            ensure!(holder == next, "the holder is {holder:?} and not {next}");
            Ok(())
        })
        .await?;
        steps_down(&operator, &old).await?;
        cluster.change(json!({"size": 2})).await?;
        cluster.ready(2).await.map(drop)
    })
    .await
}

/// SIGTERM ends the leader, which releases the Lease to another replica.
pub(crate) async fn sigterm_releases_the_lease(operator: &OwnOperator<'_>) -> Result<()> {
    operator.scale(2).await?;
    let leader = operator.leader().await?.name_any();
    let mut kubectl = command("kubectl");
    kubectl.args(["-n", operator.namespace(), "logs", "-f", "--tail=1", &leader]);
    let mut kubectl = kubectl.stdout(std::process::Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(kubectl.stdout.take().context("kubectl has no output")?).lines();
    // From the first line on, no line of the log is missed.
    within("the operator's first line", Duration::from_mins(1), lines.next_line()).await??;
    operator.kubectl(&["delete", "pod", &leader, "--wait=false"]).await?;
    let log = within("the end of the log", Duration::from_mins(1), rest_of(lines)).await??;
    ensure!(log.contains("\"stopping\""), "the log has no line `stopping`: {log}");
    ensure!(log.contains("released the lease"), "the log is {log}");
    let after = operator.leader().await?.name_any();
    ensure!(after != leader, "the deleted replica leads");
    Ok(())
}

async fn rest_of(mut lines: Lines<BufReader<ChildStdout>>) -> Result<String> {
    let mut log = String::new();
    while let Some(line) = lines.next_line().await? {
        log = format!("{log}\n{line}");
    }
    Ok(log)
}
