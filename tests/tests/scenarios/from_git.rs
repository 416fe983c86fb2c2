//! `spec.restore.ifNoBackup`: one manifest creates a cluster, and brings its data back after each loss.

mod rehearsal;
mod same_cluster;
mod site;

use anyhow::{Context, Result, ensure};
use api::names::{annotations::SOURCE_STOPPED, condition::STORAGE_READY};
use api::resources::status::Phase;
use serde_json::{Value, json};
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, until};

use self::site::{Site, has};
use crate::data::lose;
use crate::name_clash::wait_for_event;

/// With an escrow recipient, the operator generates the backup key.
const ESCROW: &str = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";

#[tokio::test]
async fn one_manifest_starts_empty_and_then_survives_three_losses() -> Result<()> {
    Sandbox::run("from-git", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let encrypted = [("backup.encryption", json!({"escrow": [ESCROW]}))];
        let first = site.apply("kv", &encrypted).await?;
        wait_for_event(sandbox, "StartingEmpty", site.bucket.name()).await?;
        let keys = site.write(&first).await?;

        sandbox.say("deleted with a final backup, and the key is lost");
        site.delete(&first).await?;
        let mut key: Value =
            serde_json::from_str(&site.kubectl("get secret kv-backup-key -o json").await?)?;
        key["metadata"] = json!({"name": "kv-backup-key"});
        site.kubectl("delete secret kv-backup-key").await?;
        let second = site.apply("kv", &encrypted).await?;
        site.waits(&second, "is missing (kv-backup-key)").await?;
        sandbox.kubectl(&["create", "-f", "-"], &key.to_string()).await?;
        has(&second, &keys).await?;

        sandbox.say("lost with a key that only the change log has");
        let keys = site.write(&second).await?;
        site.lose(&second).await?;
        let third = site.apply("kv", &encrypted).await?;
        sandbox.resolve(&third, "source-stopped").await?;
        has(&third, &keys).await?;

        sandbox.say("lost again");
        let keys = site.write(&third).await?;
        site.lose(&third).await?;
        let fourth = site.apply("kv", &encrypted).await?;
        sandbox.offers(&fourth, "source-stopped").await?;
        // Without the plugin.
        site.kubectl(&format!("annotate clusters.etcd/kv {SOURCE_STOPPED}={}", fourth.uid)).await?;
        has(&fourth, &keys).await
    })
    .await
}

