//! One archive in one store, as seen from the held data.

use archive::{inventory::StoredRun, layout::ArchivePath, manifest::Seen};

use super::{
    finding::{Later, LaterKind},
    held::Held,
};
use crate::inventory::backup::Backup;
use crate::inventory::items::Inventory;

pub(super) struct Place<'a> {
    pub(super) held: &'a Held,
    pub(super) inventory: &'a Inventory,
    pub(super) archive: &'a ArchivePath,
}

impl Place<'_> {
    pub(super) fn is_own(&self) -> bool {
        *self.archive == self.held.archive
    }

    pub(super) fn is_earlier_history(&self) -> bool {
        let mut earlier = self.held.lineage.iter().flat_map(|lineage| &lineage.earlier);
        earlier.any(|earlier| earlier.uid == self.archive.uid())
    }

    pub(super) fn runs(&self) -> &[StoredRun] {
        self.inventory.runs_of(self.archive)
    }

    pub(super) fn newest(&self) -> Option<&Backup> {
        self.inventory.backups_of(self.archive).next().map(AsRef::as_ref)
    }

    /// How far this archive went when the held backup began. `None` if only clocks and revisions can tell.
    pub(super) fn seen(&self) -> Option<Seen> {
        let recorded = self.held.follows.as_ref()?.seen(self.archive.uid());
        // Another archive with a backup may be from an earlier store, which the writer has never seen.
        let is_new = self.is_own() || self.newest().is_none();
        recorded.or(is_new.then(Seen::default))
    }

    pub(super) fn found(&self, kind: LaterKind, revision: u64) -> Later {
        Later {
            store: self.inventory.store.clone(),
            archive: self.archive.clone(),
            revision,
            kind,
            flaw: None,
            is_own: self.is_own(),
        }
    }
}
