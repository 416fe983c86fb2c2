//! Restores in place whose new members Kubernetes refuses, or leaves without a volume.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use api::resources::EtcdRestorePhase::{Failed, Succeeded};
use k8s_openapi::api::core::v1::ResourceQuota;
use serde_json::json;
use tests::keys::same;
use tests::localkube::layout::PROVISIONER;
use tests::scenario::in_place::{ends, restore, start};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, fingerprints, request, until};

use crate::data::{all_keys, backup_now};
use crate::storage::storage;

/// The names of the members' PVCs.
async fn claims(sandbox: &Sandbox) -> Result<BTreeSet<String>> {
    let members = "--selector=app.kubernetes.io/component=member";
    let names = sandbox.kubectl(&["get", "pvc", members, "-o=name"], "").await?;
    Ok(names.lines().map(str::to_owned).collect())
}

/// Limits the number of PVCs, and waits until Kubernetes has counted them.
async fn allow_claims(sandbox: &Sandbox, count: usize) -> Result<()> {
    let hard = json!({"persistentvolumeclaims": count.to_string()});
    let quota = json!({
        "apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "claims"}, "spec": {"hard": hard},
    });
    sandbox.kubectl(&["apply", "-f", "-"], &quota.to_string()).await?;
    until("the quota is in force", TIMEOUT, async || {
        let status = request(sandbox.api::<ResourceQuota>().get("claims")).await?.status;
        let status = serde_json::to_value(status)?;
        let is_counted = status.get("hard") == Some(&hard) && status.get("used").is_some();
        Ok(Poll::ready_if(is_counted, || status.to_string()))
    })
    .await
}

/// Creates a class that is deleted with the sandbox.
async fn create_class(sandbox: &Sandbox, suffix: &str) -> Result<String> {
    let name = format!("{}-{suffix}", sandbox.namespace());
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": PROVISIONER,
        "metadata": {"name": name, "ownerReferences": [sandbox.owner().await?]},
    });
    sandbox.kubectl(&["create", "-f", "-"], &class.to_string()).await?;
    Ok(name)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_quota_that_is_too_small_stops_no_member_and_one_that_is_just_full_stops_no_restore()
-> Result<()> {
    Sandbox::run("in-place-quota", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({}));
        let spec = json!({"size": 3, "storage": storage("1Gi"), "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(3).await?;
        Box::pin(cluster.client()).await?.put(b"good", b"1").await?;
        backup_now(sandbox, "good").await?;
        let good = all_keys(&cluster).await?;
        let pods = cluster.pods().await?;
        Box::pin(cluster.client()).await?.put(b"mistake", b"1").await?;

        allow_claims(sandbox, 1).await?;
        start(sandbox, "refused", json!({"backup": "good"})).await?;
        let status = ends(sandbox, "refused", Failed).await?;
        ensure!(status.message.unwrap_or_default().contains("exceeded quota"));
        ensure!(status.undo_backup.is_none(), "etcd was frozen for a backup");
        ensure!(
            fingerprints(&pods) == fingerprints(&cluster.pods().await?),
            "a member has stopped"
        );

        // The fourth one is for the backups.
        allow_claims(sandbox, 4).await?;
        restore(sandbox, "back", json!({"backup": "good"})).await?;
        let status = cluster.ready(3).await?.status;
        ensure!(status.next_member == 6, "{} member numbers are used", status.next_member);
        same(&good, &all_keys(&cluster).await?)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn without_its_storage_class_a_restore_returns_to_the_old_volumes_or_takes_another_class()
-> Result<()> {
    Sandbox::run("in-place-class", async |sandbox| {
        let of_class = |class: &str| {
            let requests = json!({"requests": {"storage": "1Gi"}});
            json!({"volumeClaimTemplate": {"spec": {"storageClassName": class, "resources": requests}}})
        };
        let retired = create_class(sandbox, "retired").await?;
        let backup = BackupStore::Volume.policy(&json!({}));
        let spec = json!({"size": 1, "storage": of_class(&retired), "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        Box::pin(cluster.client()).await?.put(b"good", b"1").await?;
        backup_now(sandbox, "good").await?;
        let good = all_keys(&cluster).await?;
        Box::pin(cluster.client()).await?.put(b"mistake", b"1").await?;
        let present = all_keys(&cluster).await?;
        let volumes = claims(sandbox).await?;
        sandbox.kubectl(&["delete", "storageclass", &retired], "").await?;

        start(sandbox, "unbound", json!({"backup": "good"})).await?;
        let message = ends(sandbox, "unbound", Failed).await?.message.unwrap_or_default();
        ensure!(message.contains(&retired), "{message}");
        cluster.ready(1).await?;
        same(&present, &all_keys(&cluster).await?)?;
        ensure!(claims(sandbox).await?.is_superset(&volumes), "the old volume is gone");
        Box::pin(cluster.client()).await?.put(b"after", b"1").await?;

        start(sandbox, "back", json!({"backup": "good"})).await?;
        cluster.until("a third member is created", TIMEOUT, |it| it.next_member == 3).await?;
        cluster.change(json!({"storage": of_class(&create_class(sandbox, "new").await?)})).await?;
        ends(sandbox, "back", Succeeded).await?;
        same(&good, &all_keys(&cluster).await?)?;
        until("only the new volume is left", TIMEOUT, async || {
            let left = claims(sandbox).await?;
            Ok(Poll::ready_if(left.len() == 1 && left.is_disjoint(&volumes), || format!("{left:?}")))
        })
        .await
    })
    .await
}
