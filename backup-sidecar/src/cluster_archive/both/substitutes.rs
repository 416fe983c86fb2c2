//! Finds what a command reads from the copy although the first store has it too: the backups that are damaged in the
//! first store, and the pieces of the change log that are recorded as damaged there.
//!
//! No database is downloaded for this. Damage shows in a manifest, in a size, or in the record that a verification has
//! left in the store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Once};

use archive::Result;
use archive::base::key::Key;
use archive::formats::keyed::Keyed;
use archive::formats::layout::ArchivePath;
use archive::formats::log::Step;
use archive::formats::stored_piece::damage_recorded_at;
use archive::listing::inventory::{Obstacle, Usability};
use archive_reader::{Backup, Inventory, Reader, Scope, StoreSource};

use super::preference::{empty_if_gone, is_better};

/// The backups and pieces that the copy supplies in place of the first store.
#[derive(Debug, Default)]
pub(crate) struct Substitutes {
    /// The backups, by their folders.
    by_key: BTreeMap<Key, Substitute>,
    pieces: BTreeSet<(ArchivePath, Step)>,
}

/// One backup that the copy supplies.
#[derive(Debug)]
pub(super) struct Substitute {
    /// The folder of the backup.
    pub key: Key,
    /// What is wrong with the version in the first store.
    pub damage: String,
    /// Lets a command warn only at the first read.
    pub warning: Once,
}

impl Substitutes {
    /// Compares what both stores hold of the clusters in `scope`.
    pub(super) async fn find(first: &Keyed, copy: &Keyed, scope: &Scope) -> Result<Self> {
        let (in_first, in_copy) =
            tokio::try_join!(Box::pin(list(first, scope)), Box::pin(list(copy, scope)))?;
        let mut substitutes = Self::default();
        substitutes.add_backups(&in_first, &in_copy)?;
        substitutes.add_pieces(&in_first, &in_copy);
        Ok(substitutes)
    }

    /// Says what is wrong with this backup in the first store, if the copy supplies it for that reason.
    pub(crate) fn damage_in_first_store(&self, backup: &Backup) -> Option<&str> {
        let folder = backup.archive.backup(backup.id.start()).ok()?;
        Some(&self.by_key.get(&folder)?.damage)
    }

    /// Returns the substituted backup to which a stored object belongs.
    pub(super) fn of_object(&self, key: &Key) -> Option<&Substitute> {
        self.by_key.get(&key.folder()?)
    }

    /// Whether this object of the first store records the damage of a piece that the copy supplies. Listings hide such
    /// a record, because readers would otherwise avoid the good piece too.
    pub(super) fn is_damage_record(&self, key: &Key) -> bool {
        damage_recorded_at(key).is_some_and(|piece| self.pieces.contains(&piece))
    }

    /// Adds the backups whose version in the copy [`is_better`]: it is in a better state, or both are good but their
    /// manifests differ. The copy keeps the manifest that it got first, so the first store then counts as overwritten.
    fn add_backups(&mut self, in_first: &Inventory, in_copy: &Inventory) -> Result<()> {
        let copies = in_copy.catalog.backups.iter();
        let copies: BTreeMap<_, _> = copies.map(|copy| ((&copy.archive, copy.id), copy)).collect();
        for original in &in_first.catalog.backups {
            let Some(copy) = copies.get(&(&original.archive, original.id)) else { continue };
            // An archive tier, such as S3 Glacier, is no damage, and each read falls back to the copy anyway.
            let is_in_archive_tier =
                original.usability() == Usability::Unreadable(Obstacle::Inaccessible);
            if is_better(copy, original) && !is_in_archive_tier {
                // `damaged` also has the reason for an unreadable backup, so it is `None` only for a good one.
                let damage = original.stored.damaged.as_deref();
                let damage = damage.unwrap_or("its manifest differs from the copy's");
                self.add(original.archive.backup(original.id.start())?, damage);
            }
        }
        Ok(())
    }

    /// Adds the pieces that are damaged in the first store, and that the copy has without known damage.
    fn add_pieces(&mut self, in_first: &Inventory, in_copy: &Inventory) {
        for (archive, original) in &in_first.archives {
            let Some(copied) = in_copy.archives.get(archive) else { continue };
            // A step names a piece and its run, which is the folder that holds the piece. `stored_damage` is
            // `damaged_pieces` without the pieces that were deleted since.
            for step in original.stored_damage() {
                if copied.has(&step) && !copied.damaged_pieces.contains(&step) {
                    self.pieces.insert((archive.clone(), step));
                }
            }
        }
    }

    fn add(&mut self, key: Key, damage: &str) {
        let substitute =
            Substitute { key: key.clone(), damage: damage.to_owned(), warning: Once::new() };
        self.by_key.insert(key, substitute);
    }
}

/// Lists the backups and the pieces in one store, and reads the manifests.
async fn list(store: &Keyed, scope: &Scope) -> Result<Inventory> {
    let unused_url = "";
    let reader = Reader::new(StoreSource::new(Arc::new(store.clone()), unused_url, scope.clone()));
    empty_if_gone(reader.inventory_of_backups().await)
}
