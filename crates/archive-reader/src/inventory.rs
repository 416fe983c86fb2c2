//! Everything that a store holds in one scope, whether or not it can be used.
//!
//! An [`Inventory`] is read once. Pure functions then answer what must be kept and what can be restored, so that no two
//! callers can disagree.

use std::collections::BTreeMap;
use std::sync::Arc;

use archive::{
    inventory::{Contents, StoredRun},
    layout::ArchivePath,
    timeline::{Log, Moment},
};
use jiff::Timestamp;

use crate::{backup::Backup, catalog::Catalog, reader::Reader, source::Row};

mod damage;
mod histories;
mod keep;
mod log_needs;
mod restorable;
mod superseded;

pub use keep::{Decision, LockRule, Rules};
pub use log_needs::LogRule;

/// The selected archives of one store. Each backup and each run has one [`Usability`](archive::inventory::Usability).
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Inventory {
    /// The name of the store in messages, such as `the bucket backups`.
    pub store: String,
    /// The backups that have a manifest, readable or not.
    pub catalog: Catalog,
    /// Every archive, even if it has no backup.
    pub archives: BTreeMap<ArchivePath, Contents>,
}

impl Inventory {
    /// The backups of one archive, newest first.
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

    /// When the newest backup or piece was written. The store's clock shows at least this time.
    pub fn last_write(&self) -> Option<Timestamp> {
        let backups = self.catalog.backups.iter().filter_map(|backup| backup.listed.as_ref());
        let runs = self.archives.values().flat_map(|contents| &contents.runs);
        let pieces = runs.flat_map(|stored| &stored.run.pieces).map(|piece| piece.modified);
        backups.map(|listed| listed.committed).chain(pieces).max()
    }
}

impl Reader {
    /// Lists the source once, and reads each manifest that it has not read before and each `run.json`. An object that
    /// cannot be read gets a state; only a failure of the whole source is an error. Writes nothing.
    pub async fn inventory(&self) -> archive::Result<Inventory> {
        let store = self.source.name();
        let Some(listing) = self.source.listing().await? else {
            let catalog = self.catalog().await?;
            let archives = self.logs(&catalog).await?;
            return Ok(Inventory { store, catalog, archives });
        };
        let rows = listing.backups.into_iter().map(Row::Listed).collect();
        let catalog = self.catalog_from(rows).await?;
        Ok(Inventory { store, catalog, archives: listing.archives })
    }

    /// The change logs of a source that cannot list its objects: a sidecar or a file.
    async fn logs(&self, catalog: &Catalog) -> archive::Result<BTreeMap<ArchivePath, Contents>> {
        let mut archives = BTreeMap::new();
        for archive in catalog.archives() {
            let source = self.source.log(&archive);
            let log = Log::read(&*source, archive.uid().to_owned(), Moment::Latest).await?;
            let mut contents = Contents::default();
            contents.runs = log.runs.into_iter().map(StoredRun::new).collect();
            contents.damaged_pieces = self.source.damaged_pieces(&archive).await?;
            archives.insert(archive, contents);
        }
        Ok(archives)
    }
}
