//! The scheduler's settings and what it remembers between two pieces of work.

use std::collections::VecDeque;
use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api::sidecar_protocol::Failing;
use archive::deleting::retention;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::stores::Store;
use archive_reader::{Backup, KeyDrop};
use encryption::Keys;
use futures::future::BoxFuture;
use jiff::Timestamp;
use schedule::{Last, Schedule};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::failures::Failures;
use super::messages::{Command, Refusal};
use super::queue::QueuedBackup;
use super::recovery_plan::RecoveryPlan;
use super::repairs::Repairs;
use super::running::Running;
use super::shared_log::SharedLog;
use super::spread::Spread;
use super::status::PublishedStatus;
use super::tasks::{self, Task};
use super::timer::Timer;
use crate::backup::job::BackupRunner;
use crate::checks::{Checks, Subject};
use crate::clock::Clock;
use crate::clock::latch::Latch;
use crate::cluster_archive::{ClusterArchive, Listing, both::CopyArchive};
use crate::members::announced::Announced;
use crate::metrics::Metrics;

/// How often a read-only sidecar lists the backups, which is how it learns of new ones.
pub(super) const READ_ONLY_INTERVAL: Duration = Duration::from_mins(5);

/// Opens the store; called again until it succeeds.
pub(crate) type Open =
    Box<dyn Fn() -> BoxFuture<'static, archive::Result<Arc<dyn Store>>> + Send + Sync>;

/// The settings of the scheduler and what it calls.
pub(crate) struct SchedulerContext {
    pub(crate) schedule: Schedule,
    pub(crate) spread: Spread,
    /// Only ordered backups are taken.
    pub(crate) is_suspended: bool,
    pub(crate) retention: retention::Policy,
    pub(crate) archive: ArchivePath,
    /// The store's URL.
    pub(crate) url: String,
    pub(crate) open: Open,
    pub(crate) keys: Keys,
    /// Absent in a read-only sidecar.
    pub(crate) runner: Option<Arc<dyn BackupRunner>>,
    pub(crate) clock: Clock,
    pub(crate) metrics: Metrics,
}

/// What the scheduler shares with the API.
#[derive(Clone, Debug)]
pub(crate) struct SharedState {
    /// The status and the orders.
    pub(crate) status: Arc<PublishedStatus>,
    /// The scheduler copies their results into the status.
    pub(crate) checks: Checks,
    /// Set once the store is open.
    pub(crate) archive: Arc<OnceLock<Arc<ClusterArchive>>>,
    /// This cluster's backups in the first store, newest first.
    pub(crate) backups: watch::Sender<Vec<Arc<Backup>>>,
    /// The copy, if there is one.
    pub(crate) copy: Option<Arc<CopyArchive>>,
    /// Done once the backups are listed, or once that has failed and the status says why.
    pub(crate) ready: Latch,
    /// The change log, if one is written.
    pub(crate) log: SharedLog,
    /// The etcd cluster that the operator has announced.
    pub(crate) announced: Announced,
}

impl SharedState {
    pub(crate) fn new(now: Timestamp) -> Self {
        let status = Arc::new(PublishedStatus::new(now));
        let (ready, log) = (Latch::default(), SharedLog::default());
        Self {
            status,
            checks: Checks::default(),
            archive: Arc::default(),
            backups: watch::Sender::default(),
            copy: None,
            ready,
            log,
            announced: Announced::default(),
        }
    }

    pub(crate) fn newest_good(&self) -> Option<Arc<Backup>> {
        self.backups.borrow().iter().find(|backup| backup.is_good()).cloned()
    }

    /// Tells the copy of a change that the status does not show, such as a mark on a backup.
    pub(crate) fn note_change_for_copy(&self) {
        if let Some(copy) = &self.copy {
            copy.needs_round.store(true, Ordering::Relaxed);
        }
    }
}

/// What the checks of the recovery's plan remember.
pub(super) struct ProofState {
    /// The next check. It runs beside the scheduler's work.
    pub(super) check: BoxFuture<'static, archive::Result<RecoveryPlan>>,
    /// When the last check ended.
    pub(super) checked: Option<Timestamp>,
    pub(super) has_gap: bool,
    /// How often in a row the check has failed.
    pub(super) failures: u32,
    /// The store has not confirmed the newest backup since the last listing.
    pub(super) is_in_doubt: bool,
    /// False if the last plan had no piece of a change log.
    pub(super) may_use_log: bool,
    /// The highest revision of a backup that the status has shown.
    pub(super) reported: Option<i64>,
    /// The highest revision of a backup that the API has deleted since the last backup.
    pub(super) deleted: Option<i64>,
    pub(super) repairs: Repairs,
}

