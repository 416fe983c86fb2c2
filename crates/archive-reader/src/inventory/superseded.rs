//! Finds the unencrypted backups that encrypted ones have replaced.
//!
//! No restore with a key uses them or their change log. They are protected only while they lead to data that is later
//! than every usable backup. After that they age out.

use std::collections::BTreeSet;

use archive::{
    inventory::Usability,
    layout::{ArchivePath, BackupId},
    manifest::Seen,
};

use super::{
    items::{Inventory, last_piece},
    log_needs::may_be_intact,
};

impl Inventory {
    /// The unsigned backups of an archive that only the policy keeps.
    pub(super) fn superseded(&self, archive: &ArchivePath) -> BTreeSet<BackupId> {
        let intact = self.backups_of(archive).filter(|backup| may_be_intact(backup));
        let unsigned = intact.filter(|backup| backup.usability() == Usability::Unsigned);
        let mut ids: BTreeSet<_> = unsigned.map(|backup| backup.id).collect();
        let Some(newest) = ids.last().copied() else { return ids };
        let log_end = last_piece(self.runs_of(archive), true).map_or(0, |piece| piece.last);
        let usable = self.backups_of(archive).filter(|backup| backup.is_good());
        let own = usable.map(|backup| backup.id).max().filter(|id| id.revision() >= log_end);
        let seen = self.seen_by_successor(archive).filter(|seen| seen.revision >= log_end);
        let successor = seen.and_then(|seen| seen.backup);
        // The successor may have been restored from an earlier revision, so the archive keeps its last state.
        ids.retain(|id| Some(*id) < own || (Some(newest) <= successor && *id < newest));
        ids
    }

    /// What the newest usable backup has recorded about this archive, if that backup's cluster has replaced it.
    fn seen_by_successor(&self, archive: &ArchivePath) -> Option<Seen> {
        let newest = self.catalog.backups.iter().find(|backup| backup.is_good())?;
        if newest.archive == *archive || self.concurrent().contains(archive) {
            return None;
        }
        newest.follows.as_ref()?.seen(archive.uid())
    }
}
