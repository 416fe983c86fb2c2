//! Decides whether data is read from the first store, to which the sidecar writes, or from its copy. No I/O.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use archive::formats::log::Run;
use archive::{Error, Result};
use archive_reader::{Backup, Catalog, State, newest_first};

/// Which store supplies a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    First,
    Copy,
}

/// A backup, as the store that supplies it describes it.
pub(super) struct Supplied {
    pub holder: Holder,
    pub backup: Arc<Backup>,
}

/// Whether the copy's version of a backup takes the place of the first store's version.
pub(crate) fn is_better(copied: &Backup, first: &Backup) -> bool {
    match (copied.state(), first.state()) {
        // A manifest never changes, and the copy is not updated when the first store's version differs. So if the two
        // differ, the copy counts as the original, and the first store as overwritten.
        (State::Good, State::Good) => copied.stored.manifest_digest != first.stored.manifest_digest,
        // `Unread` means that the backup cannot be read now, as when its key is missing. It may still be intact.
        (State::Good, _) | (State::Unread, State::Damaged(_)) => true,
        _ => false,
    }
}

/// Merges the lists of both stores. Returns each backup once, newest first.
///
/// If the copy could not be listed, that is an error unless the first store's newest backup is good, which means
/// readable and not known to be damaged. Without such a backup, the copy may have the newest data that can be restored.
pub(super) fn merge_backups(first: Catalog, copied: Result<Catalog>) -> Result<Vec<Supplied>> {
    let is_first_enough = first.backups.first().is_some_and(|newest| newest.is_good());
    let copied = if is_first_enough { copied.unwrap_or_default() } else { copied? };
    let key = |backup: &Backup| (backup.archive.clone(), backup.id);
    let mut chosen = BTreeMap::new();
    for backup in first.backups {
        chosen.insert(key(&backup), Supplied { holder: Holder::First, backup });
    }
    for backup in copied.backups {
        if chosen.get(&key(&backup)).is_none_or(|first| is_better(&backup, &first.backup)) {
            chosen.insert(key(&backup), Supplied { holder: Holder::Copy, backup });
        }
    }
    // An archive holds the backups of one cluster UID. Its IDs sort by revision, so a single archive needs no sorting.
    let mut rows: Vec<_> = chosen.into_values().rev().collect();
    let has_several_archives =
        rows.first().map(|row| &row.backup.archive) != rows.last().map(|row| &row.backup.archive);
    if has_several_archives {
        // This interleaves the archives by time. `newest_first` then restores the order within each archive, and
        // corrects the order between archives where the manifests record it.
        rows.sort_by_key(|row| Reverse(row.backup.id.start()));
    }
    Ok(newest_first(rows, |row| &row.backup))
}

/// Merges the change logs of both stores. Each run gets the pieces of both. If both stores have the run's description,
/// `info`, the copy's is used, because the first store may have been overwritten.
pub(super) fn merge_runs(first: Vec<Run>, copied: Vec<Run>) -> Vec<Run> {
    let mut all: BTreeMap<_, _> = first.into_iter().map(|run| (run.id, run)).collect();
    for Run { id, info, pieces } in copied {
        let run = all.entry(id).or_insert(Run { id, info: None, pieces: Vec::new() });
        run.info = info.or(run.info.take());
        run.pieces.extend(pieces);
        // Pieces sort by name first, so a piece that both stores have is then listed twice in a row.
        run.pieces.sort_unstable();
        run.pieces.dedup_by_key(|piece| piece.name);
    }
    all.into_values().collect()
}

/// Whether the store has answered that the object, or its whole bucket, does not exist.
pub(super) fn is_absent(error: &Error) -> bool {
    matches!(error, Error::NotFound(_) | Error::NoBucket(_))
}

/// Treats a bucket that no longer exists as an empty bucket, so that the other store can still be read.
pub(crate) fn empty_if_gone<T: Default>(listed: Result<T>) -> Result<T> {
    match listed {
        Err(Error::NoBucket(_)) => Ok(T::default()),
        listed => listed,
    }
}
