//! Describes the damage that is known without reading any data, so that commands such as `prune` can warn of it.

use archive::listing::inventory::{Obstacle, Usability};

use super::items::Inventory;
use crate::inventory::backup::{Backup, State};

impl Inventory {
    /// A sentence for each selected backup that is damaged, and for each damaged part of a change log.
    pub fn damage(&self, is_selected: impl Fn(&Backup) -> bool) -> Vec<String> {
        let store = &self.store;
        let mut messages = Vec::new();
        for backup in self.catalog.backups.iter().filter(|backup| is_selected(backup)) {
            if let State::Damaged(damage) = backup.state() {
                messages.push(format!("{store} holds the damaged backup {}: {damage}", backup.id));
            }
        }
        for (archive, contents) in &self.archives {
            // Signatures cover the path, so those of a copied change log fail although it may be intact.
            let other_name = Usability::Unreadable(Obstacle::OtherName);
            let is_copied = self.backups_of(archive).any(|backup| backup.usability() == other_name);
            // Outside Kubernetes the UID comes from etcd, so backups under the new name continue in the same folder.
            if is_copied && !self.backups_of(archive).any(|backup| backup.is_good()) {
                continue;
            }
            let log = format!("the change log of {archive} in {store}");
            for stored in
                contents.runs.iter().filter(|stored| stored.info_state == Usability::Damaged)
            {
                messages.push(format!("{log} has a damaged run.json in run {}", stored.run.id));
            }
            // The pieces that a verification has marked as damaged, and that still exist.
            for damaged in contents.stored_damage() {
                messages.push(format!(
                    "{log} has the damaged piece {}/{} (revisions {} to {}); `copy` repairs it if another store has it. \
                     Without one, take a new backup, and then delete the piece or let it expire",
                    damaged.run, damaged.piece, damaged.piece.first, damaged.piece.last
                ));
            }
        }
        messages
    }
}
