//! The changes that etcd has and the store lacks, and the age of the oldest.

use std::collections::VecDeque;
use std::time::Duration;

use jiff::SignedDuration;
use tokio::time::Instant;

/// How long a change may wait for the store.
pub(super) fn allowed(max_loss: Duration) -> Duration {
    api::decisions::recoverability::allowed_lag(max_loss.try_into().unwrap_or(SignedDuration::MAX))
        .unsigned_abs()
}

/// The changes that etcd had before a watch was opened. They are older than their arrival suggests.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backlog {
    /// The last of them.
    pub(super) revision: u64,
    pub(super) found: Instant,
    /// How long ago the stored log ended at that time.
    pub(super) age: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Lag {
    /// For each queued piece, when its first change arrived.
    pub(super) pieces: VecDeque<Option<Instant>>,
    pub(super) backlog: Option<Backlog>,
}

impl Lag {
    /// When the oldest queued change arrived.
    pub(super) fn oldest_queued(&self) -> Option<Instant> {
        self.pieces.iter().flatten().next().copied()
    }

    /// A backlog counts once the log has had `catch_up` to store it.
    pub(super) fn age(&self, catch_up: Duration) -> Duration {
        let queued = self.oldest_queued().as_ref().map(Instant::elapsed);
        let backlog = self.backlog.filter(|it| it.found.elapsed() >= catch_up);
        queued.max(backlog.map(|it| it.age.saturating_add(it.found.elapsed()))).unwrap_or_default()
    }
}
