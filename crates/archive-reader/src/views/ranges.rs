//! The ranges in which the change log can restore every revision.

use archive::{
    layout::{ArchivePath, BackupId},
    log,
};
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use serde::Serialize;

use crate::{catalog::Catalog, reader::Reader};

/// Logs that are listed concurrently.
const CONCURRENT_LISTS: usize = 16;

/// Revisions without a gap, in one history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Range {
    /// The archive.
    #[serde(skip)]
    pub archive: ArchivePath,
    /// The first revision, which is a backup's.
    pub first: u64,
    /// The last revision.
    pub last: u64,
    /// When the first backup was started.
    pub from: Timestamp,
    /// The time of the last mark.
    pub to: Timestamp,
    /// The backups that the range needs.
    pub backups: Vec<BackupId>,
}

impl Reader {
    /// The ranges of each archive, newest first. A piece that a verification has found damaged counts as a hole.
    pub async fn ranges(&self, catalog: &Catalog) -> archive::Result<Vec<Range>> {
        let each = stream::iter(catalog.archives()).map(|archive| self.ranges_of(archive, catalog));
        each.buffered(CONCURRENT_LISTS).boxed().try_concat().await
    }

    async fn ranges_of(&self, archive: ArchivePath, all: &Catalog) -> archive::Result<Vec<Range>> {
        let own = all.backups.iter().filter(|backup| backup.archive == archive);
        let catalog = Catalog { backups: own.cloned().collect() };
        let mut timeline = self.histories(&catalog).await?;
        if timeline.logs.iter().all(|log| log.runs.is_empty()) {
            return Ok(Vec::new());
        }
        let damaged = self.source.damaged_pieces(&archive).await?;
        for run in timeline.logs.iter_mut().flat_map(|log| &mut log.runs) {
            let id = run.id;
            run.pieces.retain(|it| !damaged.contains(&log::Step { piece: it.name, run: id }));
        }
        let mut ranges = Vec::new();
        for history in timeline.by_history() {
            let ids: std::collections::BTreeSet<_> =
                history.snapshots.iter().map(|it| it.id).collect();
            let backups = catalog.backups.iter().filter(|backup| ids.contains(&backup.id));
            let bases: Vec<_> = backups.map(|backup| backup.base(None)).collect();
            let stretches =
                history.logs.iter().flat_map(|it| log::holes(&it.runs, &bases).stretches);
            ranges.extend(stretches.map(|it| Range {
                archive: archive.clone(),
                first: it.first,
                last: it.last,
                from: it.from,
                to: it.to,
                backups: it.begins.iter().map(|it| BackupId::new(it.revision, it.start)).collect(),
            }));
        }
        ranges.sort_by_key(|range| std::cmp::Reverse((range.from, range.first)));
        Ok(ranges)
    }
}
