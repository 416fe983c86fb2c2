//! Restores that are refused. The status says why, no member starts, and the store is not changed.

use anyhow::{Context, Result, bail, ensure};
use api::resources::status::{ClusterStatus, Phase};
use serde_json::{Value, json};
use tests::scenario::{BackupStore, Sandbox, TIMEOUT, TestCluster, is_ready};

use super::is_member;
use crate::data::{backup_now, filled_in};

/// An empty bucket, wrong credentials, a missing bucket, an etcd older than the data, a truncated backup, and
/// one with the data of another.
#[tokio::test]
#[ignore = "runs with --all"]
async fn what_cannot_be_restored_is_refused_with_a_sentence_and_nothing_is_changed() -> Result<()> {
    Sandbox::run("restore-refused", async |sandbox| {
        let store = BackupStore::bucket(sandbox).await?;
        let BackupStore::Bucket(bucket) = &store else { bail!("no bucket") };
        bucket.create("hollow").await;
        bucket.write_credentials_to(&sandbox.api(), "wrong-keys", "wrong").await?;
        let source = filled_in(sandbox, "kv", 1, &store).await?;
        Box::pin(damaged(sandbox, &store, &source)).await?;
        backup_now(sandbox, "last").await?;
        let stored = store.archive(sandbox, &source).await?;

        let right = bucket.policy();
        let right = right.get("s3").context("no bucket")?;
        let with = |field: &str, value: &str| {
            let mut s3 = right.clone();
            s3[field] = json!(value);
            s3
        };
        let apply = async |name: &str, s3: &Value, version: &str| {
            let location = json!({"clusterName": "kv", "s3": s3});
            let spec = json!({"size": 1, "version": version, "backup": bucket.policy(),
                              "restore": {"location": location}});
            sandbox.cluster(name, spec).await
        };
        let empty = apply("empty", &with("bucket", "hollow"), "3.6.16").await?;
        let keys = apply("keys", &with("credentialsSecret", "wrong-keys"), "3.6.16").await?;
        let missing = apply("missing", &with("bucket", "not-there"), "3.6.16").await?;
        let old = apply("old", right, "3.5.35").await?;
        let named = async |name: &str| {
            let restore = json!({"backup": name});
            let spec = json!({"size": 1, "backup": bucket.policy(), "restore": restore});
            sandbox.cluster(name, spec).await
        };
        let (cut, swapped) = (named("cut").await?, named("swapped").await?);

        for (cluster, words) in [
            (&empty, "there is no backup of"),
            (&keys, "credentials"),
            (&missing, "not-there"),
            (&old, "3.5"),
            (&cut, "but its manifest says"),
            (&swapped, "refused backup"),
        ] {
            refused(sandbox, cluster, words).await?;
        }
        ensure!(empty.status().await?.phase == Some(Phase::Failed), "the phase is not Failed");
        let now = store.archive(sandbox, &source).await?;
        let more: Vec<_> = now.difference(&stored).filter(|file| !super::is_marker(file)).collect();
        ensure!(more.is_empty() && now.is_superset(&stored), "{stored:?} became {now:?}");
        source.ready(1).await.map(drop)
    })
    .await
}

/// Stores two backups: `cut` is truncated, and `swapped` has the data of `cut`, padded or cut to its own size.
async fn damaged(sandbox: &Sandbox, store: &BackupStore, source: &TestCluster) -> Result<()> {
    let mut other = Vec::new();
    for name in ["cut", "swapped"] {
        let id = backup_now(sandbox, name).await?.status.and_then(|it| it.id).context("no ID")?;
        let change = |mut bytes: Vec<u8>| {
            if name == "cut" {
                other.clone_from(&bytes);
                bytes.truncate(bytes.len() / 2);
            } else {
                other.resize(bytes.len(), 0);
                ensure!(other != bytes, "both hold the same");
                bytes.clone_from(&other);
            }
            Ok(bytes)
        };
        store.rewrite(sandbox, source, |folder| id.ends_with(folder), change).await?;
        source.client().await?.put(b"fill/later", name.as_bytes()).await?;
    }
    Ok(())
}

/// Waits until the message has these words, and checks that no member serves.
async fn refused(sandbox: &Sandbox, cluster: &TestCluster, words: &str) -> Result<()> {
    let is_said = |status: &ClusterStatus| {
        status.message.as_deref().is_some_and(|message| message.contains(words))
    };
    let status = cluster.until(words, TIMEOUT, is_said).await?;
    sandbox.say(&format!("{}: {}", cluster.name, status.message.as_deref().unwrap_or_default()));
    ensure!(!status.served && status.last_restore.is_none(), "the cluster serves: {status:?}");
    let pods = cluster.pods().await?;
    ensure!(!pods.iter().any(|pod| is_member(pod) && is_ready(pod)), "a member is ready");
    Ok(())
}
