//! The progress of the log, shared with the status, the metrics and the log's stages.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::sidecar_protocol::evidence::SeenUsers;
use archive::deleting::log::{Hole, Reach};
use archive::formats::layout::BackupId;
use archive::formats::log::{RunId, Step};
use archive::writing::places::Conflict;
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::lag::Lag;
use crate::checks::{Checks, Subject};
use crate::clock::now;
use crate::metrics::LogMetrics;

/// The most holes that the status lists, newest first.
const HOLES: usize = 3;
/// The most pieces whose sizes are remembered.
const SIZES: usize = 4096;
/// A smaller difference of clocks, in seconds, is not reported.
const TOLERABLE: u64 = 5;

/// The field `log` of the status.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LogStatus {
    /// Every revision since this time is restorable. Default: the log has no backup to start from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) since: Option<Timestamp>,
    /// Every write that etcd acknowledged before this time is in the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<Timestamp>,
    /// The last revision in the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) revision: Option<u64>,
    /// The run that is being written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) run: Option<RunId>,
    /// Ranges of revisions that cannot be restored, newest first.
    pub(crate) holes: Vec<HoleStatus>,
    /// Bytes that are not in the store yet.
    pub(crate) waiting: u64,
    /// The current failure and its remedy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<String>,
    /// Since when there has been a problem.
    #[serde(skip)]
    pub(crate) failing_since: Option<Instant>,
    /// During a problem, the time of the oldest change that may not be stored, if more is known than `until`.
    #[serde(skip)]
    pub(crate) behind_since: Option<Timestamp>,
    /// Two writers have stored different changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) conflict: Option<String>,
    /// The run with which the log has restarted, until a listing of the store shows it.
    #[serde(skip)]
    unlisted_run: Option<RunId>,
    /// How many seconds the sidecar's clock is ahead of the store's. All times in the log have the same offset. Unset:
    /// the difference is negligible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) clock_ahead: Option<i64>,
}

/// A range of revisions that cannot be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct HoleStatus {
    first: u64,
    last: u64,
    from: Timestamp,
    to: Timestamp,
}

impl From<&Hole> for HoleStatus {
    fn from(&Hole { first, last, from, to }: &Hole) -> Self {
        Self { first, last, from, to }
    }
}

/// The source of a problem. Only a success of the same stage clears the problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// Receiving changes from etcd.
    Watch,
    /// Writing them into the store.
    Store,
    /// Taking a backup that the log has ordered.
    Backup,
    /// A change has waited for the store for too long.
    Lag,
    /// No stage fails, but the log does not advance.
    Progress,
}

/// The piece that was stored last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastPiece {
    pub(crate) step: Step,
    /// How many pieces this process has stored before it.
    pub(crate) number: u64,
}

/// Clones share the status.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    status: Arc<Mutex<LogStatus>>,
    problems: Arc<Mutex<BTreeMap<Stage, String>>>,
    /// The cause that was logged last for each failing stage.
    causes: Arc<Mutex<BTreeMap<Stage, String>>>,
    last_piece: Arc<Mutex<Option<LastPiece>>>,
    /// The least size that each recent piece has in the store.
    sizes: Arc<Mutex<BTreeMap<Step, u64>>>,
    /// Signals a new run that does not continue an earlier run.
    restart: Arc<Notify>,
    /// Signals that a backup that the log has ordered is stored.
    backup: Arc<Notify>,
    /// Signals that something else has deleted objects of the log.
    deletion: Arc<Notify>,
    /// See [`Self::next_news`].
    news: Arc<Notify>,
    lag: Arc<Mutex<Lag>>,
    /// The newest good backup, if a scheduler watches the store.
    pub(super) newest_backup: watch::Sender<Option<BackupId>>,
    /// Whether a watch has ever caught up with etcd.
    has_followed: Arc<AtomicBool>,
    /// Since when etcd's users have differed from the newest backup.
    pub(crate) users_changed: watch::Sender<Option<Timestamp>>,
    /// The state of the users at the last poll, if authentication is on.
    pub(crate) seen_users: watch::Sender<Option<SeenUsers>>,
    /// Signals that only a backup can show whether etcd was replaced during an interruption.
    pub(super) unchecked: Arc<Notify>,
    /// A run without changes by which a backup has ended the history of this writer's run.
    pub(super) boundary: watch::Sender<Option<RunId>>,
    pub(super) checks: Checks,
    pub(super) metrics: LogMetrics,
}

