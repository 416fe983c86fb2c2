//! Rare losses: only a learner is left, or the cluster had no backup policy.

use anyhow::{Context, Result, ensure};
use api::resources::status::{ClusterStatus, Phase};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, until};

use super::recovered;
use crate::data::{
    backup_now, delete_and_wait, fill, filled_in, in_a_bucket, keys, kill_all, on_a_volume,
    same_keys,
};

/// The only voter is lost before a learner with all data is promoted. No backup has the last write.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_learner_that_is_all_that_is_left_is_saved_and_every_key_is_back() -> Result<()> {
    on_a_volume("learner", async |sandbox, store| {
        let cluster = filled_in(sandbox, "kv", 1, store).await?;
        backup_now(sandbox, "first").await?;
        cluster.client().await?.put(b"fill/after-the-backup", b"1").await?;
        let before = keys(&cluster).await?;
        let voter = cluster.ready(1).await?.leader()?.clone();
        let learner = held_learner(sandbox, &cluster, &voter.name_any()).await?;
        sandbox.say(&format!("{} has everything and no vote", learner.name_any()));
        cluster.kill(&voter).await?;
        cluster.change(json!({"paused": false})).await?;
        recovered(sandbox, &cluster, 2).await?;
        same_keys(&cluster, &before).await
    })
    .await
}

/// Creates a learner that has all data and is not promoted. The cluster is paused as soon as the learner's pod
/// exists, and the member is added by hand.
async fn held_learner(sandbox: &Sandbox, cluster: &TestCluster, voter: &str) -> Result<Pod> {
    cluster.change(json!({"size": 2})).await?;
    let name = until("the pod of a second member", TIMEOUT, async || {
        let second = cluster.pods().await?.iter().map(ResourceExt::name_any).find(|it| it != voter);
        Ok(second.map_or_else(|| Poll::Pending("one".into()), Poll::Ready))
    })
    .await?;
    cluster.change(json!({"paused": true})).await?;
    cluster.phase(Phase::Paused).await?;
    let host = format!("http://{name}.kv.{}.svc:2380", sandbox.namespace());
    let url = format!("--peer-urls={host}");
    let add = ["member", "add", &name, "--learner", &url];
    // etcd refuses this if the operator has added the member before it saw the pause.
    let added = sandbox.etcdctl(voter, &add).await;
    sandbox.say(&added.map_or_else(|error| format!("{error:#}"), |_| "added by hand".into()));
    until("a learner with all data", TIMEOUT, async || {
        let learner = cluster.pod(&name).await?;
        let status = Box::pin(cluster.connect(&learner).await?.status()).await?;
        ensure!(status.is_learner, "it was given a vote before the pause");
        let voter = Box::pin(cluster.client().await?.status()).await?;
        let (has, wants) = (status.revision, voter.revision);
        let seen = || Poll::Pending(format!("revision {has} of {wants}"));
        Ok(if has == wants { Poll::Ready(learner) } else { seen() })
    })
    .await
}

/// The backup policy was removed before the loss. Once the policy is set again, the data is restored. A cluster
/// that never had a policy is not restored from the backups of an earlier cluster of its name.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_backup_policy_set_after_the_loss_restores_only_backups_of_this_cluster() -> Result<()> {
    in_a_bucket("late-policy", async |sandbox, store| {
        let (kv, earlier) = tokio::try_join!(
            Box::pin(filled_in(sandbox, "kv", 1, store)),
            Box::pin(filled_in(sandbox, "bare", 1, store)),
        )?;
        backup_now(sandbox, "last").await?;
        let before = keys(&kv).await?;
        delete_and_wait(sandbox, &earlier).await?;
        let stored = store.archive(sandbox, &earlier).await?;
        ensure!(stored.iter().any(|file| file.contains("/manifest-")), "nothing: {stored:?}");
        let bare = sandbox.cluster("bare", json!({"size": 1})).await?;
        bare.ready(1).await?;
        fill(sandbox, &bare).await?;
        kv.change(json!({"backup": null})).await?;
        let is_without = |status: &ClusterStatus| status.backup_service_status.is_none();
        kv.until("no backup service in the status", TIMEOUT, is_without).await?;

        for cluster in [&kv, &bare] {
            kill_all(cluster, &cluster.pods().await?).await?;
            let message = unrecoverable(cluster, "and there is no backup policy").await?;
            sandbox.say(&message);
            ensure!(message.contains("set spec.backup"), "{message}");
        }
        let policy = store.policy(&json!({}));
        set(&bare, &policy).await?;
        set(&kv, &policy).await?;
        recovered(sandbox, &kv, 1).await?;
        same_keys(&kv, &before).await?;
        let message = unrecoverable(&bare, "and there is no backup;").await?;
        sandbox.say(&message);
        ensure!(message.contains("docs/runbook.md#no-usable-backup"), "{message}");
        ensure!(bare.pods().await?.is_empty(), "something was started");
        let now = store.archive(sandbox, &earlier).await?;
        ensure!(now == stored, "the earlier cluster's backups were {stored:?}, are {now:?}");
        Ok(())
    })
    .await
}

async fn set(cluster: &TestCluster, policy: &Value) -> Result<()> {
    cluster.change(json!({"backup": policy})).await
}

/// Waits until the cluster is reported as unrecoverable, and returns the message.
async fn unrecoverable(cluster: &TestCluster, words: &str) -> Result<String> {
    let is_so = |status: &ClusterStatus| {
        let message = status.message.as_deref().unwrap_or_default();
        status.phase == Some(Phase::Unrecoverable) && message.contains(words)
    };
    let status = cluster.until(words, TIMEOUT, is_so).await?;
    status.message.context("no message")
}
