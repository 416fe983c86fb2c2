//! What can be restored now: only usable backups and usable pieces count.

use std::cmp::Reverse;

use archive::{
    inventory::Usability,
    layout::{ArchivePath, BackupId},
    log::{self, Reach, Run, Step},
    timeline::{Log, Moment, Timeline},
};

use super::{
    histories::{History, Pieces},
    items::Inventory,
};
use crate::inventory::backup::Backup;
use crate::inventory::range::Range;

impl Inventory {
    /// The ranges in which the change log can restore every revision. Those of each archive come newest first.
    pub fn restorable(&self) -> Vec<Range> {
        self.archives.keys().flat_map(|archive| self.ranges(archive)).collect()
    }

    /// The revision that a restore of `latest` reaches from this backup, and the pieces that it reads. `None` if the
    /// backup cannot be used.
    pub fn latest_from(&self, backup: &Backup) -> Option<(u64, Vec<Step>)> {
        let runs = self.log_of(&backup.archive, Pieces::Usable);
        let logs = vec![Log { uid: backup.archive.uid().to_owned(), runs, mark: None }];
        let timeline = Timeline { snapshots: vec![backup.snapshot()?], logs };
        let choice = timeline.choose(Moment::Latest).ok()?;
        Some((choice.revision, choice.pieces))
    }

    fn ranges(&self, archive: &ArchivePath) -> Vec<Range> {
        let histories = self.histories(archive, Pieces::Usable).into_iter();
        let stretches = histories.flat_map(|it| log::holes(&it.runs, &it.bases).stretches);
        let mut ranges: Vec<_> = stretches
            .map(|it| Range {
                archive: archive.clone(),
                first: it.first,
                last: it.last,
                from: it.from,
                to: it.to,
                backups: it.begins.iter().map(|it| BackupId::new(it.revision, it.start)).collect(),
            })
            .collect();
        ranges.sort_by_key(|range| Reverse((range.from, range.first)));
        ranges
    }

    /// The same for the status of the log's writer. [`Reach::since`] is the start of the range that reaches the end of
    /// the newest run. It is `None` if no backup leads there, so the log then needs a new one.
    pub fn reach(&self, archive: &ArchivePath) -> Reach {
        let bases: Vec<_> = self.backups_of(archive).map(|backup| backup.base(None)).collect();
        let overall = log::holes(&self.log_of(archive, Pieces::Usable), &bases);
        let newest = self.runs_of(archive).iter().rfind(|it| it.usability == Usability::Usable);
        let Some(newest) = newest.map(|stored| &stored.run) else { return overall };
        let mut histories = self.histories(archive, Pieces::Usable).into_iter();
        let Some(current) = histories.find(|it| it.runs.iter().any(|run| run.id == newest.id))
        else {
            return Reach { holes: overall.holes, ..Reach::default() };
        };
        let mut reach = current.reach(end_of(newest));
        let begin = current.bases.iter().map(|base| base.start).min();
        reach.holes.extend(overall.holes.into_iter().filter(|hole| Some(hole.to) <= begin));
        reach
    }
}

impl History {
    fn reach(&self, end: u64) -> Reach {
        let reach = log::holes(&self.runs, &self.bases);
        let to_the_end = reach.stretches.iter().filter(|stretch| stretch.last >= end);
        // A backup begins no range until the log has stored something after it.
        let beyond = self.bases.iter().filter(|base| base.revision >= end);
        let start = to_the_end
            .map(|stretch| (stretch.first, stretch.from))
            .min()
            .or(beyond.map(|base| (base.revision, base.start)).max());
        let first = start.map_or(0, |(revision, _)| revision);
        Reach { since: start.map(|(_, time)| time), first, ..reach }
    }
}

/// The last revision that the run's writer has stored, whether or not that piece is intact.
fn end_of(run: &Run) -> u64 {
    let after = run.info.as_ref().and_then(|info| info.after);
    run.pieces.iter().map(|piece| piece.name.last).chain(after).max().unwrap_or_default()
}