#[tokio::test]
async fn nothing_starts_or_is_generated_unless_every_store_is_known_to_be_empty() -> Result<()> {
    Sandbox::run("from-git-stores", async |sandbox| {
        let site = Site::new(sandbox).await?;
        site.bucket.write_credentials_to(&sandbox.api(), "wrong", "not the key").await?;
        let folder = format!("v1/{}/remains/0e1f-77/snapshots", sandbox.namespace());
        site.bucket.write(&format!("{folder}/20261124T030000Z/data.db.gz"), b"data").await?;
        let copy = json!({"s3": site.bucket.policy_for("mistyped")["s3"]});
        let mut waiting = Vec::new();
        for (name, field, value, words) in [
            ("bucket", "backup.s3.bucket", json!("mistyped"), "create it, or correct its name"),
            ("login", "backup.s3.credentialsSecret", json!("wrong"), "not accept the credentials"),
            ("copy", "backup.copy", copy, "(spec.backup.copy) cannot be listed"),
            ("remains", "size", json!(1), "no backup with a manifest"),
        ] {
            let changes = [
                (field, value),
                ("TLS", json!({"auto": {}})),
                ("auth", json!({"enabled": true})),
                ("backup.encryption", json!({"escrow": [ESCROW]})),
            ];
            waiting.push((site.apply(name, &changes).await?, words));
        }
        for (cluster, words) in &waiting {
            site.waits(cluster, words).await?;
        }
        let (remains, _) = waiting.last().context("no cluster")?;
        sandbox.resolve(remains, "start-empty").await?;
        wait_for_event(sandbox, "StartingEmpty", "declines").await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_store_that_is_down_is_waited_for_and_wait_needs_consent_to_start_empty() -> Result<()> {
    Sandbox::run("from-git-down", async |sandbox| {
        let mut site = Site::new(sandbox).await?;
        site.bucket.server().kill();
        let cluster = site.apply("kv", &[("TLS", json!({"auto": {}}))]).await?;
        site.waits(&cluster, "check that it is running").await?;
        cluster.change(json!({"restore": {"ifNoBackup": "Wait"}})).await?;
        site.bucket.server().restart().await;
        site.waits(&cluster, "spec.restore waits for it").await?;
        sandbox.resolve(&cluster, "start-empty").await?;
        cluster.ready(1).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_that_are_lost_before_the_first_backup_never_return_empty() -> Result<()> {
    Sandbox::run("from-git-early", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let suspended = [("backup.suspend", json!(true)), ("backup.changeLog", Value::Null)];
        let empty = site.apply("empty", &suspended).await?;
        let old = site.apply("kv", &[]).await?;
        let keys = site.write(&old).await?;
        site.delete(&old).await?;
        let restored = site.apply("kv", &suspended).await?;
        for cluster in [&empty, &restored] {
            lose(sandbox, cluster, &cluster.ready(1).await?.pods).await?;
        }
        empty.phase(Phase::Unrecoverable).await?;
        restored.until("a recovery", TIMEOUT, |status| status.recoveries > 0).await?;
        has(&restored, &keys).await
    })
    .await
}

/// `suspend` keeps each restored etcd from getting its first backup.
#[tokio::test]
#[ignore = "runs with --all"]
async fn each_restore_continues_above_earlier_ones_that_have_no_backup() -> Result<()> {
    Sandbox::run("from-git-revisions", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let suspended =
            [("backup.suspend", json!(true)), ("backup.changeLog", json!({"enabled": false}))];
        let mut cluster = site.apply("kv", &[]).await?;
        let keys = site.write(&cluster).await?;
        sandbox.plugin(&["backup", "kv"]).await?;
        cluster
            .change(json!({"backup": {"suspend": true, "changeLog": {"enabled": false}}}))
            .await?;
        let source = cluster.uid.clone();
        let mut revisions = Vec::new();
        let mut write = async |cluster: &TestCluster, restore| {
            has(cluster, &keys).await?;
            revisions.push((restore, cluster.client().await?.put(b"lost", b"1").await?));
            anyhow::Ok(())
        };
        for restore in ["a recovery", "a repeat of the rebuild"] {
            lose(sandbox, &cluster, &cluster.ready(1).await?.pods).await?;
            cluster.until(restore, TIMEOUT, |status| status.recoveries > 0).await?;
            write(&cluster, restore).await?;
            site.lose(&cluster).await?;
            cluster = site.apply("kv", &suspended).await?;
            // The operator asks only within three minutes of the source's last write.
            site.kubectl(&format!("annotate clusters.etcd/kv {SOURCE_STOPPED}={}", cluster.uid))
                .await?;
            write(&cluster, "a rebuild").await?;
        }
        site.lose(&cluster).await?;
        let empty = site.apply("kv", &[("restore", Value::Null)]).await?;
        sandbox.resolve(&empty, "start-empty").await?;
        empty.ready(1).await?;
        sandbox.plugin(&["restore", "kv", "--uid", &source, "--yes"]).await?;
        write(&empty, "a restore in place").await?;
        let is_rising = revisions.is_sorted_by(|seen, next| next.1 > seen.1 + 500_000_000);
        ensure!(is_rising, "revisions were used twice: {revisions:?}");
        Ok(())
    })
    .await
}

/// The three clusters wait side by side.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_lost_cluster_returns_by_itself_unless_it_still_writes_or_has_left_volumes() -> Result<()>
{
    Sandbox::run("from-git-waits", async |sandbox| {
        let site = Site::new(sandbox).await?;
        tokio::try_join!(
            Box::pin(silent_with_only_the_copy(&site)),
            Box::pin(still_writing(&site)),
            Box::pin(with_kept_volumes(&site)),
        )?;
        Ok(())
    })
    .await
}

async fn silent_with_only_the_copy(site: &Site<'_>) -> Result<()> {
    let copy = json!({"s3": site.bucket.policy().get("s3")});
    let changes = [
        ("backup", json!({"pv": {"volumeSizeInMB": 64}, "changeLog": {}, "copy": copy})),
        ("restore.storageType", Value::Null),
    ];
    let old = site.apply("silent", &changes).await?;
    let keys = site.write(&old).await?;
    site.lose(&old).await?;
    site.kubectl("delete pvc silent-pvc").await?;
    let new = site.apply("silent", &changes).await?;
    site.waits(&new, "silent for three minutes").await?;
    has(&new, &keys).await
}

/// One Kubernetes cannot hold two Clusters of a name, so the scenario stores the original's last piece again and again.
async fn still_writing(site: &Site<'_>) -> Result<()> {
    let old = site.apply("writing", &[]).await?;
    let keys = site.write(&old).await?;
    site.lose(&old).await?;
    let revision = keys.first().context("no key")?.mod_revision;
    let piece = site.object(&old, &format!("-{revision:016x}-")).await?;
    let bytes = site.bucket.read(&piece).await?;
    let new = site.apply("writing", &[]).await?;
    until("the original to be noticed", TIMEOUT * 2, async || {
        site.bucket.write(&piece, &bytes).await?;
        let message = new.status().await?.message.unwrap_or_default();
        Ok(Poll::ready_if(message.contains("kept writing"), || message))
    })
    .await?;
    site.waits(&new, &old.uid).await?;
    site.sandbox.resolve(&new, "source-stopped").await?;
    has(&new, &keys).await
}

async fn with_kept_volumes(site: &Site<'_>) -> Result<()> {
    let claim = json!({"spec": {"resources": {"requests": {"storage": "1Gi"}}}});
    let changes = [("storage", json!({"keep": true, "volumeClaimTemplate": claim}))];
    let old = site.apply("kept", &changes).await?;
    let keys = site.write(&old).await?;
    Box::pin(old.condition(STORAGE_READY)).await?;
    site.lose(&old).await?;
    let new = site.apply("kept", &changes).await?;
    site.waits(&new, "newer data than any backup").await?;
    site.sandbox.resolve(&new, "take-over").await?;
    has(&new, &keys).await?;
    let restored = Box::pin(new.status()).await?.last_restore;
    ensure!(restored.is_none(), "the volume was not used: {restored:?}");
    Ok(())
}
