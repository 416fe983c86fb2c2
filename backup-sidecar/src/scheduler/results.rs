//! Handles the result of a piece of work.

mod backup;
mod key_drop;
mod loss;
mod proof;
mod publish;

use std::sync::Arc;

use api::sidecar_protocol::{RequestState, SidecarStatus};
use archive::formats::{keyed::Keyed, manifest::Encryption};
use archive::stores::Store;
use archive_reader::Backup;
use jiff::Timestamp;
use schedule::Last;
use tokio::time::Instant;

use super::backoff::backoff;
use super::failures::{Failures, Work};
use super::messages::Refusal;
use super::queue::{Origin, order_status};
use super::running::WorkResult;
use super::state::{Scheduler, SchedulerContext};
use crate::cluster_archive::{ClusterArchive, Listing, both::empty_if_gone};
use crate::error::BackupError;

impl Scheduler {
    pub(super) fn handle_result(&mut self, result: WorkResult) {
        let backup = self.running.take().and_then(|running| running.backup);
        match (result, backup) {
            (WorkResult::Backup(outcome), Some(backup)) => self.backup_ended(backup, outcome),
            (WorkResult::BackupInCopy { refusal, outcome }, Some(backup)) => {
                self.backup_in_copy_ended(backup.queued, &refusal, outcome);
            }
            // Unreachable: `start_backup` sets both.
            (WorkResult::Backup(_) | WorkResult::BackupInCopy { .. }, None) => {}
            (WorkResult::StoreOpened(outcome), _) => self.store_opened(outcome),
            (WorkResult::FirstListing(outcome), _) => self.listed(outcome),
            (WorkResult::Task(name, result), _) => self.task_ended(name, result),
            (WorkResult::ArchiveDeleted(outcome), _) => self.archive_deleted(outcome),
        }
    }

    fn store_opened(&mut self, outcome: archive::Result<Arc<dyn Store>>) {
        match outcome {
            Ok(store) => {
                let SchedulerContext { archive: path, url, keys, clock, .. } = &self.context;
                let archive = ClusterArchive::new(
                    Keyed::new(store, keys.clone()),
                    path.clone(),
                    url,
                    clock.clone(),
                );
                self.shared.archive.get_or_init(|| Arc::new(archive));
            }
            Err(error) => self.store_failed(&error.into()),
        }
    }

    pub(super) fn listed(&mut self, outcome: archive::Result<Listing>) {
        // A recovery from the copy needs a status, even if the first bucket is gone.
        let outcome = if self.shared.copy.is_some() { empty_if_gone(outcome) } else { outcome };
        let listing = match outcome {
            Ok(listing) => listing,
            Err(error) => return self.store_failed(&error.into()),
        };
        self.look_for_loss(&listing);
        if self.listing.as_ref().is_some_and(|known| known.own != listing.own) {
            self.shared.note_change_for_copy();
        }
        let has_other_plan = self.note_listed(&listing);
        let is_first = self.listing.replace(listing).is_none();
        self.look_for_listed_drop(is_first);
        if has_other_plan {
            self.check_plan_now();
        }
        self.shared.ready.mark_done();
        self.store_failures = 0;
        if self.failures.clear(Work::List) && !self.failures.has(Work::Backup) {
            self.context.metrics.recovered();
        }
        if is_first {
            self.begin_with_listing();
            self.leave_first_backup_to_log();
        }
        self.publish();
    }

    fn begin_with_listing(&mut self) {
        let own = self.listing.iter().flat_map(|listing| &listing.own);
        let now = self.context.clock.now();
        // After a change of the key or the escrow recipients, a backup is due at once. So it is if the newest one cannot
        // be read, as after encryption was turned off and on again, because a recovery never skips such a backup.
        let is_current = |newest: &Arc<Backup>| {
            newest.is_good()
                && Encryption::is_current(newest.encryption.as_ref(), &self.context.keys)
        };
        let newest = self.listing.as_ref().and_then(Listing::latest);
        let is_current = newest.is_some_and(is_current);
        self.last = last_success(own.map(|known| &**known), now)
            .filter(|_| is_current || !self.takes_backups() || self.context.is_suspended);
        if self.takes_backups() {
            self.schedule_next();
        }
        self.remove_stored_orders();
    }

    /// The store cannot be opened or listed. All callers that wait get the reason.
    fn store_failed(&mut self, problem: &BackupError) {
        self.store_failures = self.store_failures.saturating_add(1);
        let next = Instant::now() + backoff(self.store_failures);
        self.attempt_failed(Work::List, problem);
        if self.listing.is_some() {
            // The earlier listing is used until the next one succeeds, but it no longer proves anything.
            if self.store_failures == 1 {
                self.check_plan_now();
            }
            return;
        }
        self.store_retry_at = next;
        let (now, orders): (Vec<_>, Vec<_>) = std::mem::take(&mut self.queue)
            .into_iter()
            .partition(|backup| matches!(backup.origin, Origin::Now(_)));
        for backup in now {
            self.refuse(backup, &Refusal::Failed(problem.clone()));
        }
        self.queue = orders.into();
        for id in self.queue.iter().filter_map(|backup| backup.job.request.as_ref()) {
            let message = Some(problem.message.clone());
            let status = order_status(id, RequestState::Pending, message);
            self.shared.status.set_order(status, None);
        }
        self.shared.ready.mark_done();
    }

    /// Counts a failed attempt and publishes it.
    fn attempt_failed(&mut self, work: Work, problem: &BackupError) {
        tracing::warn!(reason = problem.reason, "the attempt failed: {problem}");
        self.context.metrics.failed(problem.reason);
        self.failures.add(work, problem, self.context.clock.now());
        self.publish();
    }

    fn archive_deleted(&mut self, outcome: archive::Result<()>) {
        let outcome = outcome.map_err(BackupError::from);
        if let (Ok(()), Some(listing)) = (&outcome, &mut self.listing) {
            tracing::info!("the archive was deleted");
            listing.own.clear();
            self.last = None;
            self.failures = Failures::default();
            self.no_room = None;
            self.shared.status.update(|status| {
                let sequence = status.sequence;
                *status = SidecarStatus { sequence, ..SidecarStatus::default() };
            });
        }
        self.publish();
        for reply in self.deletion_replies.drain(..) {
            drop(reply.send(outcome.clone().map_err(Refusal::Failed)));
        }
    }
}

/// The last success according to the archive. A backup from the future was taken before the clock was set back; if
/// there are only such backups, the last success counts as now.
fn last_success<'a>(own: impl Iterator<Item = &'a Backup>, now: Timestamp) -> Option<Last> {
    let lasts = own
        .filter(|known| known.stored.damaged.is_none())
        .map(|known| Last { started: known.stored.start_time, finished: known.stored.finish_time });
    let (past, future): (Vec<_>, Vec<_>) = lasts.partition(|last| last.finished <= now);
    let latest = past.into_iter().max_by_key(|last| last.finished);
    latest.or_else(|| (!future.is_empty()).then_some(Last { started: now, finished: now }))
}
