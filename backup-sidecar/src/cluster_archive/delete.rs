//! Deletes backups: one backup, all backups, by retention, and abandoned uploads.

use std::time::Duration;

use archive::Result;
use archive::deleting::abandoned;
use archive::deleting::prune::{self, Pruned};
use archive::deleting::retention::Policy;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::listing::catalogue;
use archive_reader::{Inventory, LogRule, Rules};
use jiff::{SignedDuration, Timestamp};

use super::{ClusterArchive, with_timeout};
use crate::retention::room::{self, Room, Yields};
use crate::retention::{carry_out, delete_discontinued_logs, with_store_time};

/// Thousands of deletions take minutes.
const DELETE_TIMEOUT: Duration = Duration::from_mins(10);
/// Backups that are deleted before the status is updated. The operator expects progress within a minute.
const BATCH: usize = 64;

impl ClusterArchive {
    /// Deletes one backup of this cluster, or with `uid`, of an earlier cluster of the same name.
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
            for batch in backups.chunks(BATCH) {
                let pruned =
                    prune::delete_all(&*self.store, &batch.iter().collect::<Vec<_>>()).await;
                left -= pruned.deleted.len().min(left);
                on_progress(u64::try_from(left).unwrap_or(u64::MAX));
            }
            // This deletes the rest, and fails with the reason if a backup could not be deleted. The encryption layer
            // would hide unencrypted change logs, so `inner` bypasses it.
            prune::delete_archive(&**self.keyed.inner(), &self.path).await
        })
        .await
    }

    /// Deletes the backups that neither the policy keeps nor the change log needs as a starting point. `log_retention`
    /// is how far back the log must reach, and `None` if the log is not enabled.
    pub(crate) async fn prune(
        &self,
        policy: &Policy,
        log_retention: Option<SignedDuration>,
        now: Timestamp,
    ) -> Result<Pruned> {
        with_timeout(DELETE_TIMEOUT, "deleting old backups", async {
            // This lists only the archive of this cluster's UID, so the backups of earlier clusters stay.
            let inventory = self.inventory().await?;
            let rules = self.rules(&inventory, policy, log_retention, now).await?;
            let decision = inventory.decide(&rules);
            // Deletes the backups that the decision does not keep.
            let pruned = carry_out(&*self.store, &inventory, &decision).await?;
            // A change log that was turned off, or replaced by an encrypted log, has no writer that would prune it.
            // `delete_discontinued_logs` takes the local time, because it reads the store's clock itself.
            let is_log_enabled = log_retention.is_some();
            delete_discontinued_logs(&self.keyed, &self.path, &inventory, is_log_enabled, now)
                .await?;
            Ok(pruned)
        })
        .await
    }

    /// Like [`Self::prune`], but deletes only to end the shortage of `room`, and also what only the defaults keep.
    pub(crate) async fn make_room(
        &self,
        policy: &Policy,
        (log_retention, yields): (Option<SignedDuration>, Yields),
        room: &mut Room,
        now: Timestamp,
    ) -> Result<Pruned> {
        with_timeout(DELETE_TIMEOUT, "making room on the volume", async {
            let rules = self.rules(&self.inventory().await?, policy, log_retention, now).await?;
            room::make((&*self.store, &self.path), || self.inventory(), &rules, yields, room).await
        })
        .await
    }

    async fn rules(
        &self,
        inventory: &Inventory,
        policy: &Policy,
        log_retention: Option<SignedDuration>,
        now: Timestamp,
    ) -> Result<Rules> {
        let mut rules = Rules::new(*policy, now);
        // Both rules keep the backups from which the stored changes are replayed. `StoredAnd` also keeps those that
        // the log needs to reach back for `log_retention`.
        rules.log = log_retention.map_or(LogRule::Stored, LogRule::StoredAnd);
        // Backups that clients have read recently stay, because a restore may be running.
        rules.pinned = self.pins.of(&self.path);
        // The store dates its objects, so their ages need the store's clock.
        with_store_time(&*self.store, inventory, rules).await
    }

    /// Removes abandoned uploads, also those of earlier clusters with the same name: their own sidecars are gone.
    /// Returns the number of removed uploads and objects.
    pub(crate) async fn remove_abandoned(&self, now: Timestamp) -> Result<usize> {
        with_timeout(DELETE_TIMEOUT, "removing abandoned uploads", async {
            let (namespace, cluster) = (self.path.namespace(), self.path.cluster());
            let folder = ArchivePath::folder_of_name(namespace, cluster)?;
            let uploads = abandoned::find(&*self.store, &folder, now).await?;
            abandoned::remove(&*self.store, &uploads).await
        })
        .await
    }
}
