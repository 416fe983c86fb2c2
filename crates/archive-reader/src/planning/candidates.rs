//! Lists the backups that a plan may start from, and reads no more manifests than its target needs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::layout::{ArchivePath, BackupId};

use crate::base::cluster_name::{is_namesake, one_cluster};
use crate::base::error::Result;
use crate::inventory::Inventory;
use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;
use crate::listing::newest_backup::Newest;
use crate::listing::reader::Reader;
use crate::planning::restore_plan::Target;
use crate::planning::starting_backup::StartingBackup;
use crate::sources::Row;

/// The backups that a plan may start from.
pub(super) struct Candidates {
    pub catalog: Catalog,
    /// The archives whose change logs are read.
    pub archives: BTreeSet<ArchivePath>,
    pub start: Start,
    /// The listed backups of the cluster's name, newest first. Empty if a named backup was read without a listing.
    rows: Vec<Row>,
    /// For `latest`. It is listed before the change logs, so that a running log is never ahead of the plan.
    pub overview: Option<Inventory>,
}

/// Which of the candidates the plan starts from.
pub(super) enum Start {
    /// The one that the target names, even if it is known to be damaged.
    Named(StartingBackup),
    /// For `latest`: the newest that is not known to be damaged; if all are damaged, the newest.
    Newest(StartingBackup),
    /// For a revision or a time: it is chosen once the change logs have been read.
    ByMoment,
}

impl Candidates {
    /// The newest backup and its stored size for each UID except that of `chosen`.
    pub(super) fn namesakes(&self, chosen: &ArchivePath) -> BTreeMap<String, (BackupId, u64)> {
        let others = self.rows.iter().filter(|row| row.archive() != chosen);
        let entry = |row: &Row| (row.archive().uid().to_owned(), (row.id(), row.stored_size()));
        // Oldest first, so that the newest of each UID stays.
        others.rev().map(entry).collect()
    }
}

impl Reader {
    pub(super) async fn candidates(
        &self,
        archive: Option<&ArchivePath>,
        target: Target,
    ) -> Result<Candidates> {
        if let Some(id) = target.backup {
            let mut named = self.named(archive, id).await?;
            // A named backup can be restored without permission to list.
            if target.is_latest()
                && let Ok(Some(listing)) = self.source.names().await
            {
                named.overview = self.overview_of(listing).await.ok();
            }
            return Ok(named);
        }
        if !target.is_latest() {
            let rows = self.rows().await?;
            let archives = archives_of(&rows);
            one_cluster(&archives)?;
            let catalog = self.describe_all(rows.clone()).await?;
            return Ok(Candidates {
                catalog,
                archives,
                start: Start::ByMoment,
                rows,
                overview: None,
            });
        }
        let Newest { backup, catalog, rows, overview } = self.newest().await?;
        let committed = self.source.manifest(&backup.archive, backup.id).await?;
        let start = Start::Newest(StartingBackup { backup, committed });
        let archives = archives_of(&rows);
        Ok(Candidates { catalog, archives, start, rows, overview: Some(overview) })
    }

    async fn named(&self, within: Option<&ArchivePath>, id: BackupId) -> Result<Candidates> {
        let (backup, committed, rows) = if let Some(archive) = self.source.only_archive() {
            let committed = self.source.manifest(&archive, id).await?;
            let uid = &committed.manifest.cluster.uid;
            let archive = ArchivePath::new(archive.namespace(), archive.cluster(), uid)?;
            let backup = Arc::new(Backup::new(self.source.url(), &archive, &committed));
            (backup, committed, Vec::new())
        } else {
            let mut rows = self.rows().await?;
            let mut meant = rows.clone();
            meant.retain(|row| within.is_none_or(|archive| row.archive() == archive));
            let backup = self.by_id(meant, id).await?;
            let committed = self.source.manifest(&backup.archive, id).await?;
            rows.retain(|row| is_namesake(row.archive(), &backup.archive));
            (backup, committed, rows)
        };
        Ok(Candidates {
            catalog: Catalog { backups: vec![backup.clone()] },
            archives: [backup.archive.clone()].into(),
            start: Start::Named(StartingBackup { backup, committed }),
            rows,
            overview: None,
        })
    }
}

fn archives_of(rows: &[Row]) -> BTreeSet<ArchivePath> {
    rows.iter().map(|row| row.archive().clone()).collect()
}