impl State {
    pub(crate) fn new(metrics: LogMetrics, checks: Checks) -> Self {
        Self { checks, metrics, ..Self::default() }
    }

    pub(crate) fn status(&self) -> LogStatus {
        let mut problems = self.problems().clone();
        // A store that fails explains the lag.
        if problems.contains_key(&Stage::Store) {
            problems.remove(&Stage::Lag);
        }
        let problems: Vec<_> = problems.into_values().collect();
        let problem = (!problems.is_empty()).then(|| problems.join("; "));
        LogStatus { problem, ..self.lock().clone() }
    }

    fn lock(&self) -> MutexGuard<'_, LogStatus> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a piece and all earlier pieces are stored.
    pub(crate) fn stored(&self, run: RunId, revision: u64, until: Timestamp, bytes: u64) {
        let mut status = self.lock();
        (status.run, status.revision, status.until) = (Some(run), Some(revision), Some(until));
        drop(status);
        self.metrics.stored(revision, until, bytes);
        self.lag().pieces.pop_front();
        self.end_backlog(revision);
        if self.lag().age(Duration::ZERO).is_zero() {
            self.works(Stage::Lag);
        }
    }

    pub(super) fn lag(&self) -> MutexGuard<'_, Lag> {
        self.lag.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn end_backlog(&self, stored: u64) {
        if self.lag().backlog.take_if(|backlog| backlog.revision <= stored).is_some() {
            self.checks.holds(Subject::Backlog);
        }
    }

    pub(crate) fn set_newest_backup(&self, id: Option<BackupId>) {
        self.newest_backup.send_if_modified(|known| std::mem::replace(known, id) != id);
    }

    pub(crate) fn set_last_piece(&self, step: Step) {
        let mut last = self.last_piece.lock().unwrap_or_else(PoisonError::into_inner);
        *last = Some(LastPiece { step, number: last.map_or(0, |last| last.number + 1) });
    }

