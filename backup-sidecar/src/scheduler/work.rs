//! Which piece of work starts next.

use std::sync::Arc;
use std::time::Duration;

use api::sidecar_protocol::RequestState;
use archive::formats::manifest::Reason;
use archive::stores::Store;
use archive_reader::reason_name;
use futures::FutureExt;
use tokio::time::Instant;

use super::failures::Work;
use super::queue::{Origin, QueuedBackup, order_status};
use super::running::{Running, RunningBackup, WorkResult};
use super::state::Scheduler;
use crate::backup::job::{BackupJob, BackupRunner, Progress};
use crate::cluster_archive::ClusterArchive;
use crate::error::BackupError;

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
                // No order may interrupt it: it shows which orders an earlier process has completed.
                let listing = async move { WorkResult::FirstListing(archive.list().await) };
                self.running = Some(Running::new(listing));
            }
        } else if !self.deletion_replies.is_empty() {
            self.start_archive_deletion(archive);
        } else if let Some(backup) = self.next_backup(now) {
            self.start_backup(&archive, backup);
        } else {
            self.start_due_task(archive, now);
        }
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
            // It is not known what was deleted so far, so the backups are listed again.
            self.run_after(Work::List, Duration::ZERO);
        }
    }

    /// Orders come first, and among them a survivor's. Retention comes before a scheduled backup, to make room in a full
    /// store.
    fn next_backup(&mut self, now: Instant) -> Option<QueuedBackup> {
        if !self.takes_backups() {
            return None;
        }
        let due = self.queue.iter().enumerate().filter(|(_, order)| order.not_before <= now);
        if let Some((place, _)) = due.min_by_key(|(_, order)| !order.is_of_survivor()) {
            return self.queue.remove(place);
        }
        if self.is_due(Work::Retention, now) {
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

    /// A cluster is down until the backup of its survivor is stored, so that one may go to the copy.
    fn fallback(&self, job: &BackupJob) -> Option<(Arc<dyn BackupRunner>, Arc<dyn Store>)> {
        if job.reason != Reason::BeforeRecovery {
            return None;
        }
        let copy = self.shared.copy.as_ref()?.archive.get()?;
        Some((self.copy_runner.clone()?, copy.store().clone()))
    }

    fn start_backup(&mut self, archive: &Arc<ClusterArchive>, queued: QueuedBackup) {
        let Some(runner) = self.context.runner.clone() else { return };
        let (store, job) = (archive.store().clone(), queued.job.clone());
        let progress = Arc::new(Progress::default());
        let counted = progress.clone();
        let reason = reason_name(job.reason);
        tracing::info!(reason, request = job.request.as_deref(), "taking a backup");
        let fallback = self.fallback(&job);
        let mut running = Running::new(async move {
            match (runner.run(store, job.clone(), counted.clone()).await, fallback) {
                (Err(refusal), Some((runner, copy))) if is_full_or_gone(&refusal) => {
                    let outcome = runner.run(copy, job, counted).await;
                    WorkResult::BackupInCopy { refusal, outcome }
                }
                (outcome, _) => WorkResult::Backup(outcome),
            }
        });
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
    }
}

/// Such a store has answered, so it hides no newer data.
fn is_full_or_gone(refusal: &BackupError) -> bool {
    matches!(refusal.reason, "Full" | "NoBucket")
}
