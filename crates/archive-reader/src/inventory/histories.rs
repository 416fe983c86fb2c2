//! Splits an archive into its histories. Revisions are comparable only within one, see [`archive::timeline`].

use std::collections::BTreeSet;

use archive::{
    inventory::{StoredRun, Usability},
    layout::ArchivePath,
    log::{Base, Run, Step},
    timeline::{Log, Timeline},
};

use super::items::Inventory;

/// The runs of one history, and its usable backups.
pub(super) struct History {
    pub(super) runs: Vec<Run>,
    pub(super) bases: Vec<Base>,
}

/// Which pieces count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pieces {
    /// Those that a restore can use now.
    Usable,
    /// Also those that need another key, and those that are marked as damaged: both may come back.
    Stored,
}

impl Inventory {
    /// The runs that are not unsigned. A run without usable pieces stays, because it may start a history.
    pub(super) fn log_of(&self, archive: &ArchivePath, pieces: Pieces) -> Vec<Run> {
        let Some(contents) = self.archives.get(archive) else { return Vec::new() };
        let with_pieces = |stored: &StoredRun| {
            let mut run = stored.run.clone();
            match (stored.usability, pieces) {
                (Usability::Unsigned, _) => return None,
                (_, Pieces::Stored) => {}
                (Usability::Usable, Pieces::Usable) => run.pieces.retain(|it| {
                    !contents.damaged_pieces.contains(&Step { piece: it.name, run: stored.run.id })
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
        let snapshots = self.backups_of(archive).filter_map(|backup| backup.snapshot()).collect();
        let logs = vec![Log { uid: archive.uid().to_owned(), runs, mark: None }];
        let history = |one: Timeline| {
            let ids: BTreeSet<_> = one.snapshots.iter().map(|it| it.id).collect();
            let backups = self.backups_of(archive).filter(|backup| ids.contains(&backup.id));
            let bases = backups.map(|backup| backup.base(None)).collect();
            History { runs: one.logs.into_iter().flat_map(|log| log.runs).collect(), bases }
        };
        Timeline { snapshots, logs }.by_history().into_iter().map(history).collect()
    }
}
