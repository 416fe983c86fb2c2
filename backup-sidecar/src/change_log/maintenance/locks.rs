//! Locks the objects of a change log that no merge replaces, such as a small piece between two large ones.
//!
//! Small pieces are written without a lock, because most are deleted after ten minutes. `run.json` is written once, but
//! must stay locked as long as the run's newest piece.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use archive::formats::layout::ArchivePath;
use archive::formats::log::{PieceName, Run, RunId};
use archive::stores::Store;
use archive::{Error, Result};
use futures::{StreamExt, stream};
use jiff::{SignedDuration, Timestamp};

/// The most objects that one round checks, newest first. A round adds fewer, but a new process knows of no locks.
const MAX_CHECKS: usize = 2000;
const CONCURRENT_CHECKS: usize = 16;

/// An object, and until when it must be locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Lock {
    until: Timestamp,
    run: RunId,
    /// `None` for `run.json`.
    piece: Option<PieceName>,
}

/// The locks that this process has checked.
#[derive(Debug, Default)]
pub(crate) struct Locks(BTreeSet<Lock>);

impl Locks {
    /// Locks each piece for `time` from when it was written. Continues after an error, and returns the first one.
    pub(crate) async fn extend(
        &mut self,
        store: &dyn Store,
        archive: &ArchivePath,
        runs: &[Run],
        time: SignedDuration,
        present: Timestamp,
    ) -> Result<()> {
        self.0.retain(|lock| lock.until > present);
        let mut due = Vec::new();
        for run in runs {
            let lock = |piece, written: Timestamp| {
                Some(Lock { until: written.checked_add(time).ok()?, run: run.id, piece })
            };
            due.extend(run.pieces.iter().filter_map(|it| lock(Some(it.name), it.modified)));
            due.extend(
                run.pieces.iter().map(|it| it.modified).max().and_then(|last| lock(None, last)),
            );
        }
        due.retain(|lock| lock.until > present && !self.0.contains(lock));
        due.sort_unstable_by_key(|lock| Reverse(*lock));
        due.truncate(MAX_CHECKS);
        let check = |lock: Lock| async move {
            let key = match &lock.piece {
                Some(piece) => lock.run.piece(archive, piece)?,
                None => lock.run.info(archive)?,
            };
            store.lock(&key, lock.until).await.map(|()| lock)
        };
        let mut checks = stream::iter(due).map(check).buffer_unordered(CONCURRENT_CHECKS);
        let mut first_error = None;
        while let Some(checked) = checks.next().await {
            match checked {
                Ok(lock) => _ = self.0.insert(lock),
                Err(Error::NotFound(_)) => {}
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        first_error.map_or(Ok(()), Err)
    }
}
