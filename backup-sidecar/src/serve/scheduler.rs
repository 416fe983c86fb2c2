//! The one task that starts all work: scheduled backups, ordered backups, retries, retention, cleanup.
//!
//! One piece of work runs at a time. So two backups never run at once, and retention never deletes beside an
//! upload: an order interrupts retention, which starts again after the backup. The scheduler answers commands while
//! work runs. Failed work is retried, and the status says since when it fails and why. No error of the store or of
//! etcd ends the scheduler.

mod backoff;
mod commands;
mod failures;
mod queue;
mod results;
#[cfg(test)]
pub(crate) mod tests;
mod timer;
mod work;

use std::collections::VecDeque;
use std::fmt;
use std::future::pending;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use archive::{layout::ArchivePath, retention, store::Store};
use futures::future::BoxFuture;
use jiff::Timestamp;
use schedule::{Last, Schedule};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::metrics::Metrics;
use crate::serve::{
    change_log::SharedLog,
    clock::Clock,
    cluster_archive::{ClusterArchive, Listing},
    job::BackupRunner,
    status::PublishedStatus,
};

use failures::Failures;
use queue::QueuedBackup;
use timer::Timer;
use work::Running;

pub(crate) use commands::{Command, Refusal};

/// How often the wall clock is read: it may have jumped.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// A backup without progress for this long is aborted. All timeouts within a backup are shorter.
const STALL_TIMEOUT: Duration = Duration::from_mins(5);
/// The stall timeout after a stop signal.
const STALL_TIMEOUT_AT_STOP: Duration = Duration::from_mins(1);
/// How often abandoned uploads are removed and the backups are listed again.
const CLEANUP_INTERVAL: Duration = Duration::from_hours(1);
/// How often a read-only sidecar lists the backups again.
const READ_ONLY_LIST_INTERVAL: Duration = Duration::from_mins(5);

/// Opens the store; called again until it succeeds.
pub(crate) type Open =
    Box<dyn Fn() -> BoxFuture<'static, archive::Result<Arc<dyn Store>>> + Send + Sync>;

/// The settings of the scheduler and what it calls.
pub(crate) struct SchedulerContext {
    pub(crate) schedule: Schedule,
    /// Only ordered backups are taken.
    pub(crate) is_suspended: bool,
    pub(crate) retention: retention::Policy,
    pub(crate) archive: ArchivePath,
    /// The store's URL.
    pub(crate) url: String,
    pub(crate) open: Open,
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
    /// Set once the store is open.
    pub(crate) archive: Arc<OnceLock<Arc<ClusterArchive>>>,
    /// Cancelled once the backups are listed, or once that has failed and the status says why.
    pub(crate) ready: CancellationToken,
    /// The change log, if one is written.
    pub(crate) log: SharedLog,
}

impl SharedState {
    pub(crate) fn new(now: Timestamp) -> Self {
        let status = Arc::new(PublishedStatus::new(now));
        let (ready, log) = (CancellationToken::new(), SharedLog::default());
        Self { status, archive: Arc::default(), ready, log }
    }
}

pub(crate) struct Scheduler {
    context: SchedulerContext,
    shared: SharedState,
    commands: mpsc::Receiver<Command>,
    stop: CancellationToken,
    running: Option<Running>,
    /// Ordered backups, the oldest first.
    queue: VecDeque<QueuedBackup>,
    /// The scheduled backup that failed and is retried.
    retry: Option<QueuedBackup>,
    /// The API calls that wait until the archive is deleted.
    deletion_replies: Vec<oneshot::Sender<Result<(), Refusal>>>,
    /// Whether the deletion of the archive was ever requested. No backup is taken after that, even if the deletion
    /// failed.
    is_deleted: bool,
    listing: Option<Listing>,
    last: Option<Last>,
    timer: Option<Timer>,
    failures: Failures,
    /// How often in a row the store could not be opened or listed.
    store_failures: u32,
    store_retry_at: Instant,
    prune_is_due: bool,
    cleanup_at: Instant,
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
            last: None,
            timer: None,
            failures: Failures::default(),
            store_failures: 0,
            store_retry_at: now,
            prune_is_due: false,
            cleanup_at: now,
        }
    }

    /// Works until `stop` is cancelled. A backup that runs at that time is finished first.
    pub(crate) async fn run(mut self) {
        let mut is_stopping = false;
        loop {
            if !is_stopping && self.stop.is_cancelled() {
                is_stopping = true;
                self.begin_to_stop();
            }
            if self.running.is_none() {
                if is_stopping {
                    break;
                }
                self.start_next();
            }
            let wake = self.wake_at();
            let stop = self.stop.clone();
            tokio::select! {
                () = stop.cancelled(), if !is_stopping => {}
                Some(command) = self.commands.recv() => self.handle_command(command),
                result = result_of(&mut self.running) => self.handle_result(result),
                () = sleep_until(wake) => {}
            }
            self.check_times();
        }
        self.refuse_waiting();
    }

    fn begin_to_stop(&mut self) {
        match &mut self.running {
            Some(running) if running.is_backup() => {
                tracing::info!("a backup is running; the sidecar stops when it is finished");
                running.set_stall_timeout(STALL_TIMEOUT_AT_STOP);
            }
            _ => self.running = None,
        }
    }

    /// Handles clock changes, stalled backups, and orders that have expired or become due.
    fn check_times(&mut self) {
        let now = self.context.clock.now();
        if let Some(timer) = self.timer {
            self.set_timer(timer.after_clock_change(&self.context.schedule, self.last, now));
        }
        if self.running.as_mut().is_some_and(Running::is_stalled) {
            self.abort_stalled_backup();
        }
        self.expire_orders();
        self.interrupt_cleanup();
    }

    /// When to check the times again if nothing else happens.
    fn wake_at(&self) -> Instant {
        let now = Instant::now();
        let mut wake = now + CLOCK_CHECK_INTERVAL;
        if let Some(running) = &self.running {
            return wake.min(running.check_at(&self.queue));
        }
        if self.listing.is_none() {
            return wake.min(self.store_retry_at);
        }
        let orders = self.queue.iter().flat_map(|order| [order.not_before, order.expires]);
        for time in orders.chain(self.scheduled_at()).chain([self.cleanup_at]) {
            wake = wake.min(time);
        }
        // Two clocks never agree to the nanosecond.
        wake.max(now + Duration::from_millis(1))
    }

    /// When the scheduled backup is started or retried.
    fn scheduled_at(&self) -> Option<Instant> {
        let timer = self.timer.filter(|_| self.takes_backups())?;
        let wait = || Instant::now() + timer.wait(self.context.clock.now());
        Some(self.retry.as_ref().map_or_else(wait, |backup| backup.not_before))
    }

    fn takes_backups(&self) -> bool {
        self.context.runner.is_some() && !self.is_deleted
    }

    fn set_timer(&mut self, timer: Timer) {
        self.timer = Some(timer);
        let next = self.takes_backups().then(|| timer.time());
        self.shared.status.update(|status| status.next = next);
    }

    /// Without a timer no scheduled backup starts.
    fn schedule_next(&mut self) {
        if self.context.is_suspended {
            return;
        }
        let now = self.context.clock.now();
        self.set_timer(Timer::new(&self.context.schedule, self.last, now));
    }
}

/// Waits for the result of the running work; for ever while nothing runs.
async fn result_of(running: &mut Option<Running>) -> work::WorkResult {
    match running {
        Some(running) => running.result().await,
        None => pending().await,
    }
}
