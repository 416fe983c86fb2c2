//! Checks between two backups that the newest one is still stored, and that a volume has room for the next.
//!
//! A check costs one request for each of its objects. It runs beside the scheduler's work, so slow work does not delay it.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{disk_space::space, state::SharedState};

/// The operator reports a failure after two attempts, which must fit into two minutes.
pub(super) const INTERVAL: Duration = Duration::from_secs(45);
const TIMEOUT: Duration = Duration::from_secs(15);

/// What a check has found.
#[derive(Clone, Copy, Debug)]
pub(super) struct Presence {
    /// The store did not confirm that it has the newest backup.
    pub(super) is_in_doubt: bool,
    /// The free bytes, if the store is a folder whose file system reports them.
    pub(super) free: Option<u64>,
    /// The size of that file system.
    pub(super) capacity: u64,
}

/// Waits for the time of the next check, and makes it. `url` is the store's.
pub(super) async fn next(shared: SharedState, url: String) -> Presence {
    sleep(INTERVAL).await;
    let (is_confirmed, space) = tokio::join!(timeout(TIMEOUT, has_newest(&shared)), space(&url));
    let (free, capacity) = space.unzip();
    Presence { is_in_doubt: is_confirmed != Ok(true), free, capacity: capacity.unwrap_or_default() }
}

/// True if there is no backup to look for.
async fn has_newest(shared: &SharedState) -> bool {
    let Some((archive, newest)) = shared.archive.get().zip(shared.newest_good()) else {
        return true;
    };
    archive.has_objects(&newest).await
}