    pub(crate) fn sizes(&self) -> BTreeMap<Step, u64> {
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn remember_size(&self, mut step: Step, size: u64) {
        // The writer's time has a fraction, which the stored name lacks.
        let time = step.piece.time;
        step.piece.time = Timestamp::from_second(time.as_second()).unwrap_or(time);
        let mut sizes = self.sizes.lock().unwrap_or_else(PoisonError::into_inner);
        sizes.insert(step, size);
        if sizes.len() > SIZES {
            sizes.pop_first();
        }
    }

    pub(crate) fn last_piece(&self) -> Option<LastPiece> {
        *self.last_piece.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_waiting(&self, bytes: u64) {
        self.lock().waiting = bytes;
        self.metrics.set_waiting(bytes);
    }

    /// Reports what a listing of the store has found. A listing from before the log's restart does not show the gap
    /// before the new run, so its range does not count.
    pub(super) fn set_reach(&self, reach: &Reach, newest_listed: Option<RunId>) {
        let mut status = self.lock();
        status.unlisted_run.take_if(|run| Some(*run) <= newest_listed);
        let since = reach.since.filter(|_| status.unlisted_run.is_none());
        let holes: Vec<_> = reach.holes.iter().take(HOLES).map(HoleStatus::from).collect();
        if status.since.is_some() != since.is_some() || status.holes != holes {
            self.news.notify_one();
        }
        status.since = since;
        status.holes = holes;
        drop(status);
        self.metrics.set_since(since);
    }

    /// Another history begins with this run, so a recovery no longer has to reach the end of the earlier runs.
    pub(super) fn forget_revisions_before(&self, run: RunId) {
        let mut status = self.lock();
        if status.run != Some(run) {
            status.revision = None;
        }
    }

    pub(super) fn set_conflict(&self, conflict: Option<Conflict>) {
        self.lock().conflict = conflict.map(|conflict| conflict.to_string());
    }

    pub(super) fn set_clock_ahead(&self, ahead: SignedDuration) {
        let seconds = ahead.as_secs();
        let is_wrong = seconds.unsigned_abs() > TOLERABLE;
        let before = std::mem::replace(&mut self.lock().clock_ahead, is_wrong.then_some(seconds));
        if is_wrong && before.is_none() {
            let direction = if seconds > 0 { "ahead of" } else { "behind" };
            tracing::warn!(
                "this machine's clock is {} s {direction} the store's; if it is wrong, so are the times in the change \
                 log, and a restore by time gets the data of another moment",
                seconds.unsigned_abs()
            );
        }
    }

    /// Signals that a new run has started. Its changes are not restorable before its backup is stored.
    pub(super) fn restart(&self, run: RunId) {
        let mut status = self.lock();
        status.unlisted_run = Some(run);
        if status.since.take().is_some() {
            self.news.notify_one();
        }
        drop(status);
        self.metrics.set_since(None);
        self.end_backlog(u64::MAX);
        self.restart.notify_one();
    }

    pub(super) async fn restarted(&self) {
        self.restart.notified().await;
    }

    pub(crate) fn backup_stored(&self) {
        self.backup.notify_one();
    }

    pub(super) async fn next_backup(&self) {
        self.backup.notified().await;
    }

    pub(super) fn objects_deleted(&self) {
        self.deletion.notify_one();
    }

    pub(super) async fn next_deletion(&self) {
        self.deletion.notified().await;
    }

    /// Returns when the log has become restorable or no longer is, has other holes, begins to lag, or works again.
    pub(crate) async fn next_news(&self) {
        self.news.notified().await;
    }

    /// Counts an interruption: a run could not continue, or the watch had to be reopened.
    pub(super) fn broke(&self, reason: &'static str) {
        self.metrics.broke(reason);
    }

    pub(crate) fn fails(&self, stage: Stage, problem: String) {
        let mut problems = self.problems();
        if problems.insert(stage, problem).is_some() {
            return;
        }
        let oldest = now().checked_sub(self.lag().age(Duration::ZERO)).ok();
        let mut status = self.lock();
        // A log that stalls does not know which changes it lacks.
        let oldest = if stage == Stage::Progress { status.until } else { oldest };
        status.behind_since = status.behind_since.into_iter().chain(oldest).min();
        status.failing_since.get_or_insert_with(Instant::now);
        drop(status);
        if stage == Stage::Lag {
            self.news.notify_one();
        }
        self.metrics.set_failing(true);
    }

    /// Whether a failure needs a warning. A retry that fails for the same cause needs none, because reminders follow.
    pub(super) fn is_new_cause(&self, stage: Stage, cause: &str) -> bool {
        let mut causes = self.causes.lock().unwrap_or_else(PoisonError::into_inner);
        causes.insert(stage, cause.to_owned()).as_deref() != Some(cause)
    }

    /// Clears the problem of this stage.
    pub(crate) fn works(&self, stage: Stage) {
        self.causes.lock().unwrap_or_else(PoisonError::into_inner).remove(&stage);
        let mut problems = self.problems();
        if problems.remove(&stage).is_some() && problems.is_empty() {
            let mut status = self.lock();
            (status.failing_since, status.behind_since) = (None, None);
            self.news.notify_one();
        }
        self.metrics.set_failing(!problems.is_empty());
        if stage == Stage::Watch && !self.has_followed.swap(true, Ordering::Relaxed) {
            self.checks.holds(Subject::Log);
        }
    }

    /// Whether the log receives the changes of etcd's present history.
    pub(crate) fn is_following(&self) -> bool {
        self.has_followed.load(Ordering::Relaxed) && !self.is_failing(Stage::Watch)
    }

    pub(super) fn is_failing(&self, stage: Stage) -> bool {
        self.problems().contains_key(&stage)
    }

    pub(super) fn problem_of(&self, stage: Stage) -> Option<String> {
        self.problems().get(&stage).cloned()
    }

    fn problems(&self) -> MutexGuard<'_, BTreeMap<Stage, String>> {
        self.problems.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
