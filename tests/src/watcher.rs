//! A client that watches all keys, and resumes at another member when its watch breaks. It must see every revision.

use std::time::Duration;

use anyhow::{Context, Result};
use etcd::WatchEnd;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::writer::Connect;

/// A watch without a change for this long is opened again: its member may be frozen, or gone without closing the
/// connection.
const SILENCE: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(100);

/// Watches until [`Watcher::finish`], or until it is dropped.
pub struct Watcher {
    /// The last revision that came.
    seen: watch::Receiver<u64>,
    task: JoinHandle<WatchEnd>,
}

impl Watcher {
    /// Watches all changes from now on.
    pub async fn start(target: impl Connect) -> Result<Self> {
        let (sender, seen) = watch::channel(present(&target).await?);
        let task = tokio::spawn(async move {
            loop {
                match Box::pin(follow(&target, &sender)).await {
                    Ok(()) | Err(WatchEnd::Failed(_)) => sleep(RETRY).await,
                    Err(missed) => return missed,
                }
            }
        });
        Ok(Self { seen, task })
    }

    /// Waits for all revisions that `target` has now. Fails if the watch skipped a revision or was compacted.
    pub async fn finish(mut self, target: &impl Connect, limit: Duration) -> Result<()> {
        let last = present(target).await?;
        let waiting = timeout(limit, self.seen.wait_for(|seen| *seen >= last)).await;
        if waiting.with_context(|| format!("the watcher has not seen revision {last}"))?.is_ok() {
            return Ok(());
        }
        Err((&mut self.task).await?).context("the watcher has missed changes")
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn present(target: &impl Connect) -> Result<u64> {
    let client = Box::pin(target.connect()).await?;
    Ok(Box::pin(client.status()).await?.revision.unsigned_abs())
}

/// Follows one member for as long as it sends changes.
async fn follow(target: &impl Connect, seen: &watch::Sender<u64>) -> Result<(), WatchEnd> {
    let Ok(client) = target.connect().await else { return Ok(()) };
    let first = *seen.borrow() + 1;
    let mut watch = client.watch(first).await?;
    while let Ok(revisions) = timeout(SILENCE, watch.next()).await {
        for one in revisions? {
            seen.send_replace(one.revision);
        }
    }
    Ok(())
}
