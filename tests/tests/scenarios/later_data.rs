//! A recreated cluster that serves old data says so, and the commands in its message work.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use api::names::annotations::{STORED_AS, TAKE_OVER};
use api::names::condition::{LATER_DATA, READY};
use api::names::reason::Reason;
use api::resources::status::ClusterStatus;
use api::resources::{Backup, BackupPhase};
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::{Value, json};
use tests::scenario::in_place::{ends, restore};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, request, until};

use crate::data::{all_keys, backup_now, delete_and_wait};
use crate::name_clash::wait_for_event;
use crate::storage::storage;

#[tokio::test]
#[ignore = "runs with --all"]
async fn an_outdated_exact_restore_is_reported_with_the_command_that_brings_back_the_later_data()
-> Result<()> {
    Sandbox::run("later-restore", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({}));
        let old = sandbox.cluster("old", json!({"size": 1, "backup": backup})).await?;
        Box::pin(put(&old, "last-year")).await?;
        delete_and_wait(sandbox, &old).await?;
        let mut spec = with_kept_volumes();
        spec["restore"] = json!({"backupClusterName": "old", "target": {"revision": 2}});
        let first = sandbox.cluster("kv", spec.clone()).await?;
        Box::pin(put(&first, "today")).await?;
        first.until("nothing is later", TIMEOUT, has_no_condition).await?;
        delete_and_wait(sandbox, &first).await?;

        let second = sandbox.cluster("kv", spec).await?;
        let message = second.condition(LATER_DATA).await?.message;
        sandbox.say(&message);
        ensure!(message.contains(&first.uid), "{message}");
        wait_for_event(sandbox, LATER_DATA, &first.uid).await?;
        second.condition(READY).await?;
        has_value(&second, "last-year").await?;
        let events = sandbox.kubectl(&["get", "events"], "").await?;
        ensure!(!events.contains(Reason::NameClash.name()), "{events}");
        ensure!(sandbox.plugin(&["status", "kv"]).await?.contains("\n- LaterBackups: "));

        let manifest = message.split('\'').nth(1).context("no manifest")?;
        let create = ["create", "-f", "-", "-o=jsonpath={.metadata.name}"];
        let name = sandbox.kubectl(&create, manifest).await?;
        ends(sandbox, name.trim(), api::resources::EtcdRestorePhase::Succeeded).await?;
        has_value(&second, "today").await?;
        let last =
            second.status().await?.last_restore.and_then(|it| it.message).unwrap_or_default();
        ensure!(!last.contains("--uid"), "{last}");
        second.until("the condition ends", TIMEOUT, has_no_condition).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn old_volumes_are_reported_and_a_recreated_backup_keeps_its_data() -> Result<()> {
    Sandbox::run("later-volumes", async |sandbox| {
        let old = sandbox.cluster("kv", with_kept_volumes()).await?;
        Box::pin(put(&old, "evening")).await?;
        backup_now(sandbox, "named").await?;
        Box::pin(put(&old, "night")).await?;
        let (volume, snapshot) = (member_volume(sandbox, &old).await?, tempfile::tempdir()?);
        copy_over(&volume, snapshot.path()).await?;
        Box::pin(put(&old, "day")).await?;
        let exported = exported(sandbox).await?;
        delete_and_wait(sandbox, &old).await?;
        until("the old member to be gone", TIMEOUT, async || {
            Ok(Poll::ready_if(old.pods().await?.is_empty(), String::new))
        })
        .await?;
        copy_over(snapshot.path(), &volume).await?;
        sandbox.kubectl(&["delete", "etcdbackup", "--all"], "").await?;
        sandbox.kubectl(&["create", "-f", "-"], &exported).await?;

        let new = sandbox.cluster("kv", with_kept_volumes()).await?;
        sandbox.kubectl(&["annotate", "etcd/kv", &format!("{TAKE_OVER}={}", old.uid)], "").await?;
        let message = new.condition(LATER_DATA).await?.message;
        sandbox.say(&message);
        ensure!(message.contains("took over volumes at revision 3"), "{message}");
        has_value(&new, "night").await?;
        sandbox.resolve(&new, "ignore-later-data").await?;
        new.until("the condition ends", TIMEOUT, has_no_condition).await?;

        until("all backups are found, and the final one is listed", TIMEOUT, async || {
            let all = request(sandbox.api::<Backup>().list(&ListParams::default())).await?;
            let all: Vec<_> = all.into_iter().map(|it| it.status.unwrap_or_default()).collect();
            let stored = [Some(BackupPhase::Stored), Some(BackupPhase::Verified)];
            let has_final = all.iter().any(|it| it.reason.as_deref() == Some("final"));
            let is_done = has_final && all.iter().all(|it| stored.contains(&it.phase));
            Ok(Poll::ready_if(is_done, || format!("{all:?}")))
        })
        .await?;
        restore(sandbox, "back", json!({"backup": "named"})).await?;
        has_value(&new, "evening").await
    })
    .await
}

fn with_kept_volumes() -> Value {
    let claim = storage("512Mi").get("volumeClaimTemplate").cloned();
    let storage = json!({"keep": true, "volumeClaimTemplate": claim});
    json!({"size": 1, "storage": storage, "backup": BackupStore::Volume.policy(&json!({}))})
}

fn has_no_condition(status: &ClusterStatus) -> bool {
    status.conditions.iter().all(|it| it.type_ != LATER_DATA)
}

async fn put(cluster: &TestCluster, value: &str) -> Result<()> {
    cluster.ready(1).await?;
    Box::pin(cluster.client()).await?.put(b"balance", value.as_bytes()).await?;
    Ok(())
}

async fn has_value(cluster: &TestCluster, expected: &str) -> Result<()> {
    cluster.ready(1).await?;
    let value = all_keys(cluster).await?.pop().context("no key")?.value;
    ensure!(value == expected.as_bytes(), "it is {}", String::from_utf8_lossy(&value));
    Ok(())
}

/// The name of the only member's claim.
async fn only_claim(cluster: &TestCluster) -> Result<String> {
    let member = cluster.ready(1).await?.names().pop_first().context("no member")?;
    Ok(api::names::objects::data_claim(&member))
}

/// The folder on this machine behind the only member's volume.
async fn member_volume(sandbox: &Sandbox, cluster: &TestCluster) -> Result<PathBuf> {
    let claim = only_claim(cluster).await?;
    let name =
        sandbox.kubectl(&["get", "pvc", &claim, "-o=jsonpath={.spec.volumeName}"], "").await?;
    let volume = ["get", "pv", name.trim(), "-o=jsonpath={.spec.local.path}"];
    let path = PathBuf::from(sandbox.kubectl(&volume, "").await?.trim());
    ensure!(path.join("data").is_dir(), "{} has no data", path.display());
    Ok(path)
}

/// Copies a data directory over another one with the same file names.
async fn copy_over(from: &std::path::Path, to: &std::path::Path) -> Result<()> {
    let mut copy = tokio::process::Command::new("cp");
    ensure!(copy.arg("--archive").arg(from.join("data")).arg(to).status().await?.success());
    Ok(())
}

/// The `Backup` objects without what Velero drops.
async fn exported(sandbox: &Sandbox) -> Result<String> {
    let backups = sandbox.api::<Backup>();
    until("the annotation", TIMEOUT, async || {
        let named = request(backups.get("named")).await?;
        Ok(Poll::ready_if(named.annotations().contains_key(STORED_AS), String::new))
    })
    .await?;
    let all = request(backups.list(&ListParams::default())).await?;
    let bare = all.into_iter().map(|backup| {
        let mut bare = Backup::new(&backup.name_any(), backup.spec);
        bare.metadata.labels = backup.metadata.labels;
        bare.metadata.annotations = backup.metadata.annotations;
        bare
    });
    Ok(json!({"apiVersion": "v1", "kind": "List", "items": bare.collect::<Vec<_>>()}).to_string())
}
