//! Every change with a single member, on each version of etcd.

use anyhow::{Context, Result, ensure};
use api::names::annotations::ALLOW_PLAIN_CLIENTS;
use api::names::condition::TLS_READY;
use api::names::reason::Reason;
use api::resources::status::TlsMode;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::localkube::layout::STORAGE_CLASS;
use tests::scenario::storage_class::storage_of;
use tests::scenario::{
    BackupStore, Poll, SIDECARS, Sandbox, TIMEOUT, TestCluster, backup_volume, until,
};

use super::auto_tls;
use super::checks::{refuses, reports, serves_only_tls, settled};
use crate::connection::{connection, text};
use crate::data::{backup_now, filled_with, keys, lose, on_a_volume, same_keys};
use crate::recovery::recovered;

#[tokio::test]
async fn a_restored_member_gets_a_volume_and_tls_and_reopens_only_with_approval() -> Result<()> {
    Box::pin(there_and_back("3.6.16")).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn volumes_and_tls_change_on_etcd_3_5() -> Result<()> {
    Box::pin(there_and_back("3.5.35")).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn volumes_and_tls_change_on_etcd_3_5_17() -> Result<()> {
    Box::pin(there_and_back("3.5.17")).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn volumes_and_tls_change_on_etcd_3_7() -> Result<()> {
    Box::pin(there_and_back("3.7.3")).await
}

async fn there_and_back(version: &str) -> Result<()> {
    on_a_volume("change-one", async |sandbox, store| {
        let spec = json!({"size": 1, "version": version});
        let cluster = Box::pin(filled_with(sandbox, "kv", spec, store)).await?;
        let before = keys(&cluster).await?;
        // After a restore every joiner needs a Raft snapshot, for which the leader must connect to it.
        backup_now(sandbox, "first").await?;
        lose(sandbox, &cluster, &cluster.pods().await?).await?;
        Box::pin(recovered(sandbox, &cluster, 1)).await?;
        let cluster = cluster.following_its_secret();
        settled(sandbox, &cluster, TlsMode::Plain, None).await?;

        let writer = cluster.writer();
        let changes = async {
            cluster.change(json!({"storage": storage_of(STORAGE_CLASS)})).await?;
            settled(sandbox, &cluster, TlsMode::Plain, Some(STORAGE_CLASS)).await?;
            refuses(
                &cluster,
                json!({"storage": {"enabled": false, "volumeClaimTemplate": null}}),
                "storage cannot be turned off",
            )
            .await?;
            Box::pin(turn_tls_on(sandbox, &cluster)).await
        };
        sandbox.never_stalled(changes).await?;
        newest_backup_has_the_changes(sandbox, &cluster).await?;
        backup_now(sandbox, "over-tls").await?;
        Box::pin(turn_tls_off(sandbox, &cluster)).await?;
        backup_now(sandbox, "plain-again").await?;
        writer.finish().await?;
        same_keys(&cluster, &before).await
    })
    .await
}

async fn turn_tls_on(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    refuses(cluster, json!({"TLS": {"auto": {}}}), "TLS.plainClients: Allow").await?;
    cluster.change(json!({"TLS": auto_tls("Allow")})).await?;
    settled(sandbox, cluster, TlsMode::Both, Some(STORAGE_CLASS)).await?;
    reports(cluster, TLS_READY, Reason::PlainClientsAllowed.name(), "Refuse").await?;
    connection(sandbox, |it| text(it, "endpoints").is_ok_and(|url| url.starts_with("https://")))
        .await?;
    cluster.without_tls(None).client().await?.put(b"plain", b"allowed").await?;

    cluster.change(json!({"TLS": auto_tls("Refuse")})).await?;
    settled(sandbox, cluster, TlsMode::Secure, Some(STORAGE_CLASS)).await?;
    serves_only_tls(cluster).await
}

async fn turn_tls_off(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    cluster.change(json!({"TLS": auto_tls("Allow")})).await?;
    reports(cluster, TLS_READY, Reason::ApprovalRequired.name(), "kubectl etcd resolve").await?;
    refuses(
        cluster,
        json!({"TLS": {"enabled": false, "auto": null, "static": null, "plainClients": null}}),
        "TLS cannot be turned off until",
    )
    .await?;
    cluster.ready(1).await?;
    serves_only_tls(cluster).await?;

    sandbox.resolve(cluster, "allow-plain-clients").await?;
    settled(sandbox, cluster, TlsMode::Both, Some(STORAGE_CLASS)).await?;
    let is_approved = cluster.get().await?.annotations().contains_key(ALLOW_PLAIN_CLIENTS);
    ensure!(!is_approved, "the approval could open the cluster a second time");
    cluster
        .change(
            json!({"TLS": {"enabled": false, "auto": null, "static": null, "plainClients": null}}),
        )
        .await?;
    settled(sandbox, cluster, TlsMode::Plain, Some(STORAGE_CLASS)).await.map(drop)
}

/// The scenario does not request this backup, and the next scheduled one is an hour away.
async fn newest_backup_has_the_changes(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let mut last_round = String::new();
    until("the changed spec in the newest backup", TIMEOUT, async || {
        // The kubelet updates the sidecar's configuration at once when its pod changes.
        let round = format!("example.com/round={}", sandbox.age().as_secs() / 5);
        if round != last_round {
            let annotate = ["annotate", "--overwrite", "pod", "-l", SIDECARS, &round];
            sandbox.kubectl(&annotate, "").await?;
            last_round = round;
        }
        let files = BackupStore::Volume.archive(sandbox, cluster).await?;
        let newest = files.iter().rfind(|file| file.contains("/manifest-")).context("no backup")?;
        let volume = backup_volume(sandbox, "kv").await?.context("no backup volume")?;
        let path = volume.join(format!("v1/{}/kv/{}/{newest}", sandbox.namespace(), cluster.uid));
        let manifest: Value = serde_json::from_slice(&std::fs::read(path)?)?;
        let has_changes = manifest.pointer("/spec/TLS/plainClients") == Some(&json!("Refuse"))
            && manifest.pointer("/spec/storage/volumeClaimTemplate").is_some();
        Ok(Poll::ready_if(has_changes, || manifest.to_string()))
    })
    .await
}
