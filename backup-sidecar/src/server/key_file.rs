//! Reports how the key file differs from the keys that this process has loaded.

use std::future::pending;
use std::path::Path;
use std::time::Duration;

use encryption::Keys;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::scheduler::SharedState;

const INTERVAL: Duration = Duration::from_secs(5);
/// A mount may hang.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The keys that are read here are never used: they only show what a restarted process would have.
pub(super) async fn watch(file: Option<&Path>, loaded: &Keys, shared: &SharedState) -> ! {
    let Some(file) = file else { pending::<!>().await };
    let mut was_unreadable = false;
    let mut hanging = None;
    loop {
        let file = file.to_owned();
        let mut reading = hanging.unwrap_or_else(|| spawn_blocking(move || Keys::read(&file).ok()));
        let read = timeout(READ_TIMEOUT, &mut reading).await;
        // Each further read would block another thread.
        hanging = read.is_err().then_some(reading);
        let keys = read.ok().and_then(Result::ok).flatten().unwrap_or_default();
        // An editor empties the file for a moment.
        if !keys.is_empty() || was_unreadable {
            let removed = loaded.current().filter(|id| !keys.contains(*id));
            let added = keys.ids().filter(|id| !loaded.contains(*id));
            shared.status.update_evidence(|evidence| {
                evidence.removed_key = removed.map(|id| id.to_string());
                evidence.added_keys = added.map(|id| id.to_string()).collect();
            });
        }
        was_unreadable = keys.is_empty();
        sleep(INTERVAL).await;
    }
}
