//! Deletes backups: one backup, all backups, by retention, and abandoned uploads.

use std::time::Duration;

use archive::{
    Result, abandoned, catalogue,
    layout::{ArchivePath, BackupId},
    prune::{self, Pruned},
    retention::Policy,
};
use archive_reader::{LogRule, Rules};
use jiff::{SignedDuration, Timestamp};

use super::{ClusterArchive, with_timeout};
use crate::retention::{carry_out, delete_discontinued_logs, with_store_time};

/// Thousands of deletions take minutes.
const DELETE_TIMEOUT: Duration = Duration::from_mins(10);
/// Backups that are deleted before the status is updated. The operator expects progress within a minute.
const BATCH: usize = 64;

impl ClusterArchive {
    pub(crate) async fn delete(&self, id: BackupId, uid: Option<&str>) -> Result<()> {
        let archive = self.archive_of(uid)?;
        let deletion = prune::delete(&*self.store, &archive, id);
        with_timeout(DELETE_TIMEOUT, "deleting the backup", deletion).await
    }

    /// Deletes all objects of this cluster. `on_progress` gets the number of backups that are left.
    pub(crate) async fn delete_all(&self, on_progress: impl Fn(u64)) -> Result<()> {
        with_timeout(DELETE_TIMEOUT, "deleting the archive", async {
            let backups = catalogue::list(&*self.store, &self.path).await?;
            let mut left = backups.len();
            for some in backups.chunks(BATCH) {
                let pruned =
                    prune::delete_all(&*self.store, &some.iter().collect::<Vec<_>>()).await;
                left -= pruned.deleted.len().min(left);
                on_progress(u64::try_from(left).unwrap_or(u64::MAX));
            }
            // If a backup could not be deleted, this call fails with the reason.
            prune::delete_archive(&**self.keyed.inner(), &self.path).await
        })
        .await
    }

    /// Deletes the backups that neither the policy keeps nor the change log needs. `log` is the retention of the log.
    pub(crate) async fn prune(
        &self,
        policy: &Policy,
        log: Option<SignedDuration>,
        now: Timestamp,
    ) -> Result<Pruned> {
        with_timeout(DELETE_TIMEOUT, "deleting old backups", async {
            let inventory = self.inventory().await?;
            let mut rules = Rules::new(*policy, now);
            rules.log = log.map_or(LogRule::Stored, LogRule::StoredAnd);
            rules.pinned = self.pins.of(&self.path);
            let rules = with_store_time(&*self.store, &inventory, rules).await?;
            let decision = inventory.decide(&rules);
            let pruned = carry_out(&*self.store, &inventory, &decision, rules.store_time).await?;
            delete_discontinued_logs(&self.keyed, &self.path, &inventory, log.is_some(), now)
                .await?;
            Ok(pruned)
        })
        .await
    }

    /// Removes abandoned uploads, also those of earlier clusters with the same name: their own sidecars are gone. Gives
    /// the number of removed uploads and objects.
    pub(crate) async fn remove_abandoned(&self, now: Timestamp) -> Result<usize> {
        with_timeout(DELETE_TIMEOUT, "removing abandoned uploads", async {
            let (namespace, cluster) = (self.path.namespace(), self.path.cluster());
            let folder = ArchivePath::folder_of_name(namespace, cluster)?;
            let found = abandoned::find(&*self.store, &folder, now).await?;
            abandoned::remove(&*self.store, &found).await
        })
        .await
    }
}
