//! Names the damage that an inventory shows, for commands that touch an archive without verifying it.

use archive::inventory::Usability;

use super::items::Inventory;
use crate::inventory::backup::{Backup, State};

impl Inventory {
    /// A sentence for each selected backup that is damaged, and for each damaged part of a change log.
    pub fn damage(&self, is_selected: impl Fn(&Backup) -> bool) -> Vec<String> {
        let store = &self.store;
        let mut found = Vec::new();
        for backup in self.catalog.backups.iter().filter(|backup| is_selected(backup)) {
            if let State::Damaged(flaw) = backup.state() {
                found.push(format!("{store} holds the damaged backup {}: {flaw}", backup.id));
            }
        }
        for (archive, contents) in &self.archives {
            let log = format!("the change log of {archive} in {store}");
            for stored in contents.runs.iter().filter(|it| it.info_state == Usability::Damaged) {
                found.push(format!("{log} has a damaged run.json in run {}", stored.run.id));
            }
            for step in contents.stored_damage() {
                found.push(format!(
                    "{log} has the damaged piece {}/{} (revisions {} to {}); `copy` repairs it if another store has it. \
                     Without one, take a new backup, and then delete the piece or let it expire",
                    step.run, step.piece, step.piece.first, step.piece.last
                ));
            }
        }
        found
    }
}
