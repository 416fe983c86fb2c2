//! The periodic work. An order may interrupt a task at any time, so each run must do whatever an earlier one has left.

use std::sync::Arc;

use archive::deleting::{prune::Pruned, retention};
use archive::formats::layout::BackupId;
use futures::{FutureExt, future::BoxFuture};
use jiff::Timestamp;
use tokio::time::Instant;

use super::{disk_space, failures::Work, shared_log::SharedLog};
use crate::cluster_archive::{ClusterArchive, Listing};
use crate::error::BackupError;
use crate::metrics::Metrics;
use crate::retention::room::{Room, Yields};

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
    pub(super) log: SharedLog,
    /// Unset if nothing would give way.
    pub(super) volume: Option<Volume>,
    pub(super) now: Timestamp,
    pub(super) metrics: Metrics,
}

/// The first store, which may be a volume.
pub(super) struct Volume {
    pub(super) url: String,
    /// The expected size of the next backup.
    pub(super) backup: u64,
    /// Whether the last backup failed for lack of room.
    pub(super) has_refused: bool,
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

/// Keeps a volume's room for the next backup, and pauses or resumes the default log.
async fn make_room(input: &TaskInput) -> archive::Result<Pruned> {
    let TaskInput { archive, retention, log, volume, now, .. } = input;
    let Some(volume) = volume else { return Ok(Pruned::default()) };
    let Some((free, capacity)) = disk_space::space(&volume.url).await else {
        return Ok(Pruned::default());
    };
    let mut room = Room { free, capacity, backup: volume.backup };
    let yields = match log.writer() {
        _ if !log.is_default => Yields::Nothing,
        None if log.is_paused() && volume.has_refused => Yields::All,
        None if log.is_paused() => Yields::AllIfBackedUp,
        _ => Yields::OlderParts,
    };
    let mut pruned = Ok(Pruned::default());
    if room.shortage() > 0 {
        pruned =
            Box::pin(archive.make_room(retention, (log.keep(), yields), &mut room, *now)).await;
        log.backups_changed();
    }
    log.set_paused(room.pauses_log(log.is_paused()));
    pruned
}

async fn prune(input: TaskInput) -> TaskResult {
    let TaskInput { archive, retention, log, now, metrics, .. } = &input;
    let pruning = async {
        let for_room = make_room(&input).await?;
        let mut pruned = archive.prune(retention, log.keep(), *now).await?;
        pruned.deleted.extend(for_room.deleted);
        Ok(pruned)
    };
    let pruned: Pruned = match pruning.await {
        Ok(pruned) => pruned,
        Err(error) => {
            metrics.pruned(0, 1);
            return TaskResult::Failed(failure(RETENTION_FAILS, &error));
        }
    };
    metrics.pruned(pruned.deleted.len(), pruned.failed.len());
    metrics.set_held(pruned.held);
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
