//! In the middle of a change, the spec is reverted or all members are lost.

use anyhow::Result;
use api::names::condition::STALLED;
use api::resources::status::TlsMode::{Both, Plain, Secure};
use api::resources::status::{ClusterStatus, Phase};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::localkube::layout::STORAGE_CLASS;
use tests::scenario::storage_class::{second_class, storage_of};
use tests::scenario::{
    MEMBERS, Poll, Sandbox, StrictWriter, TIMEOUT, TestCluster, is_ready, uids, until,
};

use super::auto_tls;
use super::checks::{claims, serves_only_tls, settled};
use crate::data::{backup_now, filled, keys, same_keys};

#[tokio::test]
#[ignore = "runs with --all"]
async fn each_change_is_reverted_in_the_middle_and_no_write_fails() -> Result<()> {
    Sandbox::run_unaided("change-revert", async |sandbox| {
        let other = second_class(&sandbox.client).await?;
        let spec = json!({"size": 3, "storage": storage_of(STORAGE_CLASS)});
        let cluster = sandbox.cluster("kv", spec).await?.following_its_secret();
        settled(sandbox, &cluster, Plain, Some(STORAGE_CLASS)).await?;
        let writer = StrictWriter::start(&cluster);

        Box::pin(begin(&cluster, json!({"storage": storage_of(other)}))).await?;
        cluster.change(json!({"storage": storage_of(STORAGE_CLASS)})).await?;
        settled(sandbox, &cluster, Plain, Some(STORAGE_CLASS)).await?;

        Box::pin(begin(&cluster, json!({"TLS": auto_tls("Allow")}))).await?;
        cluster.change(json!({"TLS": {"enabled": false, "auto": null, "static": null, "plainClients": null}})).await?;
        settled(sandbox, &cluster, Plain, Some(STORAGE_CLASS)).await?;

        cluster.change(json!({"TLS": auto_tls("Allow")})).await?;
        settled(sandbox, &cluster, Both, Some(STORAGE_CLASS)).await?;
        Box::pin(begin(&cluster, json!({"TLS": auto_tls("Refuse")}))).await?;
        // The cluster was never closed, so this needs no approval.
        cluster.change(json!({"TLS": auto_tls("Allow")})).await?;
        settled(sandbox, &cluster, Both, Some(STORAGE_CLASS)).await?;
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn all_members_are_lost_in_the_middle_of_each_change_and_every_key_returns() -> Result<()> {
    Sandbox::run("change-lost", async |sandbox| {
        let cluster = Box::pin(filled(sandbox, 3)).await?.following_its_secret();
        settled(sandbox, &cluster, Plain, None).await?;
        let before = keys(&cluster).await?;
        for (backup, change, mode) in [
            ("before-volumes", json!({"storage": storage_of(STORAGE_CLASS)}), Plain),
            ("before-allow", json!({"TLS": auto_tls("Allow")}), Both),
            ("before-refuse", json!({"TLS": auto_tls("Refuse")}), Secure),
        ] {
            backup_now(sandbox, backup).await?;
            let recoveries = cluster.status().await?.recoveries;
            sandbox.never_stalled(begin(&cluster, change)).await?;
            // A PVC that is deleted under its pod does stall the cluster.
            Box::pin(lose_pods_and_volumes(sandbox, &cluster)).await?;
            let recovery = async {
                cluster.change(json!({"paused": false})).await?;
                cluster
                    .until("a recovery", TIMEOUT, |status| status.recoveries > recoveries)
                    .await?;
                settled(sandbox, &cluster, mode, Some(STORAGE_CLASS)).await
            };
            sandbox.never_stalled(recovery).await?;
            same_keys(&cluster, &before).await?;
        }
        serves_only_tls(&cluster).await
    })
    .await
}

/// Changes the spec, and waits until old and new pods serve side by side.
async fn begin(cluster: &TestCluster, change: Value) -> Result<()> {
    let before = uids(&cluster.pods().await?);
    cluster.change(change).await?;
    until("old and new pods side by side", TIMEOUT, async || {
        let mut pods = cluster.pods().await?;
        pods.retain(is_ready);
        let old = pods.iter().filter(|pod| before.contains(&pod.uid())).count();
        Ok(Poll::ready_if(0 < old && old < pods.len(), || {
            format!("{old} of {} are old", pods.len())
        }))
    })
    .await
}

/// Leaves the cluster paused, so that no new member escapes.
async fn lose_pods_and_volumes(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    cluster.change(json!({"paused": true})).await?;
    cluster.phase(Phase::Paused).await?;
    for claim in claims(sandbox, cluster).await? {
        let name = claim.name_any();
        sandbox
            .kubectl(&["delete", "pvc", &name, "--wait=false", "--ignore-not-found"], "")
            .await?;
    }
    let delete =
        ["delete", "pod", "-l", MEMBERS, "--grace-period=0", "--force", "--ignore-not-found"];
    sandbox.kubectl(&delete, "").await?;
    sandbox.say("all members are lost");
    let is_calm = |status: &ClusterStatus| status.conditions.iter().all(|it| it.type_ != STALLED);
    cluster
        .until("the operator has seen the loss", TIMEOUT, |it| {
            it.ready.as_deref().is_some_and(|ready| ready.starts_with("0/")) && is_calm(it)
        })
        .await
        .map(drop)
}
