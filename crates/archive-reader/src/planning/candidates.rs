//! Lists the backups that a plan may start from, and reads no more manifests than its target needs.
//!
//! Between archives, [`Row`]s are ordered by time, and a [`Catalog`] corrects that with the order that the manifests
//! record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::choosing::moment::Moment;
use archive::formats::layout::{ArchivePath, BackupId};

use crate::base::cluster_name::{has_same_name, one_cluster};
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
    /// The backups whose manifests were read, newest first. For `latest`, that includes the damaged backups that were
    /// skipped.
    pub catalog: Catalog,
    /// The archives whose change logs are read.
    pub archives: BTreeSet<ArchivePath>,
    pub start: Start,
    /// The listed backups of the cluster's name, newest first. Empty if a named backup was read without a listing.
    rows: Vec<Row>,
    /// For `latest`: what is stored under the cluster's name, to warn of data that is later than the plan. It is listed
    /// before the plan reads the change logs, so that what a running log writes meanwhile causes no warning.
    pub overview: Option<Inventory>,
}

/// Which of the candidates the plan starts from.
pub(super) enum Start {
    /// The one that the target names, even if it is known to be damaged.
    Named(StartingBackup),
    /// For `latest` without a named backup: the newest not known to be damaged; if all are damaged, the newest.
    Newest(StartingBackup),
    /// For a revision or a time: it is chosen once the change logs have been read.
    ByMoment,
}

impl Candidates {
    /// Whether the target names a backup, and the overview shows that another of its cluster's name was taken later. The
    /// operator names backups too, but reads through a sidecar, which gives no overview for a named backup.
    pub(super) fn passes_over_later_backup(&self) -> bool {
        let Start::Named(StartingBackup { backup, .. }) = &self.start else { return false };
        let archives = self.overview.iter().flat_map(|overview| &overview.archives);
        archives
            .filter(|(archive, _)| has_same_name(archive, &backup.archive))
            .filter_map(|(_, contents)| contents.last_started)
            .any(|last| last.start() > backup.id.start())
    }

    /// The newest backup and its stored size for each UID except that of `chosen`.
    pub(super) fn newest_of_other_uids(
        &self,
        chosen: &ArchivePath,
    ) -> BTreeMap<String, (BackupId, u64)> {
        let others = self.rows.iter().filter(|row| row.archive() != chosen);
        let entry = |row: &Row| (row.archive().uid().to_owned(), (row.id(), row.stored_size()));
        // Oldest first, so that the newest of each UID stays.
        others.rev().map(entry).collect()
    }
}

impl Reader {
    /// Lists the candidates for `target`: the backup that it names, all backups for a revision or a time, or the newest
    /// for `latest`. `archive` restricts the search for a named backup.
    pub(super) async fn candidates(
        &self,
        archive: Option<&ArchivePath>,
        target: Target,
    ) -> Result<Candidates> {
        if let Some(id) = target.backup {
            let mut named = self.named_candidate(archive, id).await?;
            // A named backup can be restored without permission to list, so errors only leave the overview out.
            if target.is_latest()
                && let Ok(Some(listing)) = self.source.names().await
            {
                named.overview = self.overview_of(listing).await.ok();
            }
            return Ok(named);
        }
        if !target.is_latest() {
            let rows = self.rows().await?;
            let mut archives = archives_of(&rows);
            // Fails if the archives belong to clusters of different names.
            one_cluster(&archives)?;
            let mut catalog = self.describe_all(rows.clone()).await?;
            // The overview costs another listing, and nothing is declined without an ancestry.
            if let Some(moment @ Moment::Time(_)) = target.moment
                && archives.len() > 1
                && catalog.backups.iter().any(|backup| backup.ancestry.is_some())
            {
                catalog = Box::pin(self.overview()).await?.undeclined(&catalog, moment);
                archives = catalog.archives();
            }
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
        // The log of a declined cluster must not make the plan inexact.
        let judge = overview.judge(&backup.archive);
        let mut archives = archives_of(&rows);
        archives.retain(|it| *it == backup.archive || !judge.is_declined(it.uid(), 0));
        let start = Start::Newest(StartingBackup { backup, committed });
        Ok(Candidates { catalog, archives, start, rows, overview: Some(overview) })
    }

    /// Makes backup `id` the only candidate. If the source is limited to one archive, as by a UID, the manifest is read
    /// without a listing. Otherwise the backup is searched in the archive `within`, or in all archives.
    async fn named_candidate(
        &self,
        within: Option<&ArchivePath>,
        id: BackupId,
    ) -> Result<Candidates> {
        let (backup, committed, rows) = if let Some(archive) = self.source.only_archive() {
            let committed = self.source.manifest(&archive, id).await?;
            // If the source is a sidecar, its archive path may be a placeholder. The manifest has the real UID.
            let uid = &committed.manifest.cluster.uid;
            let archive = ArchivePath::new(archive.namespace(), archive.cluster(), uid)?;
            let backup = Arc::new(Backup::new(self.source.url(), &archive, &committed));
            (backup, committed, Vec::new())
        } else {
            let mut rows = self.rows().await?;
            let mut searched = rows.clone();
            searched.retain(|row| within.is_none_or(|archive| row.archive() == archive));
            let backup = self.by_id(searched, id).await?;
            let committed = self.source.manifest(&backup.archive, id).await?;
            rows.retain(|row| has_same_name(row.archive(), &backup.archive));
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
