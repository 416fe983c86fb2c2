//! The timeout for a disk or a child process without progress.

use std::time::Duration;

use tokio::time::timeout;

use crate::problem::Problem;

/// Waits for a thread that uses the disk. The thread itself cannot be stopped.
pub(crate) async fn with_stall_timeout<T>(work: impl Future<Output = T>) -> Result<T, Problem> {
    let limit = limit();
    timeout(limit, work).await.map_err(|_| Problem::DiskStalled(limit.as_secs()))
}

/// A process without CPU use or I/O for this long is assumed to wait for a hung disk.
const LIMIT: Duration = Duration::from_mins(5);

/// The stall timeout. In builds with debug assertions, tests can shorten it by an environment variable.
#[cfg(debug_assertions)]
pub(crate) fn limit() -> Duration {
    let set = std::env::var("ETCD_RESTORE_INIT_STALLED_AFTER_MS").ok();
    set.and_then(|text| text.parse().ok()).map_or(LIMIT, Duration::from_millis)
}

#[cfg(not(debug_assertions))]
pub(crate) fn limit() -> Duration {
    LIMIT
}
