//! Ends a replica that leads and makes no progress.
//!
//! Every call has a time limit, so every reconcile ends, and some cluster is reconciled again
//! within seconds. If that ever stops being true, a replica that still renews its Lease would keep
//! the others from the work for ever.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Longer than the longest reconcile, whatever its members and the API server do.
const LIMIT: Duration = Duration::from_mins(3);
const INTERVAL: Duration = Duration::from_secs(15);

/// When a reconcile of any cluster last ended.
#[derive(Debug)]
pub struct Progress {
    last: Mutex<Instant>,
}

impl Progress {
    /// The time begins now.
    #[allow(clippy::new_without_default, reason = "it reads the time")]
    pub fn new() -> Self {
        Self { last: Mutex::new(Instant::now()) }
    }

    /// Notes that a reconcile has ended, whatever its result.
    pub fn reconciled(&self) {
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    /// Returns once no reconcile has ended for three minutes although there is a cluster.
    pub async fn until_stuck(&self, is_work_there: impl Fn() -> bool) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            if !is_work_there() {
                self.reconciled();
            }
            let last = *self.last.lock().unwrap_or_else(PoisonError::into_inner);
            if last.elapsed() > LIMIT {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::{sleep, timeout};

    const HOUR: Duration = Duration::from_hours(1);

    #[tokio::test(start_paused = true)]
    async fn it_returns_when_no_reconcile_ends() {
        timeout(HOUR, Progress::new().until_stuck(|| true)).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn it_waits_while_reconciles_end() {
        let progress = Progress::new();
        let reconciling = async {
            loop {
                sleep(Duration::from_secs(20)).await;
                progress.reconciled();
            }
        };
        let both = async {
            tokio::select! { () = progress.until_stuck(|| true) => (), () = reconciling => () }
        };
        timeout(HOUR, both).await.unwrap_err();
    }

    #[tokio::test(start_paused = true)]
    async fn it_waits_when_there_is_no_cluster() {
        timeout(HOUR, Progress::new().until_stuck(|| false)).await.unwrap_err();
    }
}
