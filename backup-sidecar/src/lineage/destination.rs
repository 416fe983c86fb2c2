//! Chooses the archive for a new run or session when there is no operator. etcd may have been restored since the last run.

use std::sync::Arc;

use archive::choosing::newest;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Manifest;
use archive::listing::catalogue;
use archive::stores::Store;
use etcd::ClusterId;

use super::{compare, owner::Owner, present::Present};
use crate::error::BackupError;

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
        let newest = newest::newest_whole(store, &backups).await;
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

    pub(crate) fn has_backup_of(&self, revision: u64) -> bool {
        self.latest.is_some_and(|latest| latest.revision() >= revision)
    }

    /// Whether etcd was restored since the newest backup and has kept its cluster ID.
    pub(crate) fn is_other_history(&self, present: &Present) -> bool {
        self.newest.as_ref().is_some_and(|newest| {
            newest.cluster.etcd_cluster_id.0 == present.cluster
                && newest.raft_applied_index > present.raft_index
        })
    }
}

/// Whether a restore would prefer a backup of another etcd cluster, as after a restore that was reverted. With a UID of
/// the user's choice, the other archives belong to other clusters.
pub(crate) async fn is_superseded(
    owner: &Owner,
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
) -> Result<bool, BackupError> {
    let Owner::ByEtcd { .. } = owner else { return Ok(false) };
    let newest = compare::newest_of_name(store, archive).await?;
    Ok(newest.is_some_and(|newest| newest.archive != *archive))
}
