//! When tasks run. A task is repeated after an interval, and sooner after a failure: only a success removes the failure
//! from the status.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::Instant;

use super::backoff::backoff;
use super::failures::Work;
use super::running::{Running, WorkResult};
use super::state::{READ_ONLY_INTERVAL, Scheduler};
use super::tasks::{Task, TaskInput, TaskResult, Volume};
use crate::checks::Subject;
use crate::cluster_archive::ClusterArchive;
use crate::error::BackupError;

const INTERVAL: Duration = Duration::from_hours(1);
/// A write that has worked is repeated only when the store refuses a backup.
const NEVER: Duration = Duration::from_hours(24 * 365 * 20);

impl Scheduler {
    fn active_tasks(&self) -> impl Iterator<Item = &Task> {
        self.tasks.iter().filter(|task| task.name == Work::List || self.takes_backups())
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
        let Some(&Task { name, run, .. }) = due else { return };
        let work = run(TaskInput {
            archive,
            retention: self.context.retention,
            log: self.shared.log.clone(),
            volume: self.has_defaults().then(|| Volume {
                url: self.context.url.clone(),
                backup: self.expected_size(),
                has_refused: self.refused_size.is_some(),
            }),
            now: self.context.clock.now(),
            metrics: self.context.metrics.clone(),
        });
        self.running = Some(Running::cleanup(work.map(move |it| WorkResult::Task(name, it))));
    }

    pub(super) fn task_ended(&mut self, name: Work, result: TaskResult) {
        let has_failed = matches!(result, TaskResult::Failed(_) | TaskResult::Listed(Err(_)));
        match result {
            TaskResult::Listed(outcome) => self.listed(outcome),
            TaskResult::Failed(problem) => self.report(name, Some(&problem)),
            TaskResult::Done { deleted, problem } => {
                if let Some(listing) = &mut self.listing {
                    listing.own.retain(|known| !deleted.contains(&known.id));
                }
                self.report(name, problem.as_ref());
            }
        }
        let wait = if has_failed {
            backoff(self.failures.attempts(name))
        } else if name == Work::Write {
            NEVER
        } else if self.takes_backups() {
            INTERVAL
        } else {
            READ_ONLY_INTERVAL
        };
        self.run_after(name, wait);
        self.tasks.iter_mut().for_each(|task| task.has_run |= task.name == name);
        if self.tasks.iter().all(|task| task.has_run) {
            self.shared.checks.holds(Subject::Tasks);
        }
    }

    fn report(&mut self, name: Work, problem: Option<&BackupError>) {
        if let Some(problem) = problem {
            tracing::warn!(reason = problem.reason, "{problem}");
            self.failures.add(name, problem, self.context.clock.now());
        } else if self.failures.clear(name) && name == Work::Write {
            self.store_accepts_writes();
        }
        self.publish();
    }
}
