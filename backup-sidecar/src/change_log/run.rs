//! The run that is being written, and its `run.json`.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use archive::Error;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{Place, Position, RunInfo};
use archive::stores::Store;
use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

use crate::clock::{now, run_id::new_id};

/// With object lock a new run continues the log after this time. A lock is set only once, so the `run.json` of an
/// endless run would lose its lock before the later pieces.
const LONGEST_LOCKED: Duration = Duration::from_hours(24);
/// `run.json` is locked for this much longer than a piece: the run's length, and the time to merge its last pieces.
const LONGER_LOCK: SignedDuration = SignedDuration::from_hours(25);
/// How often the writer checks that `run.json` still exists. A lifecycle rule deletes the oldest objects first.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// A run of this process.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) info: RunInfo,
    begun: Instant,
    /// When `run.json` was last known to be in the store.
    seen: Mutex<Option<Instant>>,
}

impl Run {
    pub(super) fn new(mut info: RunInfo) -> Self {
        info.is_clock_checked = true;
        Self { info, begun: Instant::now(), seen: Mutex::default() }
    }

    /// The run that continues at `end`, if this run is too old for the lock of its `run.json`.
    pub(super) fn successor(&self, end: &Position) -> Option<Self> {
        (self.begun.elapsed() >= LONGEST_LOCKED).then(|| {
            // A run without changes is skipped, so that it can expire.
            let own_start = self.info.continues.clone().filter(|start| start.position() == *end);
            Self::new(RunInfo {
                run: new_id(now(), Some(self.info.run)),
                after: Some(end.revision),
                continues: own_start.or_else(|| Some(Place::new(self.info.run, end))),
                // Only the first run of another history has that mark.
                is_other_history: false,
                ..self.info.clone()
            })
        })
    }

    /// Writes `run.json`, unless it is in the store. Does not ask the store if the file was seen within `max_age`.
    /// Returns whether it had been deleted.
    pub(super) async fn ensure_stored(
        &self,
        store: &dyn Store,
        archive: &ArchivePath,
        lock: Option<SignedDuration>,
        max_age: Duration,
    ) -> archive::Result<bool> {
        let (seen, key) = (*self.seen(), self.info.run.info(archive)?);
        let is_missing = match seen {
            None => true,
            Some(seen) if seen.elapsed() < max_age => return Ok(false),
            Some(_) => match store.head(&key).await {
                Ok(_) => false,
                Err(Error::NotFound(_)) => {
                    tracing::warn!(
                        "{key} was deleted and is being written again; check the store's lifecycle rules, which may \
                         also delete backups that the change log needs"
                    );
                    true
                }
                Err(error) => return Err(error),
            },
        };
        if is_missing {
            let until = lock_until(lock.map(|lock| lock.saturating_add(LONGER_LOCK)));
            self.info.write(store, archive, until).await?;
        }
        *self.seen() = Some(Instant::now());
        Ok(is_missing && seen.is_some())
    }

    fn seen(&self) -> MutexGuard<'_, Option<Instant>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The end of the lock of an object that is written now.
pub(super) fn lock_until(lock: Option<SignedDuration>) -> Option<Timestamp> {
    now().checked_add(lock?).ok()
}

#[cfg(test)]
mod tests {
    use archive::formats::manifest::EtcdId;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_successor_continues_the_last_run_with_changes() {
        let (id, archive) = (new_id(now(), None), ArchivePath::new("shop", "kv", "u1").unwrap());
        let mut runs = vec![Run::new(RunInfo::new(id, &archive, EtcdId(7)))];
        for revision in [5, 5, 5, 6] {
            tokio::time::advance(LONGEST_LOCKED).await;
            let next = runs.last().unwrap().successor(&Position::begin(id, revision));
            runs.push(next.unwrap());
        }
        let continued = runs.iter().filter_map(|run| Some(run.info.continues.as_ref()?.run));
        assert_eq!(continued.collect::<Vec<_>>(), [id, id, id, runs[3].info.run]);
    }
}
