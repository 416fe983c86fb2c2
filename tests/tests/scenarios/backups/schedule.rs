//! Steps that show the schedule and retention.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::Backup;
use kube::api::ListParams;
use serde_json::{Value, json};
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, holds_for, request, until,
};

use super::{is_of, recorded};

/// The fields of the policy that [`oldest_are_deleted`] expects.
pub(super) fn frequent() -> Value {
    json!({"backupIntervalInSecond": 5, "maxBackups": 2})
}

/// Corresponds to the periodic backups in `TestBackupAndRestore` of the 2017 operator. Retention deletes the `Backup`
/// objects with the stored backups.
pub(super) async fn oldest_are_deleted(
    sandbox: &Sandbox,
    store: &BackupStore,
    cluster: &TestCluster,
) -> Result<()> {
    let writer = cluster.writer();
    let mut seen = BTreeSet::new();
    until("four backups, of which two are left", TIMEOUT, async || {
        let all = request(sandbox.api::<Backup>().list(&ListParams::default())).await?.items;
        let own = all.into_iter().filter(|backup| is_of(backup, cluster));
        let now: BTreeSet<String> = own.filter_map(|backup| backup.status?.id).collect();
        let status = cluster.status().await?.backup_service_status.unwrap_or_default();
        let archive = store.archive(sandbox, cluster).await?;
        let manifests = archive.iter().filter(|file| file.contains("/manifest-")).count();
        seen.extend(now.iter().cloned());
        let is_so = seen.len() >= 4 && now.len() <= 2 && status.backups == 2 && manifests <= 3;
        Ok(Poll::ready_if(is_so, || {
            format!("seen {seen:?}, now {now:?}, {manifests} manifests, {status:?}")
        }))
    })
    .await?;
    writer.finish().await.map(drop)
}

/// The cluster's schedule of five seconds is suspended, and `kept` is the ID of the only backup.
pub(super) async fn suspend_and_keep(
    sandbox: &Sandbox,
    store: &BackupStore,
    cluster: &TestCluster,
    kept: &str,
) -> Result<()> {
    let writer = cluster.writer();
    holds_for("no other backup is taken", Duration::from_secs(12), async || {
        let all = recorded(sandbox).await?;
        ensure!(all.iter().eq([kept]), "{all:?}");
        Ok(())
    })
    .await?;

    cluster.change(json!({"backup": {"suspend": false}})).await?;
    let mut seen = BTreeSet::new();
    until("retention has deleted two backups", TIMEOUT, async || {
        let now = recorded(sandbox).await?;
        seen.extend(now.iter().cloned());
        Ok(Poll::ready_if(seen.len() >= now.len() + 2, || format!("{now:?} of {seen:?}")))
    })
    .await?;
    let files = store.archive(sandbox, cluster).await?;
    let (_, start) = kept.split_once('-').context("no ID of a backup")?;
    ensure!(files.iter().any(|it| it.contains(start) && it.contains("data.db")), "{files:?}");
    writer.finish().await.map(drop)
}
