//! Checks between two backups that the newest one is still stored, and that a volume has room for the next.
//!
//! A check costs one request for each of its objects. It runs beside the scheduler's work, so slow work does not delay it.

use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::state::SharedState;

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

/// The free bytes and all bytes of the store's file system.
pub(super) async fn space(url: &str) -> Option<(u64, u64)> {
    let folder = folder(url)?;
    let asking = tokio::task::spawn_blocking(move || rustix::fs::statvfs(folder));
    let space = timeout(TIMEOUT, asking).await.ok()?.ok()?.ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(space.f_frsize);
    // Some network file systems report no size at all.
    (space.f_blocks > 0).then(|| (bytes(space.f_bavail), bytes(space.f_blocks)))
}

fn folder(url: &str) -> Option<PathBuf> {
    match url::Url::parse(url) {
        Ok(url) if url.scheme() == "file" => url.to_file_path().ok(),
        Ok(_) => None,
        Err(_) => Some(url.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_folder_has_free_bytes() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().display();
        assert!(space(&format!("file://{path}")).await.is_some());
        assert!(space(&path.to_string()).await.is_some());
        assert_eq!(space("s3://localhost/tmp").await, None);
    }
}
