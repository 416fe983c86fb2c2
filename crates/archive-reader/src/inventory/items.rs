//! Defines [`Inventory`], the list of what one store holds, and its simple lookups.

use std::collections::BTreeMap;
use std::sync::Arc;

use archive::base::key::Key;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, PieceName};
use archive::listing::inventory::{Contents, StoredRun, Usability};
use jiff::Timestamp;

use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;

/// The selected archives of one store. Each backup and each run has one [`Usability`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Inventory {
    /// The name of the store in messages, such as `the bucket backups`.
    pub store: String,
    /// The backups that have a manifest, readable or not.
    pub catalog: Catalog,
    /// Every archive, even if it has no backup.
    pub archives: BTreeMap<ArchivePath, Contents>,
}

impl Inventory {
    /// The backups of one archive, highest revision first.
    pub fn backups_of<'a>(
        &'a self,
        archive: &'a ArchivePath,
    ) -> impl Iterator<Item = &'a Arc<Backup>> {
        self.catalog.backups.iter().filter(move |backup| backup.archive == *archive)
    }

    /// The runs of one archive, oldest first.
    pub fn runs_of(&self, archive: &ArchivePath) -> &[StoredRun] {
        self.archives.get(archive).map_or(&[], |contents| &contents.runs)
    }

    /// The folders of one archive that could not be listed.
    pub fn unreadable_folders_of(&self, archive: &ArchivePath) -> &[Key] {
        self.archives.get(archive).map_or(&[], |contents| &contents.unreadable_folders)
    }

    /// The last time at which a backup or piece was written. The store's clock shows at least this time.
    pub fn last_write(&self) -> Option<Timestamp> {
        let backups = self.catalog.backups.iter().filter_map(|backup| backup.listed.as_ref());
        let runs = self.archives.values().flat_map(|contents| &contents.runs);
        let pieces = runs.flat_map(|stored| &stored.run.pieces).map(|piece| piece.modified);
        backups.map(|listed| listed.committed).chain(pieces).max()
    }
}

/// Whether this is the folder of the archive's change log, or of one of its runs.
pub(crate) fn is_of_log(folder: &Key, archive: &ArchivePath) -> bool {
    let parent = folder.folder();
    log::folder(archive).is_ok_and(|log| *folder == log || parent == Some(log))
}

/// The piece with the highest changed revision in the trusted runs.
pub(crate) fn last_trusted_piece(runs: &[StoredRun]) -> Option<PieceName> {
    last_piece(runs.iter().filter(|stored| stored.usability != Usability::Unsigned))
}

/// The piece with the highest changed revision in the unsigned runs.
pub(crate) fn last_unsigned_piece(runs: &[StoredRun]) -> Option<PieceName> {
    last_piece(runs.iter().filter(|stored| stored.usability == Usability::Unsigned))
}

/// The piece with the highest changed revision. Empty pieces, which only record that etcd was idle, do not count.
pub(super) fn last_piece<'a>(runs: impl IntoIterator<Item = &'a StoredRun>) -> Option<PieceName> {
    let names = runs.into_iter().flat_map(|stored| &stored.run.pieces).map(|piece| piece.name);
    names.filter(|name| !name.is_empty()).max_by_key(|name| (name.last, name.time))
}
