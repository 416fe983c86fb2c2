//! Which piece of work starts next.

use std::sync::Arc;
use std::time::Duration;

use api::sidecar::RequestState;
use archive_reader::reason_name;
use futures::FutureExt;
use tokio::time::Instant;

use super::queue::{Origin, QueuedBackup, order_status};
use super::running::{Running, RunningBackup, WorkResult};
use super::state::Scheduler;
use crate::backup::job::Progress;
use crate::cluster_archive::ClusterArchive;

/// How often abandoned uploads are removed and the backups are listed again.
const CLEANUP_INTERVAL: Duration = Duration::from_hours(1);
/// How often a read-only sidecar lists the backups again.
const READ_ONLY_LIST_INTERVAL: Duration = Duration::from_mins(5);

impl Scheduler {
    /// Starts the next piece of work, if any is due.
    pub(super) fn start_next(&mut self) {
        let now = Instant::now();
        let Some(archive) = self.shared.archive.get().cloned() else {
            if now >= self.store_retry_at {
                let open = (self.context.open)();
                self.running = Some(Running::new(open.map(WorkResult::StoreOpened)));
            }
            return;
        };
        if self.listing.is_none() {
            if now >= self.store_retry_at {
                self.start_listing(archive);
            }
        } else if !self.deletion_replies.is_empty() {
            self.start_archive_deletion(archive);
        } else if let Some(backup) = self.next_backup(now) {
            self.start_backup(&archive, backup);
        } else if self.prune_is_due && self.takes_backups() {
            self.start_pruning(archive);
        } else if now >= self.cleanup_at {
            self.start_cleanup(archive);
        }
    }

    pub(super) fn start_listing(&mut self, archive: Arc<ClusterArchive>) {
        let work = async move { WorkResult::Listed(archive.list().await) };
        // No order may interrupt the first listing: it shows which orders an earlier process has completed.
        let is_first = self.listing.is_none();
        self.running = Some(if is_first { Running::new(work) } else { Running::cleanup(work) });
    }

    fn start_archive_deletion(&mut self, archive: Arc<ClusterArchive>) {
        let (status, log) = (self.shared.status.clone(), self.shared.log.clone());
        let on_progress = move |left| status.update(|status| status.backups = left);
        let deletion = async move {
            log.end().await;
            archive.delete_all(on_progress).await
        };
        self.running = Some(Running::new(deletion.map(WorkResult::ArchiveDeleted)));
    }

    /// Interrupts cleanup when an order is due. A cluster that is deleted or recovered waits a minute for its last
    /// backup, and cleanup may take ten.
    pub(super) fn interrupt_cleanup(&mut self) {
        let now = Instant::now();
        if self.queue.iter().all(|order| order.not_before > now) {
            return;
        }
        if self.running.take_if(|running| running.is_cleanup).is_some() {
            self.prune_is_due = true;
            // It is not known what was deleted so far, so the backups are listed again.
            self.cleanup_at = now;
        }
    }

    /// Orders come first. Retention comes before a scheduled backup, to make room in a full store.
    fn next_backup(&mut self, now: Instant) -> Option<QueuedBackup> {
        if !self.takes_backups() {
            return None;
        }
        if let Some(place) = self.queue.iter().position(|order| order.not_before <= now) {
            return self.queue.remove(place);
        }
        if self.prune_is_due {
            return None;
        }
        match self.retry.take_if(|backup| backup.not_before <= now) {
            Some(backup) => Some(backup),
            None if self.retry.is_some() => None,
            None => {
                let is_due = self.timer.is_some_and(|timer| timer.is_due(self.context.clock.now()));
                is_due.then(QueuedBackup::scheduled)
            }
        }
    }

    fn start_backup(&mut self, archive: &Arc<ClusterArchive>, queued: QueuedBackup) {
        let Some(runner) = self.context.runner.clone() else { return };
        let (store, job) = (archive.store().clone(), queued.job.clone());
        let progress = Arc::new(Progress::default());
        let counted = progress.clone();
        let reason = reason_name(job.reason);
        let mut running =
            Running::new(async move { WorkResult::Backup(runner.run(store, job, counted).await) });
        if let Origin::Order(id) = &queued.origin {
            let status = order_status(id, RequestState::Uploading, None);
            self.shared.status.set_order(status, Some(progress.clone()));
        }
        self.shared.status.set_running(Some(progress.clone()));
        let now = Instant::now();
        let started = self.context.clock.now();
        running.backup =
            Some(RunningBackup { queued, started, since: now, progress, seen: 0, changed_at: now });
        self.running = Some(running);
        self.context.metrics.set_running(true);
        self.shared.status.update(|status| status.running = Some(reason.to_owned()));
        tracing::info!(reason, "taking a backup");
    }

    fn start_pruning(&mut self, archive: Arc<ClusterArchive>) {
        self.prune_is_due = false;
        let (policy, now) = (self.context.retention, self.context.clock.now());
        let log = self.shared.log.keep();
        let pruning = async move { WorkResult::Pruned(archive.prune(&policy, log, now).await) };
        self.running = Some(Running::cleanup(pruning));
    }

    /// Removes abandoned uploads; the backups are listed again after that.
    fn start_cleanup(&mut self, archive: Arc<ClusterArchive>) {
        let now = self.context.clock.now();
        if self.takes_backups() {
            self.cleanup_at = Instant::now() + CLEANUP_INTERVAL;
            let removal =
                async move { WorkResult::AbandonedRemoved(archive.remove_abandoned(now).await) };
            self.running = Some(Running::cleanup(removal));
        } else {
            self.cleanup_at = Instant::now() + READ_ONLY_LIST_INTERVAL;
            self.start_listing(archive);
        }
    }
}
