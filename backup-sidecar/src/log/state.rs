//! What the log has reached, for the status, the metrics and its own stages.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use archive::log::{Conflict, Hole, Reach, RunId};
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use tokio::sync::Notify;

use crate::metrics::LogMetrics;

/// The newest holes that the status names.
const HOLES: usize = 3;
/// A smaller difference of clocks, in seconds, is not reported.
const TOLERABLE: u64 = 5;

/// The field `log` of the status.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LogStatus {
    /// Since then every revision can be had. Absent: there is no backup from which the log goes on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) since: Option<Timestamp>,
    /// Everything that was acknowledged before is in the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<Timestamp>,
    /// The last revision in the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) revision: Option<u64>,
    /// The run that is being written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) run: Option<RunId>,
    /// Revisions that cannot be had, the newest first.
    pub(crate) holes: Vec<HoleStatus>,
    /// Bytes that are not in the store yet.
    pub(crate) waiting: u64,
    /// What fails at present, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<String>,
    /// Two writers have stored different changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) conflict: Option<String>,
    /// The seconds by which the sidecar's clock, and with it all times of the log, is ahead of the store's. Absent: hardly
    /// any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) clock_ahead: Option<i64>,
}

/// Revisions that cannot be had.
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

/// Clones share the status.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    status: Arc<Mutex<LogStatus>>,
    /// A run has begun that goes on from nothing.
    restart: Arc<Notify>,
    metrics: LogMetrics,
}

impl State {
    pub(crate) fn new(metrics: LogMetrics) -> Self {
        Self { metrics, ..Self::default() }
    }

    pub(crate) fn status(&self) -> LogStatus {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, LogStatus> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A piece is in the store, and all before it.
    pub(super) fn stored(&self, run: RunId, revision: u64, until: Timestamp, bytes: u64) {
        let mut status = self.lock();
        (status.run, status.revision, status.until) = (Some(run), Some(revision), Some(until));
        status.problem = None;
        drop(status);
        self.metrics.stored(revision, until, bytes);
    }

    pub(super) fn set_waiting(&self, bytes: u64) {
        self.lock().waiting = bytes;
        self.metrics.set_waiting(bytes);
    }

    pub(super) fn set_reach(&self, reach: &Reach) {
        let mut status = self.lock();
        status.since = reach.since;
        status.holes = reach.holes.iter().take(HOLES).map(HoleStatus::from).collect();
        drop(status);
        self.metrics.set_since(reach.since);
    }

    pub(super) fn set_conflict(&self, conflict: Option<Conflict>) {
        self.lock().conflict = conflict.map(|conflict| conflict.to_string());
    }

    pub(super) fn set_clock_ahead(&self, ahead: SignedDuration) {
        let seconds = ahead.as_secs();
        self.lock().clock_ahead = Some(seconds).filter(|by| by.unsigned_abs() > TOLERABLE);
    }

    /// A backup is being taken from which a new run goes on.
    pub(super) fn restart(&self) {
        self.restart.notify_one();
    }

    pub(super) async fn restarted(&self) {
        self.restart.notified().await;
    }

    /// A run could not go on, or a watch had to be opened elsewhere.
    pub(super) fn broke(&self, reason: &'static str) {
        self.metrics.broke(reason);
    }

    pub(super) fn fails(&self, problem: String) {
        self.lock().problem = Some(problem);
    }

    /// The watch works again.
    pub(super) fn works(&self) {
        self.lock().problem = None;
    }
}
