//! The spec changes, or a key is lost, while the data depends on backups.

use anyhow::{Context, Result, ensure};
use api::names::condition::REBUILDABLE;
use api::names::reason::Reason;
use api::resources::status::{ClusterStatus, Phase};
use serde_json::{Value, json};
use tests::scenario::protected::age;
use tests::scenario::{BackupStore, Sandbox, TIMEOUT, TestCluster};

use crate::data::{backup_now, delete_and_wait, filled_with, keys, same_keys};

async fn encryption() -> Result<Value> {
    let identity = age("age-keygen", &[]).await?;
    let public = identity.lines().find_map(|line| line.strip_prefix("# public key: "));
    Ok(json!({"escrow": [public.context("age-keygen printed no public key")?]}))
}

async fn until_reason(cluster: &TestCluster, reason: &str) -> Result<ClusterStatus> {
    let has_it = |status: &ClusterStatus| status.conditions.iter().any(|it| it.reason == reason);
    cluster.until(reason, TIMEOUT, has_it).await
}

async fn until_said(cluster: &TestCluster, words: &str) -> Result<String> {
    let says =
        |status: &ClusterStatus| status.message.as_ref().is_some_and(|it| it.contains(words));
    Ok(cluster.until(words, TIMEOUT, says).await?.message.unwrap_or_default())
}

async fn hibernate(cluster: &TestCluster) -> Result<()> {
    cluster.change(json!({"hibernated": true})).await?;
    cluster.phase(Phase::Hibernated).await.map(drop)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_hibernated_cluster_survives_changes_of_its_encryption_and_its_store() -> Result<()> {
    Sandbox::run("asleep-changes", async |sandbox| {
        let store = BackupStore::bucket(sandbox).await?;
        let cluster = filled_with(sandbox, "kv", json!({"size": 1}), &store).await?;
        let before = keys(&cluster).await?;

        hibernate(&cluster).await?;
        cluster.change(json!({"backup": {"encryption": encryption().await?}})).await?;
        until_reason(&cluster, Reason::EncryptionWaits.name()).await?;
        cluster.change(json!({"hibernated": false})).await?;
        cluster.ready(1).await?;
        same_keys(&cluster, &before).await?;
        let is_encrypted = |status: &ClusterStatus| {
            let service = status.backup_service_status.as_ref();
            service.is_some_and(|service| service.keys.iter().any(|key| key.backups > 0))
        };
        cluster.until("an encrypted backup", TIMEOUT, is_encrypted).await?;

        hibernate(&cluster).await?;
        cluster.change(json!({"backup": {"encryption": null, "s3": {"prefix": "other"}}})).await?;
        until_reason(&cluster, Reason::LastBackupMissing.name()).await?;
        cluster.change(json!({"hibernated": false})).await?;
        until_said(&cluster, "refused backup").await?;
        let prefix = store.policy(&json!({})).pointer("/s3/prefix").cloned();
        cluster.change(json!({"backup": {"s3": {"prefix": prefix}}})).await?;
        cluster.ready(1).await?;
        same_keys(&cluster, &before).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn data_that_was_declined_while_its_key_was_lost_returns_with_that_key() -> Result<()> {
    Sandbox::run("lost-key-restore", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({"encryption": encryption().await?}));
        let spec = json!({"size": 1, "backup": backup});
        let full = sandbox.cluster("kv", spec.clone()).await?;
        full.ready(1).await?;
        tests::keys::fill(&full.client().await?, "fill/").await?;
        let before = keys(&full).await?;
        backup_now(sandbox, "full").await?;
        let uid =
            sandbox.kubectl(&["get", "etcd", "kv", "-o=jsonpath={.metadata.uid}"], "").await?;
        delete_and_wait(sandbox, &full).await?;
        let key = sandbox.kubectl(&["get", "secret", "kv-backup-key", "-o=yaml"], "").await?;
        sandbox.kubectl(&["delete", "secret", "kv-backup-key"], "").await?;

        let empty = sandbox.cluster("kv", spec.clone()).await?;
        sandbox.offers(&empty, "start-empty").await?;
        sandbox.resolve(&empty, "start-empty").await?;
        empty.ready(1).await?;
        backup_now(sandbox, "empty").await?;
        delete_and_wait(sandbox, &empty).await?;

        let restored = sandbox.cluster("kv", spec).await?;
        let declined = format!("restore-from-{}", uid.get(..8).context("the UID is short")?);
        sandbox.offers(&restored, &declined).await?;
        let location =
            json!({"clusterName": "kv", "uid": uid.trim(), "pv": {"claimName": "kv-pvc"}});
        restored.change(json!({"restore": {"location": location}})).await?;
        sandbox.offers(&restored, "ignore-later-data").await?;
        sandbox.resolve(&restored, "ignore-later-data").await?;
        let message = until_said(&restored, "may be intact").await?;
        ensure!(!message.contains("damaged") && !message.contains("no backup"), "{message}");

        sandbox.kubectl(&["create", "-f-"], &key.replace("kv-backup-key", "old-key")).await?;
        restored.change(json!({"restore": {"keySecret": "old-key"}})).await?;
        restored.ready(1).await?;
        same_keys(&restored, &before).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn no_rebuild_is_promised_until_a_backup_has_the_new_encryption() -> Result<()> {
    Sandbox::run_unaided("new-encryption", async |sandbox| {
        let store = BackupStore::bucket(sandbox).await?;
        let restore =
            json!({"backupClusterName": "kv", "storageType": "S3", "ifNoBackup": "StartEmpty"});
        let spec = json!({"size": 1, "backup": store.policy(&json!({})), "restore": restore});
        let cluster = sandbox.cluster("kv", spec).await?;
        let message = cluster.condition(REBUILDABLE).await?.message;
        sandbox.say(&message);
        let newest = |status: ClusterStatus| Some(status.backup_service_status?.recent_backup?.id);

        // The second change keeps the key, and replaces the escrow recipient.
        for _ in 0..2 {
            let before = newest(cluster.status().await?);
            cluster.change(json!({"backup": {"encryption": encryption().await?}})).await?;
            let generation = cluster.get().await?.metadata.generation;
            let is_promised = |status: &ClusterStatus| {
                let mut conditions = status.conditions.iter();
                conditions.any(|it| {
                    it.reason == Reason::SpecFitsBackup.name()
                        && it.observed_generation == generation
                })
            };
            let after = newest(cluster.until("a rebuild is promised", TIMEOUT, is_promised).await?);
            ensure!(after != before, "the promise rests on the old backup {before:?}");
        }
        Ok(())
    })
    .await
}
