//! The piece of work that runs, and its result.

use std::sync::Arc;
use std::time::Duration;

use archive::stores::Store;
use futures::FutureExt;
use futures::future::BoxFuture;
use jiff::Timestamp;
use tokio::time::Instant;

use super::failures::Work;
use super::queue::QueuedBackup;
use super::tasks::TaskResult;
use crate::backup::job::{BackupOutcome, Progress};
use crate::cluster_archive::Listing;
use crate::error::BackupError;

/// A backup without progress for this long is aborted. All timeouts within a backup are shorter.
const STALL_TIMEOUT: Duration = Duration::from_mins(5);

pub(super) enum WorkResult {
    StoreOpened(archive::Result<Arc<dyn Store>>),
    FirstListing(archive::Result<Listing>),
    Backup(Result<BackupOutcome, BackupError>),
    /// The first store has refused the backup, so it was taken again for the copy.
    BackupInCopy {
        refusal: BackupError,
        outcome: Result<BackupOutcome, BackupError>,
    },
    Task(Work, TaskResult),
    ArchiveDeleted(archive::Result<()>),
}

/// The piece of work that runs.
pub(super) struct Running {
    work: BoxFuture<'static, WorkResult>,
    pub(super) backup: Option<RunningBackup>,
    /// Whether an order may interrupt it.
    pub(super) is_cleanup: bool,
    /// A backup without progress for this long is aborted.
    stall_timeout: Duration,
}

pub(super) struct RunningBackup {
    pub(super) queued: QueuedBackup,
    pub(super) started: Timestamp,
    pub(super) since: Instant,
    pub(super) progress: Arc<Progress>,
    /// The progress that was last seen, and when it last changed.
    pub(super) seen: u64,
    pub(super) changed_at: Instant,
}

impl Running {
    pub(super) fn new(work: impl Future<Output = WorkResult> + Send + 'static) -> Self {
        Self { work: work.boxed(), backup: None, is_cleanup: false, stall_timeout: STALL_TIMEOUT }
    }

    /// Work that may take minutes and may be interrupted at any time: the next run does the rest.
    pub(super) fn cleanup(work: impl Future<Output = WorkResult> + Send + 'static) -> Self {
        Self { is_cleanup: true, ..Self::new(work) }
    }

    pub(super) fn is_backup(&self) -> bool {
        self.backup.is_some()
    }

    pub(super) async fn result(&mut self) -> WorkResult {
        (&mut self.work).await
    }

    /// Sets another timeout, which begins now.
    pub(super) fn set_stall_timeout(&mut self, timeout: Duration) {
        self.stall_timeout = timeout;
        if let Some(backup) = &mut self.backup {
            backup.changed_at = Instant::now();
        }
    }

    /// Whether a backup runs that made no progress within the timeout.
    pub(super) fn is_stalled(&mut self) -> bool {
        let Some(backup) = &mut self.backup else { return false };
        let now = backup.progress.total();
        if now != backup.seen {
            backup.seen = now;
            backup.changed_at = Instant::now();
        }
        backup.changed_at.elapsed() >= self.stall_timeout
    }

    /// When to check again whether the backup is stalled, or whether an order interrupts the work.
    pub(super) fn check_at<'a>(
        &self,
        orders: impl IntoIterator<Item = &'a QueuedBackup>,
    ) -> Instant {
        let changed_at = self.backup.as_ref().map(|backup| backup.changed_at);
        let stalls = changed_at.unwrap_or_else(Instant::now) + self.stall_timeout;
        let may_interrupt = |order: &&QueuedBackup| {
            self.is_cleanup || order.is_of_survivor() && order.not_before > Instant::now()
        };
        let due = orders.into_iter().filter(may_interrupt).map(|order| order.not_before);
        due.fold(stalls, Instant::min)
    }
}
