//! A rebuild is rehearsed with the same files, so two clusters write under one name.
//!
//! One Kubernetes cannot hold both. So the rehearsal runs on a copy of the bucket, and its archive is copied back.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use api::names::condition::{LATER_DATA, REBUILDABLE};
use api::names::reason::Reason;
use etcd::KeyValue;
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY};
use tests::scenario::protected::age;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, until};

use super::site::{Site, has};
use crate::forecast::forecasts;
use crate::shell::Shell;

/// What differs from the manifest of [`Site::apply`].
type Changes<'a> = &'a [(&'a str, Value)];

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_rebuild_after_a_rehearsal_waits_for_one_choice() -> Result<()> {
    Sandbox::run("rehearsal-choice", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let (production, keys) = Box::pin(rehearse(&site, &[])).await?;
        site.delete(&production).await?;

        let chosen = site.apply("kv", &[]).await?;
        site.waits(&chosen, "several clusters have written").await?;
        let source = production.uid.get(..8).context("the UID is too short")?;
        sandbox.resolve(&chosen, &format!("restore-from-{source}")).await?;
        has(&chosen, &keys).await?;
        Box::pin(returns_unaided(&site, &chosen, &keys, &[])).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn production_is_warned_of_a_rehearsal_and_can_decline_it() -> Result<()> {
    Sandbox::run_unaided("rehearsal-warning", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let (folder, escrow) = (tempfile::tempdir()?, age("age-keygen", &[]).await?);
        std::fs::write(folder.path().join("escrow.txt"), &escrow)?;
        let public = escrow.lines().find_map(|line| line.strip_prefix("# public key: "));
        let recipients = [public.context("age-keygen printed no public key")?];
        let encrypted = [("backup.encryption", json!({"escrow": recipients}))];
        let (production, keys) = Box::pin(rehearse(&site, &encrypted)).await?;
        production.condition(LATER_DATA).await?;
        Box::pin(is_reported_without_if_no_backup(sandbox, &production)).await?;

        site.apply("kv", &encrypted).await?;
        let warning = production.condition(LATER_DATA).await?;
        ensure!(warning.reason == Reason::OtherData.name(), "{warning:?}");
        sandbox.resolve(&production, "decline-data").await?;
        Box::pin(printed_command_passes(sandbox, &production, folder.path())).await?;
        Box::pin(returns_unaided(&site, &production, &keys, &encrypted)).await
    })
    .await
}

/// Removes `spec.restore`. The forecast alone must then report the rehearsal, with the remedy.
async fn is_reported_without_if_no_backup(
    sandbox: &Sandbox,
    production: &TestCluster,
) -> Result<()> {
    production.change(json!({"restore": null})).await?;
    let generation = production.get().await?.metadata.generation;
    until("the forecast to report the rehearsal", TIMEOUT, async || {
        let conditions = production.status().await?.conditions;
        let is_reported = conditions.iter().any(|it| {
            let is_current = it.type_ == REBUILDABLE && it.observed_generation == generation;
            is_current && it.status != "True" && it.message.contains("kubectl etcd resolve")
        });
        let has_later_data = conditions.iter().any(|it| it.type_ == LATER_DATA);
        Ok(Poll::ready_if(is_reported && !has_later_data, || format!("{conditions:?}")))
    })
    .await?;
    sandbox.offers(production, "decline-data").await?;
    Box::pin(forecasts(sandbox, "kv", &[("Kubernetes", "Unproven")])).await.map(drop)
}

/// Once the plugin promises a rebuild, its command must choose production. `folder` has the escrow key.
async fn printed_command_passes(
    sandbox: &Sandbox,
    production: &TestCluster,
    folder: &Path,
) -> Result<()> {
    let status = Box::pin(forecasts(sandbox, "kv", &[("Kubernetes", "Rebuild")])).await?;
    let line = status.get("rebuild").and_then(Value::as_str).context("no rebuild command")?;
    let (export, _) = line.split_once(" | ").context("the command applies nothing")?;
    let script = format!(
        "cd '{}'
        export AWS_ACCESS_KEY_ID={ACCESS_KEY} AWS_SECRET_ACCESS_KEY={SECRET_KEY} AWS_EC2_METADATA_DISABLED=true
        {export} --check 2>&1",
        folder.display()
    );
    let said = Shell::new(sandbox).await?.run(&script).await?;
    let last = said.lines().last().unwrap_or_default();
    let has_passed = last.starts_with("check passed") && last.contains(&production.uid);
    ensure!(has_passed, "production has the UID {}, but `{export}` said: {said}", production.uid);
    Ok(())
}

/// Returns the running production cluster and its keys. Both it and the rehearsal have written, the rehearsal more.
async fn rehearse(site: &Site<'_>, changes: Changes<'_>) -> Result<(TestCluster, Vec<KeyValue>)> {
    let original = site.apply("kv", changes).await?;
    site.write(&original).await?;
    site.delete(&original).await?;

    let elsewhere = Site::new(site.sandbox).await?;
    copy_archive(&original, site, &elsewhere).await?;
    let rehearsal = elsewhere.apply("kv", changes).await?;
    elsewhere.write(&rehearsal).await?;
    elsewhere.write(&rehearsal).await?;
    elsewhere.delete(&rehearsal).await?;

    let production = site.apply("kv", changes).await?;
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

async fn returns_unaided(
    site: &Site<'_>,
    cluster: &TestCluster,
    keys: &[KeyValue],
    changes: Changes<'_>,
) -> Result<()> {
    cluster.condition(REBUILDABLE).await?;
    site.delete(cluster).await?;
    let rebuilt = site.apply("kv", changes).await?;
    has(&rebuilt, keys).await?;
    rebuilt.condition(REBUILDABLE).await.map(drop)
}
