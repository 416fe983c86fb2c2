//! The input of every search for later data: the held data, and one archive in one store.

use archive::formats::{layout::ArchivePath, manifest::Seen};
use archive::listing::inventory::StoredRun;

use super::{
    finding::{Later, LaterKind},
    held::Held,
};
use crate::inventory::backup::Backup;
use crate::inventory::items::Inventory;

/// An archive, with the held data that it is compared with.
pub(super) struct ComparedArchive<'a> {
    pub(super) held: &'a Held,
    /// The contents of the store that has the archive.
    pub(super) inventory: &'a Inventory,
    pub(super) archive: &'a ArchivePath,
}

impl ComparedArchive<'_> {
    /// Whether the held data is from this archive, in this store or in another.
    pub(super) fn is_held_archive(&self) -> bool {
        *self.archive == self.held.archive
    }

    /// Whether the held backup's manifest lists this archive among the etcds that were backed up before its own.
    pub(super) fn is_earlier_history(&self) -> bool {
        let mut earlier = self.held.lineage.iter().flat_map(|lineage| &lineage.earlier);
        earlier.any(|earlier| earlier.uid == self.archive.uid())
    }

    /// The archive's change log, oldest first. It has one run for each time that its writer was started.
    pub(super) fn runs(&self) -> &[StoredRun] {
        self.inventory.runs_of(self.archive)
    }

    /// The archive's backup with the highest revision, even if it is damaged or unreadable.
    pub(super) fn newest_backup(&self) -> Option<&Backup> {
        self.inventory.backups_of(self.archive).next().map(AsRef::as_ref)
    }

    /// How far this archive went when the held backup began. `None` if that is unknown, so that the caller must compare
    /// clocks and revisions.
    pub(super) fn seen_by_held(&self) -> Option<Seen> {
        let recorded = self.held.follows.as_ref()?.seen(self.archive.uid());
        // An archive that the record omits counts as empty at that time (`Seen::default`), so its data counts as later
        // whatever the clocks say. Another cluster's archive may come from an earlier store that the writer has never
        // listed, so it stays unknown if it has a backup. A log without a backup is reported anyway, with the advice
        // to finish copying the store (`LaterKind::LogWithoutBackup`).
        let counts_as_empty_if_omitted = self.is_held_archive() || self.newest_backup().is_none();
        recorded.or(counts_as_empty_if_omitted.then(Seen::default))
    }

    /// Describes later data in this archive, up to `revision`. It leaves `flaw`, the reason why a backup is unusable,
    /// unset.
    pub(super) fn finding(&self, kind: LaterKind, revision: u64) -> Later {
        Later {
            store: self.inventory.store.clone(),
            archive: self.archive.clone(),
            revision,
            kind,
            flaw: None,
            is_own: self.is_held_archive(),
        }
    }
}
