//! Lists the runs and pieces of a change log. It does not list the backups, which are below `snapshots/`.
//!
//! Below the log's folder, a run has the keys `<run ID>/<piece name>`, and `<run ID>/run.json` ([`INFO`]), which
//! describes it. Other keys are ignored.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;

use crate::{
    error::{Error, Result},
    formats::{
        layout::ArchivePath,
        log::{INFO, Listed, Run, RunId, RunInfo, folder},
    },
    listing::clock,
    stores::Store,
};

/// Runs whose `run.json` is read concurrently.
const CONCURRENT_READS: usize = 16;

/// The runs of an archive, oldest first, each with its pieces sorted by first revision. A store that was opened with
/// encryption keys hides unencrypted runs.
pub async fn list(store: &dyn Store, archive: &ArchivePath) -> Result<Vec<Run>> {
    let folder = folder(archive)?;
    let mut runs: BTreeMap<RunId, Vec<Listed>> = BTreeMap::new();
    let mut entries = store.list(&folder);
    while let Some(entry) = entries.try_next().await? {
        let Some(mut names) = entry.key.below(&folder) else { continue };
        let (Some(run), Some(name), None) = (names.next(), names.next(), names.next()) else {
            continue;
        };
        let Ok(run) = run.parse() else { continue };
        match name.parse() {
            Ok(name) => {
                let listed = Listed { name, size: entry.size, modified: entry.modified };
                runs.entry(run).or_default().push(listed);
            }
            // A run is listed even if it has no piece yet.
            Err(_) if name == INFO => drop(runs.entry(run).or_default()),
            Err(_) => {}
        }
    }
    let reads: Vec<_> =
        runs.into_iter().map(|(id, pieces)| read_run(store, archive, id, pieces)).collect();
    stream::iter(reads).buffered(CONCURRENT_READS).try_collect().await
}

/// The store's current time. Expiry uses this time, because a local clock that is ahead would delete pieces too early.
/// May write a temporary object to read the store's clock. `local` is the local time, and only names that object.
pub async fn now(store: &dyn Store, archive: &ArchivePath, local: Timestamp) -> Result<Timestamp> {
    clock::now(store, &folder(archive)?, local).await
}

/// Builds a run from its pieces and its `run.json`. If only that object is missing, damaged, of an unknown format or
/// inaccessible, the run has no `info`, so that one bad object does not hide the whole log. Any other error, including
/// a denied read, fails the listing.
async fn read_run(
    store: &dyn Store,
    archive: &ArchivePath,
    id: RunId,
    mut pieces: Vec<Listed>,
) -> Result<Run> {
    pieces.sort_unstable();
    let info = match RunInfo::read(store, archive, id).await {
        Ok(info) => Some(info),
        Err(Error::NotFound(_) | Error::Damaged { .. } | Error::UnknownFormat { .. }) => None,
        // The store withholds only this object, as in cold storage.
        Err(error) if error.is_inaccessible() => None,
        Err(error) => return Err(error),
    };
    Ok(Run { id, info, pieces })
}
