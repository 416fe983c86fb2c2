//! Records the revision at which a restored etcd continues, so that the next restore goes higher.
//!
//! Until that etcd has a backup, nothing else in the stores shows which revisions its clients have seen.

use archive::Result;
use archive::formats::layout::{BackupId, Raised};
use archive::listing::catalogue;

use super::ClusterArchive;
use super::both::{CopyArchive, Stores, empty_if_gone};

impl Stores<'_> {
    /// Returns the revision at which the restore named `by` may continue from this backup.
    pub(crate) async fn reserve_revisions(
        self,
        id: BackupId,
        uid: Option<&str>,
        by: &str,
    ) -> Result<u64> {
        // `holder` fails if the copy is needed and cannot be listed.
        let holder = self.holder(id, uid).await?;
        let archive = holder.archive_of(uid)?;
        holder.store.head(&archive.manifest(id)?).await?;
        // The lists are not merged, because each store can have other records for the same backup.
        let mut both = empty_if_gone(self.first.catalog().await)?;
        both.backups
            .extend(self.copy.and_then(CopyArchive::last_listed).unwrap_or_default().backups);
        let restore = Raised::number_of(by);
        let raised = Raised { revision: both.revision_for(restore), restore };
        // Read-only credentials are enough for a restore.
        if let Err(error) = catalogue::record_restore(&*holder.store, &archive, id, raised).await {
            tracing::warn!(backup = %id, "cannot record the restore, so the next one may use the same revisions: {error}");
        }
        Ok(raised.revision)
    }

    /// Records that this cluster continues at `revision`. The copy gets the record at once, because the first store may
    /// be lost with the cluster.
    pub(crate) async fn record_own_restore(self, revision: u64) -> Result<()> {
        // A copy that is down gets the first store's record when it is back.
        let in_copy = async {
            match self.copy.filter(|copy| !copy.has_failed()) {
                Some(copy) => copy.open()?.record_own_restore(revision).await,
                None => Ok(()),
            }
        };
        let (in_first, in_copy) = tokio::join!(self.first.record_own_restore(revision), in_copy);
        empty_if_gone(in_first).and(empty_if_gone(in_copy))
    }
}

impl ClusterArchive {
    /// The record goes with the newest backup, which retention keeps until the restored etcd has one.
    async fn record_own_restore(&self, revision: u64) -> Result<()> {
        let catalog = self.catalog_of(None).await?;
        let Some(newest) = catalog.latest() else { return Ok(()) };
        let raised = Raised { revision, restore: Raised::number_of(self.path.uid()) };
        catalogue::record_restore(&*self.store, &self.path, newest.id, raised).await
    }
}
