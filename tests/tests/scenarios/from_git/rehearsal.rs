//! A rebuild is rehearsed with the same files, so two clusters write under one name.
//!
//! One Kubernetes cannot hold both. So the rehearsal runs on a copy of the bucket, and its archive is copied back.

use anyhow::{Result, ensure};
use api::annotations::{DECLINE_DATA, RESTORE_FROM};
use api::condition::{LATER_DATA, REBUILDABLE, reason};
use etcd::KeyValue;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, until};

use super::site::{Site, has};

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_rebuild_after_a_rehearsal_waits_for_one_choice() -> Result<()> {
    Sandbox::run("rehearsal-choice", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let (production, keys) = Box::pin(rehearse(&site)).await?;
        site.delete(&production).await?;

        let chosen = site.apply("kv", &[]).await?;
        site.waits(&chosen, "several clusters have written").await?;
        let choice = format!("{RESTORE_FROM}={}/{}", chosen.uid, production.uid);
        site.kubectl(&format!("annotate etcd kv {choice}")).await?;
        has(&chosen, &keys).await?;
        Box::pin(returns_unaided(&site, &chosen, &keys)).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn production_is_warned_of_a_rehearsal_and_can_decline_it() -> Result<()> {
    Sandbox::run_unaided("rehearsal-warning", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let (production, keys) = Box::pin(rehearse(&site)).await?;
        let warning = production.condition(LATER_DATA).await?;
        ensure!(warning.reason == reason::OTHER_DATA, "{warning:?}");
        let command = warning.message.split('`').find(|it| it.contains(DECLINE_DATA));
        site.kubectl(command.unwrap_or_default().trim_start_matches("kubectl")).await?;
        Box::pin(returns_unaided(&site, &production, &keys)).await
    })
    .await
}

/// Returns the running production cluster and its keys. Both it and the rehearsal have written.
async fn rehearse(site: &Site<'_>) -> Result<(TestCluster, Vec<KeyValue>)> {
    let original = site.apply("kv", &[]).await?;
    site.write(&original).await?;
    site.delete(&original).await?;

    let elsewhere = Site::new(site.sandbox).await?;
    copy_archive(&original, site, &elsewhere).await?;
    let rehearsal = elsewhere.apply("kv", &[]).await?;
    elsewhere.write(&rehearsal).await?;
    elsewhere.delete(&rehearsal).await?;

    let production = site.apply("kv", &[]).await?;
    let keys = site.write(&production).await?;
    production.condition(REBUILDABLE).await?;
    copy_archive(&rehearsal, &elsewhere, site).await?;
    Ok((production, keys))
}

async fn copy_archive(cluster: &TestCluster, from: &Site<'_>, to: &Site<'_>) -> Result<()> {
    let folder = format!("v1/{}/kv/{}", from.sandbox.namespace(), cluster.uid);
    // A sidecar that is still terminating may merge pieces of the log after they were listed.
    until("the archive is copied", TIMEOUT, async || {
        for file in from.bucket.files(&folder).await? {
            let path = format!("{folder}/{file}");
            to.bucket.write(&path, &from.bucket.read(&path).await?).await?;
        }
        Ok(Poll::Ready(()))
    })
    .await
}

async fn returns_unaided(site: &Site<'_>, cluster: &TestCluster, keys: &[KeyValue]) -> Result<()> {
    cluster.condition(REBUILDABLE).await?;
    site.delete(cluster).await?;
    let rebuilt = site.apply("kv", &[]).await?;
    has(&rebuilt, keys).await?;
    rebuilt.condition(REBUILDABLE).await.map(drop)
}
