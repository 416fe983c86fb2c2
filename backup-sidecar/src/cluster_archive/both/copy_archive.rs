//! The sidecar's access to the copy.
//!
//! The copy may be slow or down, and that must not hold up requests. So it is opened in the background, and its last
//! list of backups is remembered.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use archive::formats::layout::{ArchivePath, BackupId};
use archive::{Error, Result};
use archive_reader::Catalog;
use tokio::time::{Instant, timeout};

use super::preference::empty_if_gone;
use crate::clock::latch::Latch;
use crate::cluster_archive::{ClusterArchive, with_timeout};

/// How long a request waits for the copy's list. The operator waits 20 seconds for the whole answer.
pub(super) const LIST_TIMEOUT: Duration = Duration::from_secs(8);
/// How long [`CopyArchive::opened`] waits. After a start, a backup may need the copy before it is open.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);
const OPEN_INTERVAL: Duration = Duration::from_millis(20);
/// After a failure, requests use the last list for this long.
const PAUSE: Duration = Duration::from_secs(20);

/// The cluster's archive (its backups and its change log) in the copy.
#[derive(Debug, Default)]
pub(crate) struct CopyArchive {
    /// Set once the store is open.
    pub(crate) archive: OnceLock<Arc<ClusterArchive>>,
    /// Asks the task that copies for another round. Set if a backup was added or deleted since the last round began, or
    /// its state has changed, as by a drill or a request to keep it. Otherwise the task may skip a round.
    pub(crate) needs_round: AtomicBool,
    last: Mutex<LastListing>,
    /// Done when nobody should wait for the first listing any longer.
    first_listing: Latch,
}

#[derive(Debug, Default)]
struct LastListing {
    /// The result of the last listing that succeeded.
    catalog: Option<Catalog>,
    /// When and why the most recent listing has failed. A success clears it.
    failure: Option<(Instant, Error)>,
}

impl CopyArchive {
    /// Returns the archive, or an error if the store is not open yet. Makes no request.
    pub(crate) fn open(&self) -> Result<&Arc<ClusterArchive>> {
        self.archive
            .get()
            .ok_or_else(|| Error::Unavailable("the copy could not be opened yet".into()))
    }

    /// Like [`Self::open`], but gives a sidecar that has just started a moment to open the store.
    pub(crate) async fn opened(&self) -> Result<&Arc<ClusterArchive>> {
        let opening = async {
            while self.open().is_err() {
                tokio::time::sleep(OPEN_INTERVAL).await;
            }
        };
        timeout(OPEN_TIMEOUT, opening).await.ok();
        self.open()
    }

    /// Lists the backups of all clusters with this name, and remembers the result. `limit` is the timeout. While the
    /// store is not open, this fails at once and does not count as a listing.
    pub(crate) async fn refresh(&self, limit: Duration) -> Result<Catalog> {
        let listed = with_timeout(limit, "listing the copy", self.open()?.catalog()).await;
        // A bucket that no longer exists counts as empty, not as a failure.
        let listed = empty_if_gone(listed);
        let mut last = self.last();
        last.failure = listed.as_ref().err().map(|error| (Instant::now(), error.clone()));
        if let Ok(catalog) = &listed {
            last.catalog = Some(catalog.clone());
        }
        self.first_listing.mark_done();
        listed
    }

    /// Waits for the first `refresh` to end, so that `last_listed` can have a result. After one timeout, nobody waits
    /// again.
    pub(crate) async fn await_first_listing(&self, limit: Duration) {
        timeout(limit, self.first_listing.wait()).await.ok();
        self.first_listing.mark_done();
    }

    /// The result of the last listing that succeeded.
    pub(crate) fn last_listed(&self) -> Option<Catalog> {
        self.last().catalog.clone()
    }

    /// The backups of all other UIDs with this name in the last listing that succeeded. They count as earlier clusters.
    pub(crate) fn earlier(&self) -> BTreeSet<(ArchivePath, BackupId)> {
        let this_cluster = self.archive.get().map(|archive| archive.path());
        let last = self.last();
        let backups = last.catalog.iter().flat_map(|catalog| &catalog.backups);
        let earlier = backups.filter(|backup| Some(&backup.archive) != this_cluster);
        earlier.map(|backup| (backup.archive.clone(), backup.id)).collect()
    }

    /// Lists the backups for a request. While the copy fails, this returns its last list, so that a recovery waits for
    /// a backup that only the copy has instead of restoring an older backup.
    pub(super) async fn catalog(&self) -> Result<Catalog> {
        let recent_failure = self.last().failure.clone().filter(|(time, _)| time.elapsed() < PAUSE);
        let listed = match recent_failure {
            Some((_, error)) => Err(error),
            None => self.refresh(LIST_TIMEOUT).await,
        };
        listed.or_else(|error| self.last().catalog.clone().ok_or(error))
    }

    /// Whether the most recent listing has failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.last().failure.is_some()
    }

    fn last(&self) -> MutexGuard<'_, LastListing> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_copy_that_is_down_from_the_start_is_awaited_only_once() {
        let copy = CopyArchive::default();
        assert_eq!(copy.await_first_listing(LIST_TIMEOUT).now_or_never(), None);
        copy.await_first_listing(LIST_TIMEOUT).await;
        assert_eq!(copy.await_first_listing(LIST_TIMEOUT).now_or_never(), Some(()));
    }
}
