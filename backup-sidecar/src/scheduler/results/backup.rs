//! Handles the result of an attempt to take a backup.

use api::sidecar_protocol::{BackupRequest, RequestState};
use archive::formats::manifest::Reason;
use archive_reader::Backup;
use schedule::Last;
use std::time::Duration;

use tokio::time::Instant;

use super::super::backoff::backoff;
use super::super::failures::Work;
use super::super::messages::Refusal;
use super::super::presence;
use super::super::queue::{Origin, QueuedBackup, order_status};
use super::super::running::RunningBackup;
use super::super::state::Scheduler;
use crate::backup::job::BackupOutcome;
use crate::error::BackupError;

impl Scheduler {
    pub(super) fn backup_ended(
        &mut self,
        backup: RunningBackup,
        outcome: Result<BackupOutcome, BackupError>,
    ) {
        if matches!(outcome, Ok(BackupOutcome::Stored { .. })) {
            self.failures.clear(Work::Write);
            self.change_check(|check| check.is_outdated = true);
        }
        self.publish_no_backup_runs();
        // The log may have more than the survivor of a recovery, so it does not give way to that backup.
        if outcome.as_ref().is_err_and(|problem| problem.reason == "Full")
            && backup.queued.job.reason != Reason::BeforeRecovery
            && self.has_defaults()
        {
            let size = self.expected_size().max(backup.progress.sent());
            self.refused_size = Some(size.saturating_add(size / 2));
            self.run_after(Work::Retention, Duration::ZERO);
        } else {
            self.refused_size = None;
        }
        match outcome {
            Ok(outcome) => self.backup_succeeded(backup, outcome),
            Err(problem) => self.backup_failed(backup.queued, &problem),
        }
    }

    /// The order is done if the copy has its backup. The first store still counts as failing.
    pub(super) fn backup_in_copy_ended(
        &mut self,
        backup: QueuedBackup,
        refusal: &BackupError,
        outcome: Result<BackupOutcome, BackupError>,
    ) {
        self.publish_no_backup_runs();
        let copy = self.shared.copy.as_ref().and_then(|copy| copy.archive.get());
        match (outcome, copy) {
            (Ok(BackupOutcome::Stored { manifest, digest, verified, .. }), Some(copy)) => {
                tracing::info!(backup = %manifest.id, "the backup is stored in the copy only");
                let known = copy.remember(&manifest, digest, verified);
                self.attempt_failed(Work::Backup, refusal);
                if self.retry.is_none() {
                    self.back_up_after(presence::INTERVAL);
                }
                self.answer_callers(backup, Some(&known));
            }
            (Err(problem), _) => {
                let message = format!("{refusal}; the copy did not take it either: {problem}");
                self.backup_failed(backup, &BackupError::new(refusal.reason, message));
            }
            (Ok(_), _) => self.backup_failed(backup, refusal),
        }
    }

    pub(in crate::scheduler) fn publish_no_backup_runs(&self) {
        self.context.metrics.set_running(false);
        self.shared.status.set_running(None);
        self.shared.status.update(|status| status.running = None);
    }

    fn backup_succeeded(&mut self, backup: RunningBackup, outcome: BackupOutcome) {
        let finished = self.context.clock.now();
        self.last = Some(Last { started: backup.started, finished });
        let known = match outcome {
            BackupOutcome::Unchanged => {
                self.context.metrics.unchanged();
                tracing::info!("nothing has changed since the last backup");
                None
            }
            BackupOutcome::Stored { manifest, digest, verified, .. } => {
                let took = backup.since.elapsed();
                self.context.metrics.stored(manifest.raw.size, manifest.stored.size, took);
                let (id, seconds) = (manifest.id.to_string(), took.as_secs_f64());
                tracing::info!(backup = id, seconds, "the backup is stored");
                let archive = self.shared.archive.get();
                archive.map(|archive| archive.remember(&manifest, digest, verified))
            }
        };
        if let (Some(known), Some(listing)) = (&known, &mut self.listing) {
            let place = listing.own.partition_point(|other| other.id > known.id);
            listing.own.insert(place, known.clone());
            self.watched.get_or_insert(known.id);
            self.run_after(Work::Retention, Duration::ZERO);
        }
        if let Some(known) = &known {
            self.look_for_drop(known);
        }
        self.note_backed_up(known.is_some());
        self.loss_replaced();
        self.retry = None;
        self.failures.clear(Work::Backup);
        if self.failures.has(Work::List) {
            self.run_after(Work::List, Duration::ZERO);
        }
        self.publish();
        self.schedule_next();
        self.answer_callers(backup.queued, known.as_deref());
        self.remove_stored_orders();
    }

    fn answer_callers(&self, backup: QueuedBackup, known: Option<&Backup>) {
        let Some(known) = known else {
            // Only a scheduled backup may end as unchanged.
            let problem =
                BackupError::new("Unchanged", "the backup was not written; request it again");
            return self.refuse(backup, &Refusal::Failed(problem));
        };
        match backup.origin {
            Origin::Schedule => {}
            Origin::Order(id) => {
                let status = order_status(&id, RequestState::Stored, None);
                let backup = Some(known.stored.clone());
                let received = known.stored.raw_size;
                let status = BackupRequest { backup, received, ..status };
                self.shared.status.set_order(status, None);
            }
            Origin::Now(replies) => {
                for reply in replies {
                    drop(reply.send(Ok(known.id)));
                }
            }
        }
    }

    fn backup_failed(&mut self, backup: QueuedBackup, problem: &BackupError) {
        self.attempt_failed(Work::Backup, problem);
        // A later attempt may find etcd unchanged, which shows nothing about the store.
        if self.failures.is_backup_refused() && !self.failures.has(Work::Write) {
            self.run_after(Work::Write, Duration::ZERO);
        }
        match &backup.origin {
            Origin::Schedule => self.retry = Some(for_retry(backup)),
            Origin::Now(_) => self.refuse(backup, &Refusal::Failed(problem.clone())),
            Origin::Order(_) if problem.is_final => {
                self.refuse(backup, &Refusal::Failed(problem.clone()));
            }
            Origin::Order(id) => {
                let message = Some(problem.message.clone());
                let status = order_status(id, RequestState::Pending, message);
                self.shared.status.set_order(status, None);
                self.queue.push_back(for_retry(backup));
            }
        }
    }

    /// Ends the failure of a refused backup, unless that is still being retried.
    pub(in crate::scheduler) fn store_accepts_writes(&mut self) {
        if self.failures.is_backup_refused() && self.retry.is_none() && self.queue.is_empty() {
            self.failures.clear(Work::Backup);
            self.context.metrics.recovered();
        }
    }

    pub(in crate::scheduler) fn abort_stalled_backup(&mut self) {
        if let Some(backup) = self.running.take().and_then(|running| running.backup) {
            let problem = BackupError::new(
                "Stalled",
                "the backup has made no progress for several minutes; check that etcd and the store are responding",
            );
            self.backup_ended(backup, Err(problem));
        }
    }
}

fn for_retry(backup: QueuedBackup) -> QueuedBackup {
    let failures = backup.failures.saturating_add(1);
    let not_before = Instant::now() + backoff(failures);
    QueuedBackup { failures, not_before, ..backup }
}