pub(crate) struct Scheduler {
    pub(super) context: SchedulerContext,
    pub(super) shared: SharedState,
    pub(super) commands: mpsc::Receiver<Command>,
    pub(super) stop: CancellationToken,
    pub(super) running: Option<Running>,
    /// Ordered backups, the oldest first.
    pub(super) queue: VecDeque<QueuedBackup>,
    /// The scheduled backup that failed and is retried.
    pub(super) retry: Option<QueuedBackup>,
    /// The API calls that wait until the archive is deleted.
    pub(super) deletion_replies: Vec<oneshot::Sender<Result<(), Refusal>>>,
    /// Whether the deletion of the archive was ever requested. No backup is taken after that, even if the deletion
    /// failed.
    pub(super) is_deleted: bool,
    pub(super) listing: Option<Listing>,
    pub(super) proof: ProofState,
    /// The newest good backup when the store was last listed, or the first one since.
    pub(super) watched: Option<BackupId>,
    /// The same, if it has disappeared and the store has had no current backup since.
    pub(super) unreplaced: Option<BackupId>,
    /// Set while the volume has no room for another backup.
    pub(super) no_room: Option<Failing>,
    /// Takes a backup for the copy, which has a lock of its own.
    pub(super) copy_runner: Option<Arc<dyn BackupRunner>>,
    /// The last backup in which most keys have vanished.
    pub(super) key_drop: Option<KeyDrop>,
    /// The size that the next backup is assumed to have, while the store refuses it for lack of room.
    pub(super) refused_size: Option<u64>,
    pub(super) last: Option<Last>,
    pub(super) timer: Option<Timer>,
    pub(super) failures: Failures,
    /// How often in a row the store could not be opened or listed.
    pub(super) store_failures: u32,
    pub(super) store_retry_at: Instant,
    pub(super) tasks: Vec<Task>,
}

impl fmt::Debug for Scheduler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scheduler").field("queue", &self.queue).finish_non_exhaustive()
    }
}

impl Scheduler {
    /// A scheduler that answers `commands` until `stop` is cancelled.
    pub(crate) fn new(
        context: SchedulerContext,
        shared: SharedState,
        commands: mpsc::Receiver<Command>,
        stop: CancellationToken,
    ) -> Self {
        let now = Instant::now();
        shared.checks.begin(Subject::Plan);
        shared.checks.begin(Subject::Tasks);
        let first_list = if context.runner.is_some() { now } else { now + READ_ONLY_INTERVAL };
        Self {
            context,
            shared,
            commands,
            stop,
            running: None,
            queue: VecDeque::new(),
            retry: None,
            deletion_replies: Vec::new(),
            is_deleted: false,
            listing: None,
            proof: ProofState {
                check: Box::pin(std::future::pending()),
                checked: None,
                has_gap: false,
                failures: 0,
                is_in_doubt: false,
                may_use_log: true,
                reported: None,
                deleted: None,
                repairs: Repairs::default(),
            },
            watched: None,
            unreplaced: None,
            no_room: None,
            copy_runner: None,
            key_drop: None,
            refused_size: None,
            last: None,
            timer: None,
            failures: Failures::default(),
            store_failures: 0,
            store_retry_at: now,
            tasks: tasks::all(now, first_list),
        }
    }

    /// Lets a recovery store its backup in the copy if the first store is full or gone.
    pub(crate) fn with_copy_runner(self, runner: Arc<dyn BackupRunner>) -> Self {
        Self { copy_runner: Some(runner), ..self }
    }

    /// When the scheduled backup is started or retried.
    pub(super) fn scheduled_at(&self) -> Option<Instant> {
        let timer = self.timer.filter(|_| self.takes_backups())?;
        let wait = || Instant::now() + timer.wait(self.context.clock.now());
        Some(self.retry.as_ref().map_or_else(wait, |backup| backup.not_before))
    }

    pub(super) fn takes_backups(&self) -> bool {
        self.context.runner.is_some() && !self.is_deleted
    }

    pub(super) fn set_timer(&mut self, timer: Timer) {
        self.timer = Some(timer);
        let next = self.takes_backups().then(|| timer.time());
        self.shared.status.update(|status| status.next = next);
    }

    /// Without a timer no scheduled backup starts.
    pub(super) fn schedule_next(&mut self) {
        if self.context.is_suspended {
            return;
        }
        let now = self.context.clock.now();
        let SchedulerContext { schedule, spread, .. } = &self.context;
        self.set_timer(Timer::new(schedule, *spread, self.last, now));
    }
}
