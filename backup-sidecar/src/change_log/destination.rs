//! Chooses the archive for a new run or session when there is no operator. etcd may have been restored since the last run.

use std::sync::Arc;
use std::time::Duration;

use archive::{
    catalogue,
    layout::{ArchivePath, BackupId},
    log::RunId,
    manifest::Manifest,
    store::Store,
};
use etcd::ClusterId;
use tokio::time::timeout;

use super::begin::{Present, Written};
use super::memory::{LaterBackup, Memory};
use crate::backup::{Owner, compare};
use crate::error::BackupError;

/// The watch must also open while the store is down. A backup is then ordered, which notices an etcd that has gone back.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);
/// A new process has just read the end of the log, so the store is at worst slow.
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// The archive that this etcd cluster has used last.
pub(crate) struct Destination {
    cluster: ClusterId,
    archive: ArchivePath,
    newest: Option<Manifest>,
    /// The backup that a restore would prefer.
    latest: Option<BackupId>,
}

impl Destination {
    /// Call this before reading etcd's state, so that the newest backup is older than that state.
    pub(crate) async fn read(
        owner: &Owner,
        store: &dyn Store,
        cluster: ClusterId,
        in_use: Option<&ArchivePath>,
    ) -> Result<Self, BackupError> {
        let archive = owner.current_archive(store, cluster, in_use).await?;
        let backups = catalogue::list(store, &archive).await?;
        let newest = catalogue::newest_whole(store, &backups).await;
        let latest = match &newest {
            Ok(newest) => newest.as_ref().map(|it| it.listed.id),
            // A reader with other keys would still prefer it, and a new generation costs nothing.
            Err(_) if matches!(owner, Owner::ByEtcd { .. }) => {
                backups.iter().find(|it| it.flaw(None).is_none()).map(|it| it.id)
            }
            Err(_) => None,
        };
        let newest = newest.ok().flatten().map(|it| it.committed.manifest);
        Ok(Self { cluster, archive, newest, latest })
    }

    /// The archive in which a backup of the present state is the newest one.
    pub(crate) fn archive(
        &self,
        owner: &Owner,
        present: &Present,
    ) -> Result<ArchivePath, BackupError> {
        if present.cluster != self.cluster.0 {
            return Err(BackupError::new("OtherCluster", "etcd's cluster ID has just changed"));
        }
        let Some(latest) = self.latest.filter(|it| it.revision() > present.revision) else {
            return Ok(self.archive.clone());
        };
        owner.next_archive(self.cluster, &self.archive)?.ok_or_else(|| {
            let message = format!(
                "etcd is at revision {}, but the backup {} of {} has revision {} and would remain the latest one; if \
                 etcd was restored, pass another --uid",
                present.revision, latest, self.archive, latest.revision()
            );
            BackupError::permanent("OtherCluster", message)
        })
    }

    pub(super) fn has_backup_of(&self, revision: u64) -> bool {
        self.latest.is_some_and(|latest| latest.revision() >= revision)
    }

    /// Whether etcd was restored since the newest backup and has kept its cluster ID.
    pub(super) fn is_other_history(&self, present: &Present) -> bool {
        self.newest.as_ref().is_some_and(|newest| {
            newest.cluster.etcd_cluster_id.0 == present.cluster
                && newest.raft_applied_index > present.raft_index
        })
    }
}

/// How long a check of the backups may delay a watch.
pub(super) fn store_timeout(memory: &Memory) -> Duration {
    if memory.is_new_process() { FIRST_LIST_TIMEOUT } else { LIST_TIMEOUT }
}

/// Looks for a backup that was taken beyond the end of the log while etcd went unwatched.
pub(super) async fn later_backup(
    store: &dyn Store,
    archive: &ArchivePath,
    memory: &Memory,
) -> LaterBackup {
    let Some((run, written)) = memory.unwatched_since() else { return LaterBackup::None };
    match timeout(store_timeout(memory), backup_beyond(store, archive, run, &written)).await {
        Ok(Ok(Some(revision))) => LaterBackup::AtRevision(revision),
        Ok(Ok(None)) => LaterBackup::None,
        Ok(Err(_)) | Err(_) => LaterBackup::Unknown,
    }
}

/// The highest revision that was backed up during this run and that the log lacks.
async fn backup_beyond(
    store: &dyn Store,
    archive: &ArchivePath,
    run: RunId,
    written: &Written,
) -> archive::Result<Option<u64>> {
    let backups = catalogue::list(store, archive).await?.into_iter().map(|it| it.id);
    let of_run = backups.filter(|id| id.start().as_second() >= run.start().as_second());
    let Some(id) = of_run.max().filter(|id| id.revision() > written.end.revision) else {
        return Ok(None);
    };
    let manifest = catalogue::read(store, archive, id).await?.manifest;
    Ok((manifest.cluster.etcd_cluster_id.0 == written.cluster).then_some(id.revision()))
}

/// Whether a restore would prefer a backup of another etcd cluster, as after a restore that was reverted. With a UID of
/// the user's choice, the other archives belong to other clusters.
pub(crate) async fn is_superseded(
    owner: Option<&Owner>,
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
) -> Result<bool, BackupError> {
    let Some(Owner::ByEtcd { .. }) = owner else { return Ok(false) };
    let newest = compare::newest_of_name(store, archive).await?;
    Ok(newest.is_some_and(|newest| newest.archive != *archive))
}
