//! Splits an archive into its histories.
//!
//! After a restore the same revision may mean another change, so a backup may only be combined with the log of its own
//! history.

use std::collections::BTreeSet;

use archive::choosing::timeline::{Log, Timeline};
use archive::deleting::log::Base;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{Run, Step};
use archive::listing::inventory::{StoredRun, Usability};

use super::items::Inventory;

/// The runs of one history, and its usable backups.
pub(super) struct History {
    pub(super) runs: Vec<Run>,
    /// The backups, as points from which the log can be replayed.
    pub(super) bases: Vec<Base>,
}

/// Which pieces count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pieces {
    /// Those that a restore can use now.
    Usable,
    /// Also unreadable and damaged ones, and those of a run that lacks its `run.json` (`Incomplete`). The right key or
    /// a repair from another store may make them usable again.
    Stored,
}

impl Inventory {
    /// The runs of the archive's change log, with only the selected pieces.
    ///
    /// Unsigned runs, which are unencrypted although keys are in use, are left out because anybody could have written
    /// them. A run without usable pieces stays, because it may show where a history starts.
    pub(super) fn log_of(&self, archive: &ArchivePath, pieces: Pieces) -> Vec<Run> {
        let Some(contents) = self.archives.get(archive) else { return Vec::new() };
        let with_pieces = |stored: &StoredRun| {
            let mut run = stored.run.clone();
            match (stored.usability, pieces) {
                (Usability::Unsigned, _) => return None,
                (_, Pieces::Stored) => {}
                (Usability::Usable, Pieces::Usable) => run.pieces.retain(|piece| {
                    !contents
                        .damaged_pieces
                        .contains(&Step { piece: piece.name, run: stored.run.id })
                }),
                (
                    Usability::Damaged | Usability::Unreadable(_) | Usability::Incomplete,
                    Pieces::Usable,
                ) => run.pieces.clear(),
            }
            Some(run)
        };
        contents.runs.iter().filter_map(with_pieces).collect()
    }

    /// The histories that have a usable backup. There are none without a change log.
    pub(super) fn histories(&self, archive: &ArchivePath, pieces: Pieces) -> Vec<History> {
        let runs = self.log_of(archive, pieces);
        if runs.is_empty() {
            return Vec::new();
        }
        // A backup whose manifest cannot be read has no `snapshot`.
        let snapshots = self.backups_of(archive).filter_map(|backup| backup.snapshot()).collect();
        let logs = vec![Log::new(archive.uid().to_owned(), runs)];
        let history = |timeline: Timeline| {
            let ids: BTreeSet<_> = timeline.snapshots.iter().map(|snapshot| snapshot.id).collect();
            let backups = self.backups_of(archive).filter(|backup| ids.contains(&backup.id));
            // A pin only prevents deletion, and does not change what can be restored.
            let bases = backups.map(|backup| backup.base_ignoring_pins()).collect();
            History { runs: timeline.logs.into_iter().flat_map(|log| log.runs).collect(), bases }
        };
        // `by_history` leaves out the damaged and unreadable backups, and any history that has no others.
        Timeline { snapshots, logs }.by_history().into_iter().map(history).collect()
    }
}
