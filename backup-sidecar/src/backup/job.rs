//! The interface between the scheduler and the code that takes a backup.
//!
//! One call is one attempt. It ends with every byte stored and the manifest committed, or with a backup that no list
//! shows. A backup that is read back is committed before that check, so it stays listed if the check fails. The
//! scheduler decides when to start and when to retry.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use archive::base::digest::Digest;
use archive::formats::manifest::{Manifest, Reason};
use archive::stores::{Moved, Store};
use archive_reader::KeyDrop;
use async_trait::async_trait;
use etcd::ClusterId;
use jiff::Timestamp;

use crate::error::BackupError;

/// Takes backups. A trait because the tests of the scheduler have their own implementation.
#[async_trait]
pub trait BackupRunner: Send + Sync {
    /// Takes one backup. All waits within have timeouts. If the future is dropped before the manifest is committed, no
    /// list shows the backup.
    async fn run(
        &self,
        store: Arc<dyn Store>,
        job: BackupJob,
        progress: Arc<Progress>,
    ) -> Result<BackupOutcome, BackupError>;
}

/// Which backup to take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupJob {
    /// Only [`Reason::Scheduled`] may end as [`BackupOutcome::Unchanged`]. The reason also decides how a member
    /// is chosen, whether the rate limit applies, and whether the backup is read back.
    pub reason: Reason,
    /// The ID of the order, for the manifest.
    pub request: Option<String>,
    /// Client URL of the member to take the snapshot from, even without quorum. Default: the runner chooses.
    pub member: Option<String>,
    /// The ID of the etcd cluster that the snapshot must come from, if the job requires one.
    pub cluster: Option<ClusterId>,
}

impl BackupJob {
    /// The start of the ID of every order that the change log makes.
    pub const LOG_ORDER: &str = "log-";

    /// Whether the change log ordered this backup.
    pub fn is_for_log(&self) -> bool {
        self.request.as_deref().is_some_and(|id| id.starts_with(Self::LOG_ORDER))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum BackupOutcome {
    Stored {
        manifest: Box<Manifest>,
        /// The SHA-256 of the manifest's bytes.
        digest: Digest,
        /// When the backup was read back and found good, if it was.
        verified: Option<Timestamp>,
        /// Set if most keys of the backup before have vanished. A scheduler finds that in its own listing.
        key_drop: Option<Box<KeyDrop>>,
    },
    /// Nothing has changed since the last backup, so nothing was written.
    Unchanged,
}

/// Counts how far an attempt is. The counts only grow, except `expected`.
#[derive(Debug, Default)]
pub struct Progress {
    received: AtomicU64,
    stored: AtomicU64,
    read_back: AtomicU64,
    expected: AtomicU64,
    stages: AtomicU64,
    uploads: Mutex<Vec<Moved>>,
    is_hurried: AtomicBool,
}

impl Progress {
    /// Counts bytes of the database that came from etcd.
    pub fn add_received(&self, bytes: u64) {
        self.received.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts bytes that an upload has accepted.
    pub fn add_stored(&self, bytes: u64) {
        self.stored.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records how many stored bytes were read back so far.
    pub(crate) fn set_read_back(&self, bytes: u64) {
        self.read_back.fetch_max(bytes, Ordering::Relaxed);
    }

    /// The bytes that came from etcd, plus those read back from the store for verification. The deletion of a Cluster
    /// waits for its final backup only while this count grows.
    pub(crate) fn read(&self) -> u64 {
        self.received().saturating_add(self.read_back.load(Ordering::Relaxed))
    }

    /// Announces how many more bytes will come from etcd. Some may have come already, because an attempt starts over
    /// with another member if the first one fails.
    pub fn expect_bytes(&self, bytes: u64) {
        self.expected.store(self.received().saturating_add(bytes), Ordering::Relaxed);
    }

    /// The bytes that will come from etcd in all; 0 while that is not known.
    pub fn expected(&self) -> u64 {
        self.expected.load(Ordering::Relaxed)
    }

    /// The bytes that are still to come from etcd, or `None` if that is unknown or all have come.
    pub(crate) fn remaining(&self) -> Option<u64> {
        self.expected().checked_sub(self.received()).filter(|bytes| *bytes > 0)
    }

    pub fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    /// Adds an upload's live byte counter to [`Self::sent`]. Unlike `stored`, that counter also grows within a part of
    /// a multipart upload, which can take minutes on a slow connection.
    pub fn watch(&self, upload: Moved) {
        self.uploads().push(upload);
    }

    /// The bytes that were sent to the store.
    pub fn sent(&self) -> u64 {
        self.uploads().iter().map(Moved::count).fold(0, u64::wrapping_add)
    }

    fn uploads(&self) -> MutexGuard<'_, Vec<Moved>> {
        self.uploads.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a step that the byte counts do not show, so that the attempt does not look stuck.
    pub fn next_stage(&self) {
        self.stages.fetch_add(1, Ordering::Relaxed);
    }

    /// Lifts the rate limit on reading from etcd for the rest of this attempt, because an order that is exempt from the
    /// limit waits behind it.
    pub(crate) fn hurry(&self) {
        self.is_hurried.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_hurried(&self) -> bool {
        self.is_hurried.load(Ordering::Relaxed)
    }

    /// A number that changes whenever the attempt makes progress. Reading back counts through [`Self::next_stage`].
    pub fn total(&self) -> u64 {
        let counts = [&self.received, &self.stored, &self.stages];
        let counts = counts.map(|count| count.load(Ordering::Relaxed));
        counts.into_iter().fold(self.sent(), u64::wrapping_add)
    }
}

#[cfg(test)]
mod tests {
    use archive::stores::objects::Objects;

    use super::*;

    #[tokio::test]
    async fn what_leaves_for_the_store_and_each_stage_count_as_movement() {
        let progress = Progress::default();
        let key = "v1/plum".parse().unwrap();
        let mut upload = Objects::memory().begin_upload(&key, None).await.unwrap();
        progress.watch(upload.moved());
        assert_eq!(progress.total(), 0);
        upload.write(vec![7; 4 << 20].into()).await.unwrap();
        let total = progress.total();
        assert!(total > 0, "though nothing was counted as stored");
        progress.next_stage();
        assert_eq!(progress.total(), total + 1);
    }
}
