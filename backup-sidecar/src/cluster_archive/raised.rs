//! Records the revision at which a restored etcd continues, so that the next restore goes higher.
//!
//! Until that etcd has a backup, nothing else in the stores shows which revisions its clients have seen. Both stores get
//! the record at once, because the first may be lost with the cluster.

use std::time::Duration;

use archive::Result;
use archive::formats::layout::{ArchivePath, BackupId, Raised};
use archive::listing::catalogue;

use super::both::{CopyArchive, Stores, empty_if_gone};
use super::{ClusterArchive, with_timeout};

/// A restore waits for its record, and must also work from a store that stalls on writes.
const RECORD_TIMEOUT: Duration = Duration::from_secs(4);

impl Stores<'_> {
    /// Returns the revision at which the restore named `by` may continue from this backup.
    pub(crate) async fn reserve_revisions(
        self,
        id: BackupId,
        uid: Option<&str>,
        by: &str,
    ) -> Result<u64> {
        let archive = self.first.archive_of(uid)?;
        // This lists the copy, and fails if that is needed and does not answer.
        self.holder(id, uid).await?.store.head(&archive.manifest(id)?).await?;
        // The lists are not merged, because each store can have other records for the same backup.
        let mut both = empty_if_gone(self.first.catalog().await)?;
        both.backups
            .extend(self.copy.and_then(CopyArchive::last_listed).unwrap_or_default().backups);
        let restore = Raised::number_of(by);
        let raised = Raised { revision: both.revision_for(restore), restore };
        // Read-only credentials are enough for a restore.
        if let Err(error) = self.record(&archive, Some(id), raised).await {
            tracing::warn!(backup = %id, "cannot record the restore, so the next one may use the same revisions: {error}");
        }
        Ok(raised.revision)
    }

    /// Records that this cluster continues at `revision`.
    pub(crate) async fn record_own_restore(self, revision: u64) -> Result<()> {
        let own = self.first.path();
        self.record(own, None, Raised { revision, restore: Raised::number_of(own.uid()) }).await
    }

    async fn record(
        self,
        archive: &ArchivePath,
        id: Option<BackupId>,
        raised: Raised,
    ) -> Result<()> {
        let record_in = async |store: &ClusterArchive| {
            let recording = store.record_restore(archive, id, raised);
            empty_if_gone(with_timeout(RECORD_TIMEOUT, "recording the restore", recording).await)
        };
        let in_copy = async {
            match self.copy.filter(|copy| !copy.has_failed()) {
                Some(copy) => record_in(copy.open()?).await,
                None => Ok(()),
            }
        };
        let (in_first, in_copy) = tokio::join!(record_in(self.first), in_copy);
        in_first.and(in_copy)
    }
}

impl ClusterArchive {
    /// The record lasts as long as the backup that it goes with. So that is the restored one, which is pinned, or else
    /// the newest of the archive or of the name, which retention keeps until there is a later one.
    async fn record_restore(
        &self,
        archive: &ArchivePath,
        id: Option<BackupId>,
        raised: Raised,
    ) -> Result<()> {
        let backups = self.catalog().await?.backups;
        let best = backups
            .iter()
            .min_by_key(|it| (!it.is_good(), it.archive != *archive, Some(it.id) != id));
        let Some(backup) = best else { return Ok(()) };
        catalogue::record_restore(&*self.store, &backup.archive, backup.id, raised).await
    }
}
