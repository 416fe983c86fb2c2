//! Ends a replica that leads and makes no progress, and lets its Lease show when it last reported on a cluster.
//!
//! Every call has a time limit, so every reconcile ends, and some cluster is reconciled again
//! within seconds. If that ever stops being true, a replica that still renews its Lease would keep
//! the others from the work for ever.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

/// Longer than the longest reconcile, whatever its members and the API server do.
const LIMIT: Duration = Duration::from_mins(3);
const INTERVAL: Duration = Duration::from_secs(15);

/// When a reconcile of any cluster last ended.
#[derive(Debug)]
pub struct Progress {
    last: Mutex<Instant>,
    reported: Mutex<Option<Timestamp>>,
}

impl Progress {
    /// The time begins now.
    #[allow(clippy::new_without_default, reason = "it reads the time")]
    pub fn new() -> Self {
        Self { last: Mutex::new(Instant::now()), reported: Mutex::default() }
    }

    /// Notes that a reconcile has ended, whatever its result.
    pub fn reconciled(&self) {
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    /// Notes that the status of a cluster is up to date.
    pub fn reported(&self) {
        *self.reported.lock().unwrap_or_else(PoisonError::into_inner) = Some(crate::clock::now());
    }

    /// When that was last so, if ever.
    pub fn last_report(&self) -> Option<Timestamp> {
        *self.reported.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether no reconcile has ended for three minutes.
    pub fn is_stuck(&self) -> bool {
        self.last.lock().unwrap_or_else(PoisonError::into_inner).elapsed() > LIMIT
    }

    /// Counts the time without any cluster as progress.
    pub async fn idle(&self, is_work_there: impl Fn() -> bool) -> ! {
        loop {
            if !is_work_there() {
                self.reconciled();
                self.reported();
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}
