//! A majority is lost with its data, and there is no backup. The operator keeps everything and reports the
//! loss.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::labels;
use api::resources::status::Phase;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, holds_for, request, until};

pub(crate) async fn without_quorum_nothing_is_deleted_and_nothing_starts_empty(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let ready = cluster.ready(3).await?;
    let survivor = ready.follower()?;
    let mut lost = ready.pods.iter().filter(|pod| pod.uid() != survivor.uid());
    let (one, other) = (lost.next().context("one pod")?, lost.next().context("one pod")?);
    let earlier = refused_probes(sandbox).await?;

    tokio::try_join!(cluster.kill(one), cluster.kill(other))?;

    let status = cluster.phase(Phase::QuorumLost).await?;
    let message = status.message.unwrap_or_default();
    for words in [&one.name_any(), &other.name_any(), "snapshot save"] {
        ensure!(message.contains(words), "the message does not say {words:?}: {message}");
    }
    probes_are_answered_and_deleted(sandbox, earlier).await?;
    holds_for("the survivor alone", Duration::from_secs(15), async || {
        let pods = cluster.pods().await?;
        let uids: Vec<_> = pods.iter().map(ResourceExt::uid).collect();
        ensure!(uids == [survivor.uid()], "there are {} pods", pods.len());
        Ok(())
    })
    .await?;
    let kept = cluster.connect(survivor).await?.member_list_serializable().await?;
    ensure!(kept.members == ready.list.members, "the survivor's members changed");
    Ok(())
}

/// The number of node probes that kubelets have refused. That is how they report without waiting for their next heartbeat.
async fn refused_probes(sandbox: &Sandbox) -> Result<usize> {
    let refusals = ListParams::default().fields("reason=NodeAffinity");
    Ok(request(sandbox.api::<Event>().list(&refusals)).await?.items.len())
}

/// Waits until more than the `earlier` probes are refused, and none is left.
async fn probes_are_answered_and_deleted(sandbox: &Sandbox, earlier: usize) -> Result<()> {
    let pods: Api<Pod> = sandbox.api();
    let probes = format!("{}={}", labels::COMPONENT, labels::COMPONENT_NODE_PROBE);
    let probes = ListParams::default().labels(&probes);
    until("node probes that were refused and deleted", TIMEOUT, async || {
        let refused = refused_probes(sandbox).await?.saturating_sub(earlier);
        let left = request(pods.list(&probes)).await?.items.len();
        Ok(Poll::ready_if(refused > 0 && left == 0, || format!("{refused} refused, {left} left")))
    })
    .await
}
