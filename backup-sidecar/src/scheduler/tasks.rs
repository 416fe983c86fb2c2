//! The periodic work. A task is repeated after its interval, and sooner after a failure: only a success removes the
//! failure from the status. An order may interrupt a task at any time.

use std::sync::Arc;
use std::time::Duration;

use archive::prune::Pruned;
use futures::{FutureExt, future::BoxFuture};
use tokio::time::Instant;

use super::backoff::backoff;
use super::failures::Work;
use super::running::{Running, WorkResult};
use super::state::Scheduler;
use crate::cluster_archive::ClusterArchive;
use crate::error::BackupError;

const INTERVAL: Duration = Duration::from_hours(1);
/// A read-only sidecar learns of new backups only by listing them.
const READ_ONLY_LIST_INTERVAL: Duration = Duration::from_mins(5);

const RETENTION_FAILS: &str = "old backups cannot be deleted";
const CLEANUP_FAILS: &str = "abandoned uploads cannot be removed";

/// Records the result of a task in the scheduler. Returns whether the task must be retried.
pub(super) type Finish = Box<dyn FnOnce(&mut Scheduler) -> bool + Send>;
type Run = fn(&Scheduler, Arc<ClusterArchive>) -> BoxFuture<'static, Finish>;

pub(super) struct Task {
    name: Work,
    /// Whether it runs only in a sidecar that takes backups.
    writes: bool,
    next_run: Instant,
    run: Run,
}

/// All tasks, in the order in which they run when several are due.
pub(super) fn all(is_read_only: bool) -> Vec<Task> {
    let now = Instant::now();
    let first_list = if is_read_only { now + READ_ONLY_LIST_INTERVAL } else { now };
    vec![
        Task { name: Work::Retention, writes: true, next_run: now, run: prune },
        Task { name: Work::Cleanup, writes: true, next_run: now, run: remove_abandoned },
        Task { name: Work::List, writes: false, next_run: first_list, run: list },
    ]
}

fn prune(scheduler: &Scheduler, archive: Arc<ClusterArchive>) -> BoxFuture<'static, Finish> {
    let (policy, now) = (scheduler.context.retention, scheduler.context.clock.now());
    let log = scheduler.shared.log.keep();
    finish_with(async move { archive.prune(&policy, log, now).await }, Scheduler::pruned)
}

fn remove_abandoned(
    scheduler: &Scheduler,
    archive: Arc<ClusterArchive>,
) -> BoxFuture<'static, Finish> {
    let now = scheduler.context.clock.now();
    finish_with(async move { archive.remove_abandoned(now).await }, |scheduler, outcome| {
        scheduler.report(Work::Cleanup, CLEANUP_FAILS, outcome.as_ref().err());
        outcome.map(|removed| scheduler.context.metrics.abandoned_removed(removed)).is_err()
    })
}

fn list(_: &Scheduler, archive: Arc<ClusterArchive>) -> BoxFuture<'static, Finish> {
    finish_with(async move { archive.list().await }, |scheduler, outcome| {
        let has_failed = outcome.is_err();
        scheduler.listed(outcome);
        has_failed
    })
}

fn finish_with<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
    finish: fn(&mut Scheduler, T) -> bool,
) -> BoxFuture<'static, Finish> {
    work.map(move |outcome| -> Finish { Box::new(move |it| finish(it, outcome)) }).boxed()
}

impl Scheduler {
    fn active_tasks(&self) -> impl Iterator<Item = &Task> {
        self.tasks.iter().filter(|task| !task.writes || self.takes_backups())
    }

    pub(super) fn next_task_at(&self) -> Option<Instant> {
        self.active_tasks().map(|task| task.next_run).min()
    }

    pub(super) fn is_due(&self, name: Work, now: Instant) -> bool {
        self.active_tasks().any(|task| task.name == name && task.next_run <= now)
    }

    pub(super) fn run_after(&mut self, name: Work, wait: Duration) {
        for task in self.tasks.iter_mut().filter(|task| task.name == name) {
            task.next_run = Instant::now() + wait;
        }
    }

    /// A task stays due until it ends, so an interrupted one starts again.
    pub(super) fn start_due_task(&mut self, archive: Arc<ClusterArchive>, now: Instant) {
        let due = self.active_tasks().find(|task| task.next_run <= now);
        self.running = due.map(|&Task { name, run, .. }| {
            Running::cleanup(run(self, archive).map(move |finish| WorkResult::Task(name, finish)))
        });
    }

    pub(super) fn task_ended(&mut self, name: Work, finish: Finish) {
        let wait = if finish(self) {
            backoff(self.failures.attempts(name), fastrand::f64())
        } else if self.takes_backups() {
            INTERVAL
        } else {
            READ_ONLY_LIST_INTERVAL
        };
        self.run_after(name, wait);
    }

    /// Publishes the result of a task. `what` describes a failure.
    fn report(&mut self, name: Work, what: &str, error: Option<&archive::Error>) {
        if let Some(error) = error {
            tracing::warn!(reason = error.reason(), "{what}: {error}");
            let problem = BackupError::new(error.reason(), format!("{what}: {error}"));
            self.failures.add(name, &problem, self.context.clock.now());
        } else {
            self.failures.clear(name);
        }
        self.publish_failures();
    }

    /// Single backups that cannot be deleted wait for the next round.
    fn pruned(&mut self, outcome: archive::Result<Pruned>) -> bool {
        let pruned = match outcome {
            Ok(pruned) => pruned,
            Err(error) => {
                self.context.metrics.pruned(0, 1);
                self.report(Work::Retention, RETENTION_FAILS, Some(&error));
                return true;
            }
        };
        self.context.metrics.pruned(pruned.deleted.len(), pruned.failed.len());
        for (id, error) in &pruned.failed {
            tracing::warn!(backup = %id, "retention cannot delete the backup: {error}");
        }
        let error = pruned.failed.first().map(|(_, error)| error);
        self.report(Work::Retention, RETENTION_FAILS, error);
        if !pruned.deleted.is_empty() {
            tracing::info!(deleted = pruned.deleted.len(), "retention has deleted backups");
        }
        if let Some(listing) = &mut self.listing {
            listing.own.retain(|known| !pruned.deleted.contains(&known.id));
        }
        self.publish_listing();
        false
    }
}
