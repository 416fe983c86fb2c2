//! Reads an inventory from a source.

use std::collections::BTreeMap;

use archive::choosing::{moment::Moment, timeline::Log};
use archive::formats::layout::ArchivePath;
use archive::listing::inventory::{Contents, StoredRun};

use crate::inventory::Inventory;
use crate::inventory::catalog::Catalog;
use crate::listing::reader::Reader;
use crate::sources::Row;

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
            let contents = Contents {
                runs: log.runs.into_iter().map(StoredRun::new).collect(),
                damaged_pieces: self.source.damaged_pieces(&archive).await?,
                ..Contents::default()
            };
            archives.insert(archive, contents);
        }
        Ok(archives)
    }
}
