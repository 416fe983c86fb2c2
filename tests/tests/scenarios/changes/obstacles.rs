//! Volumes that cannot work replace no member.

use anyhow::{Result, ensure};
use api::names::condition::{RECONCILING, STALLED, STORAGE_READY};
use api::names::reason::Reason;
use api::resources::status::TlsMode::Plain;
use serde_json::{Value, json};
use tests::localkube::layout::STORAGE_CLASS;
use tests::scenario::Sandbox;
use tests::scenario::storage_class::{own_class, storage_of};

use super::checks::{claims, keeps_members, reports, settled};
use crate::storage::storage;

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_class_that_does_not_exist_is_reported_and_can_be_reverted() -> Result<()> {
    Sandbox::run_unaided("change-no-class", async |sandbox| {
        let on_a_volume = json!({"size": 1, "storage": storage_of(STORAGE_CLASS)});
        tokio::try_join!(
            Box::pin(mistype_class(sandbox, "added", json!({"size": 1}), None)),
            Box::pin(mistype_class(sandbox, "changed", on_a_volume, Some(STORAGE_CLASS))),
        )?;
        Ok(())
    })
    .await
}

async fn mistype_class(
    sandbox: &Sandbox,
    name: &str,
    spec: Value,
    class: Option<&str>,
) -> Result<()> {
    let cluster = sandbox.cluster(name, spec).await?;
    let before = settled(sandbox, &cluster, Plain, class).await?;
    cluster.change(json!({"storage": storage_of("mistyped")})).await?;
    reports(&cluster, STORAGE_READY, Reason::VolumePending.name(), "StorageClass mistyped").await?;
    cluster.client().await?.put(b"meanwhile", b"served").await?;
    cluster.change(json!({"storage": class.map(storage_of)})).await?;
    settled(sandbox, &cluster, Plain, class).await?;
    keeps_members(&cluster, &before).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_database_that_exceeds_the_new_quota_moves_once_the_size_is_raised() -> Result<()> {
    Sandbox::run("change-quota", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 1})).await?;
        let before = settled(sandbox, &cluster, Plain, None).await?;
        let (client, value) = (cluster.client().await?, vec![7_u8; 1 << 20]);
        for key in b'a'..=b'p' {
            client.put(&[key], &value).await?;
        }
        let writer = cluster.writer();
        // etcd commits to its database in batches, so the size lags behind the puts.
        writer.wait_for_puts(20).await?;

        cluster.change(json!({"storage": storage("16Mi")})).await?;
        reports(&cluster, STORAGE_READY, Reason::VolumeTooSmall.name(), "would be 8 MiB").await?;
        reports(&cluster, STALLED, Reason::VolumeTooSmall.name(), "raise the size").await?;
        let watched = sandbox.never_stalled(async { Ok(()) }).await;
        ensure!(watched.is_err(), "the watch has missed Stalled");
        writer.wait_for_puts(100).await?;
        keeps_members(&cluster, &before).await?;
        ensure!(claims(sandbox, &cluster).await?.is_empty(), "a volume was requested");

        cluster.change(json!({"storage": storage_of(STORAGE_CLASS)})).await?;
        settled(sandbox, &cluster, Plain, Some(STORAGE_CLASS)).await?;
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_change_of_class_waits_for_a_quota_and_a_late_volume_without_stalling() -> Result<()> {
    Sandbox::run_unaided("change-late", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 1, "storage": storage("1Gi")})).await?;
        let before = settled(sandbox, &cluster, Plain, Some(STORAGE_CLASS)).await?;
        cluster.change(json!({"storage": storage_of(STORAGE_CLASS)})).await?;
        settled(sandbox, &cluster, Plain, Some(STORAGE_CLASS)).await?;
        keeps_members(&cluster, &before).await?;

        sandbox.kubectl(&["create", "quota", "one", "--hard=persistentvolumeclaims=1"], "").await?;
        let counted = "--for=jsonpath={.status.used.persistentvolumeclaims}=1";
        sandbox.kubectl(&["wait", "quota/one", counted], "").await?;
        let class = sandbox.namespace();
        cluster.change(json!({"storage": storage_of(class)})).await?;
        reports(&cluster, RECONCILING, Reason::UpgradeStopped.name(), "raise the quota").await?;
        sandbox.kubectl(&["delete", "quota", "one"], "").await?;

        reports(&cluster, STORAGE_READY, Reason::VolumePending.name(), class).await?;
        own_class(sandbox).await?;
        settled(sandbox, &cluster, Plain, Some(class)).await?;
        let size = "-o=jsonpath={.items[*].spec.resources.requests.storage}";
        let size = sandbox.kubectl(&["get", "pvc", size], "").await?;
        ensure!(size.trim() == "512Mi", "the new volume has {size}");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_claim_that_a_policy_refuses_stalls_at_once_and_its_correction_does_not() -> Result<()> {
    Sandbox::run("change-policy", async |sandbox| {
        let limit = json!({
            "apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "small"},
            "spec": {"limits": [{"type": "PersistentVolumeClaim", "max": {"storage": "1Gi"}}]},
        });
        sandbox.kubectl(&["create", "-f", "-"], &limit.to_string()).await?;
        let new = sandbox.cluster("new", json!({"size": 1, "storage": storage("2Gi")})).await?;
        reports(&new, STALLED, Reason::FailedCreate.name(), "maximum storage").await?;
        new.delete().await?;

        let cluster = sandbox.cluster("kv", json!({"size": 1})).await?;
        settled(sandbox, &cluster, Plain, None).await?;
        cluster.change(json!({"storage": storage("2Gi")})).await?;
        reports(&cluster, STALLED, Reason::UpgradeStopped.name(), "correct spec.storage").await?;

        cluster.change(json!({"storage": storage("1Gi")})).await?;
        let generation = cluster.get().await?.metadata.generation;
        cluster.condition_that("the new spec", |it| it.observed_generation == generation).await?;
        sandbox
            .never_stalled(settled(sandbox, &cluster, Plain, Some(STORAGE_CLASS)))
            .await
            .map(drop)
    })
    .await
}
