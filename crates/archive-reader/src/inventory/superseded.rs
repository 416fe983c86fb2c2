//! Finds the unencrypted backups that encrypted ones have replaced, so that retention may delete them.
//!
//! No restore with a key uses [unsigned](archive#terms) backups and change logs. Retention still protects them while
//! they lead to later data than every usable backup. After that they are *superseded*, and expire by the retention
//! policy.

use std::collections::BTreeSet;

use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Seen;
use archive::listing::inventory::Usability;

use super::{
    items::{Inventory, last_unsigned_piece},
    log_needs::is_unread_but_may_be_intact,
};

impl Inventory {
    /// The unsigned backups of `archive` that a usable backup supersedes, in this archive or in that of the cluster
    /// which has replaced it. A backup in this archive must reach the end of the unsigned change log. One of the other
    /// cluster must have seen that end and the newest unsigned backup: its manifest records them as earlier.
    pub(super) fn superseded(&self, archive: &ArchivePath) -> BTreeSet<BackupId> {
        // Leave out backups whose listing shows damage. An unsigned backup counts as "unread".
        let intact = self.backups_of(archive).filter(|backup| is_unread_but_may_be_intact(backup));
        let unsigned = intact.filter(|backup| backup.usability() == Usability::Unsigned);
        let mut ids: BTreeSet<_> = unsigned.map(|backup| backup.id).collect();
        let Some(newest_unsigned) = ids.last().copied() else { return ids };
        // Without an unsigned log this is revision 0, which every backup reaches.
        let unsigned_log_end =
            last_unsigned_piece(self.runs_of(archive)).map_or(0, |piece| piece.last);

        let usable = self.backups_of(archive).filter(|backup| backup.is_good());
        let newest_usable = usable.map(|backup| backup.id).max();
        let replacement = newest_usable.filter(|id| id.revision() >= unsigned_log_end);
        let has_successor_seen_all = self.seen_by_successor(archive).is_some_and(|seen| {
            seen.revision >= unsigned_log_end && seen.backup.is_some_and(|id| id >= newest_unsigned)
        });
        ids.retain(|id| {
            let is_replaced_here = replacement.is_some_and(|replacement| *id < replacement);
            // The successor may have been restored from an earlier revision, so the newest backup stays protected.
            let is_replaced_by_successor = has_successor_seen_all && *id < newest_unsigned;
            is_replaced_here || is_replaced_by_successor
        });
        ids
    }

    /// The newest backup and the highest revision of `archive`, as its successor's last usable manifest records them.
    ///
    /// The successor is the cluster with the newest usable backup of all archives. There is none if that backup is in
    /// `archive` itself, or if the cluster of `archive` ran at the same time as another one: a newer backup elsewhere
    /// then does not mean that it was replaced.
    fn seen_by_successor(&self, archive: &ArchivePath) -> Option<Seen> {
        let newest = self.catalog.backups.iter().find(|backup| backup.is_good())?;
        if newest.archive == *archive || self.concurrent().contains(archive) {
            return None;
        }
        newest.follows.as_ref()?.seen(archive.uid())
    }
}
