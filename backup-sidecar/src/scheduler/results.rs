//! Handles the result of a piece of work.

mod backup;
mod publish;

use std::sync::Arc;

use api::sidecar::{RequestState, SidecarStatus};
use archive::prune::Pruned;
use archive::store::Store;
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
use crate::cluster_archive::{ClusterArchive, Listing};
use crate::error::Problem;

const RETENTION_FAILS: &str = "old backups cannot be deleted";
const CLEANUP_FAILS: &str = "abandoned uploads cannot be removed";

impl Scheduler {
    pub(super) fn handle_result(&mut self, result: WorkResult) {
        let backup = self.running.take().and_then(|running| running.backup);
        match (result, backup) {
            (WorkResult::Backup(outcome), Some(backup)) => self.backup_ended(backup, outcome),
            // Unreachable: `start_backup` sets both.
            (WorkResult::Backup(_), None) => {}
            (WorkResult::StoreOpened(outcome), _) => self.store_opened(outcome),
            (WorkResult::Listed(outcome), _) => self.listed(outcome),
            (WorkResult::Pruned(outcome), _) => self.pruned(outcome),
            (WorkResult::AbandonedRemoved(outcome), _) => self.abandoned_removed(&outcome),
            (WorkResult::ArchiveDeleted(outcome), _) => self.archive_deleted(outcome),
        }
    }

    fn store_opened(&mut self, outcome: archive::Result<Arc<dyn Store>>) {
        match outcome {
            Ok(store) => {
                let SchedulerContext { archive: path, url, clock, .. } = &self.context;
                let archive = ClusterArchive::new(store, path.clone(), url, clock.clone());
                self.shared.archive.get_or_init(|| Arc::new(archive));
            }
            Err(error) => self.store_failed(&error.into()),
        }
    }

    fn listed(&mut self, outcome: archive::Result<Listing>) {
        let listing = match outcome {
            Ok(listing) => listing,
            Err(error) => return self.store_failed(&error.into()),
        };
        let is_first = self.listing.replace(listing).is_none();
        self.shared.ready.cancel();
        self.store_failures = 0;
        if self.failures.clear(Work::List) && !self.failures.has(Work::Backup) {
            self.context.metrics.recovered();
        }
        self.publish_failures();
        if is_first {
            self.begin_with_listing();
        }
        self.publish_listing();
    }

    fn begin_with_listing(&mut self) {
        let own = self.listing.iter().flat_map(|listing| &listing.own);
        let now = self.context.clock.now();
        self.last = last_success(own.map(|known| &**known), now);
        self.publish_last_success();
        if self.takes_backups() {
            self.schedule_next();
        }
        self.remove_stored_orders();
        self.prune_is_due = true;
    }

    /// The store cannot be opened or listed. All callers that wait get the reason.
    fn store_failed(&mut self, problem: &Problem) {
        self.store_failures = self.store_failures.saturating_add(1);
        let next = Instant::now() + backoff(self.store_failures, fastrand::f64());
        self.attempt_failed(Work::List, problem);
        if self.listing.is_some() {
            // The earlier listing is used until the next one succeeds.
            self.cleanup_at = next;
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
        self.shared.ready.cancel();
    }

    /// Counts a failed attempt and publishes it.
    fn attempt_failed(&mut self, work: Work, problem: &Problem) {
        tracing::warn!(reason = problem.reason, "the attempt failed: {problem}");
        self.context.metrics.failed(problem.reason);
        self.failures.add(work, problem, self.context.clock.now());
        self.publish_failures();
    }

    fn publish_failures(&self) {
        let worst = self.failures.worst().cloned();
        self.shared.status.update(|status| status.failing = worst);
    }

    /// Records the result of retention or cleanup. `what` describes a failure, such as
    /// `old backups cannot be deleted`.
    fn cleanup_ended(&mut self, work: Work, what: &str, error: Option<&archive::Error>) {
        if let Some(error) = error {
            tracing::warn!(reason = error.reason(), "{what}: {error}");
            let problem = Problem::new(error.reason(), format!("{what}: {error}"));
            self.failures.add(work, &problem, self.context.clock.now());
        } else {
            self.failures.clear(work);
        }
        self.publish_failures();
    }

    fn pruned(&mut self, outcome: archive::Result<Pruned>) {
        match outcome {
            Ok(pruned) => {
                self.context.metrics.pruned(pruned.deleted.len(), pruned.failed.len());
                for (id, error) in &pruned.failed {
                    tracing::warn!(backup = %id, "retention cannot delete the backup: {error}");
                }
                let error = pruned.failed.first().map(|(_, error)| error);
                self.cleanup_ended(Work::Retention, RETENTION_FAILS, error);
                if !pruned.deleted.is_empty() {
                    tracing::info!(deleted = pruned.deleted.len(), "retention has deleted backups");
                }
                if let Some(listing) = &mut self.listing {
                    listing.own.retain(|known| !pruned.deleted.contains(&known.id));
                }
                self.publish_listing();
            }
            Err(error) => {
                self.context.metrics.pruned(0, 1);
                self.cleanup_ended(Work::Retention, RETENTION_FAILS, Some(&error));
                self.retry_cleanup(Work::Retention);
            }
        }
    }

    fn abandoned_removed(&mut self, outcome: &archive::Result<usize>) {
        self.cleanup_ended(Work::Cleanup, CLEANUP_FAILS, outcome.as_ref().err());
        match outcome {
            Ok(removed) => self.context.metrics.abandoned_removed(*removed),
            Err(_) => self.retry_cleanup(Work::Cleanup),
        }
        if let Some(archive) = self.shared.archive.get().cloned() {
            self.start_listing(archive);
        }
        // Retries what retention could not delete.
        self.prune_is_due = true;
    }

    /// Retries soon and not after the usual hour: only a success removes the failure from the status. Retention
    /// follows each cleanup.
    fn retry_cleanup(&mut self, failed: Work) {
        let wait = backoff(self.failures.attempts(failed), fastrand::f64());
        self.cleanup_at = Instant::now() + wait;
    }

    fn archive_deleted(&mut self, outcome: archive::Result<()>) {
        let outcome = outcome.map_err(Problem::from);
        if let (Ok(()), Some(listing)) = (&outcome, &mut self.listing) {
            tracing::info!("the archive is deleted");
            listing.own.clear();
            self.last = None;
            self.failures = Failures::default();
            self.shared.status.update(|status| {
                let sequence = status.sequence;
                *status = SidecarStatus { sequence, ..SidecarStatus::default() };
            });
        }
        self.publish_listing();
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
