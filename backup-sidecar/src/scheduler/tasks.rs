//! The periodic work. An order may interrupt a task at any time, so each run must do whatever an earlier one has left.

use std::sync::Arc;

use archive::deleting::retention;
use archive::formats::layout::BackupId;
use futures::{FutureExt, future::BoxFuture};
use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

use super::failures::Work;
use crate::cluster_archive::{ClusterArchive, Listing};
use crate::error::BackupError;
use crate::metrics::Metrics;

const RETENTION_FAILS: &str = "old backups cannot be deleted";
const CLEANUP_FAILS: &str = "abandoned uploads cannot be removed";

pub(super) struct Task {
    pub(super) name: Work,
    pub(super) has_run: bool,
    pub(super) next_run: Instant,
    pub(super) run: fn(TaskInput) -> BoxFuture<'static, TaskResult>,
}

pub(super) struct TaskInput {
    pub(super) archive: Arc<ClusterArchive>,
    pub(super) retention: retention::Policy,
    /// How far back the change log reaches, if one is written.
    pub(super) log: Option<SignedDuration>,
    pub(super) now: Timestamp,
    pub(super) metrics: Metrics,
}

pub(super) enum TaskResult {
    /// `problem` is about single objects, which wait for the next round.
    Done {
        deleted: Vec<BackupId>,
        problem: Option<BackupError>,
    },
    Failed(BackupError),
    Listed(archive::Result<Listing>),
}

/// All tasks, in the order in which they run when several are due. Only a listing before retention can tell which
/// backups something else has deleted.
pub(super) fn all(now: Instant, first_list: Instant) -> Vec<Task> {
    let task = |name, next_run, run| Task { name, next_run, run, has_run: false };
    vec![
        task(Work::List, first_list, |it| list(it).boxed()),
        task(Work::Retention, now, |it| prune(it).boxed()),
        task(Work::Write, now, |it| write(it).boxed()),
        task(Work::Cleanup, now, |it| clean_up(it).boxed()),
    ]
}

async fn write(TaskInput { archive, now, .. }: TaskInput) -> TaskResult {
    match archive.try_write(now).await {
        Ok(()) => TaskResult::Done { deleted: Vec::new(), problem: None },
        Err(error) => TaskResult::Failed(error.into()),
    }
}

async fn prune(TaskInput { archive, retention, log, now, metrics }: TaskInput) -> TaskResult {
    let pruned = match archive.prune(&retention, log, now).await {
        Ok(pruned) => pruned,
        Err(error) => {
            metrics.pruned(0, 1);
            return TaskResult::Failed(failure(RETENTION_FAILS, &error));
        }
    };
    metrics.pruned(pruned.deleted.len(), pruned.failed.len());
    for (id, error) in &pruned.failed {
        tracing::warn!(backup = %id, "retention cannot delete the backup: {error}");
    }
    let problem = pruned.failed.first().map(|(_, error)| failure(RETENTION_FAILS, error));
    TaskResult::Done { deleted: pruned.deleted, problem }
}

async fn clean_up(TaskInput { archive, now, metrics, .. }: TaskInput) -> TaskResult {
    match archive.remove_abandoned(now).await {
        Ok(removed) => {
            metrics.abandoned_removed(removed);
            TaskResult::Done { deleted: Vec::new(), problem: None }
        }
        Err(error) => TaskResult::Failed(failure(CLEANUP_FAILS, &error)),
    }
}

async fn list(input: TaskInput) -> TaskResult {
    TaskResult::Listed(input.archive.list().await)
}

fn failure(what: &str, error: &archive::Error) -> BackupError {
    BackupError::new(error.reason(), format!("{what}: {error}"))
}
