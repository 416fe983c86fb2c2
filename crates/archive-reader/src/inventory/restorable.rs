//! Computes which revisions can be restored now, from the usable backups and the usable parts of the change log.
//!
//! [`log::holes`] divides a log into stretches and the holes between them. A [`Range`] is a stretch together with its
//! archive. `Pieces::Usable` leaves out the damaged pieces, and all pieces of a run that is not [usable](crate#terms).

use std::cmp::Reverse;

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Log, Timeline};
use archive::deleting::log::{self, Reach};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::log::{Run, Step};
use archive::listing::inventory::Usability;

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
        let logs = vec![Log::new(backup.archive.uid().to_owned(), runs)];
        let timeline = Timeline { snapshots: vec![backup.snapshot()?], logs };
        let choice = timeline.choose(Moment::Latest).ok()?;
        Some((choice.revision, choice.pieces))
    }

    /// The restorable ranges of all histories of one archive, the one with the latest start time first.
    fn ranges(&self, archive: &ArchivePath) -> Vec<Range> {
        let histories = self.histories(archive, Pieces::Usable).into_iter();
        let stretches =
            histories.flat_map(|history| log::holes(&history.runs, &history.bases).stretches);
        let mut ranges: Vec<_> = stretches
            .map(|stretch| Range {
                archive: archive.clone(),
                first: stretch.first,
                last: stretch.last,
                from: stretch.from,
                to: stretch.to,
                backups: stretch
                    .begins
                    .iter()
                    .map(|base| BackupId::new(base.revision, base.start))
                    .collect(),
            })
            .collect();
        ranges.sort_by_key(|range| Reverse((range.from, range.first)));
        ranges
    }

    /// How far back the present etcd can be restored without a gap. The log's writer reports this in its status.
    ///
    /// [`Reach::since`] is the start of the range that reaches the end of the newest usable run. It is `None` if no
    /// backup leads there, so the log then needs a new backup.
    pub fn reach(&self, archive: &ArchivePath) -> Reach {
        // `log::holes` skips the unusable backups. A pin only prevents deletion, which does not matter here.
        let bases: Vec<_> =
            self.backups_of(archive).map(|backup| backup.base_ignoring_pins()).collect();
        // This compares revisions across restores, so it is only a fallback: for an archive without a usable run, and
        // for the holes that the current history cannot show.
        let whole_archive = log::holes(&self.log_of(archive, Pieces::Usable), &bases);
        let newest_run =
            self.runs_of(archive).iter().rfind(|stored| stored.usability == Usability::Usable);
        let Some(newest_run) = newest_run.map(|stored| &stored.run) else { return whole_archive };
        let mut histories = self.histories(archive, Pieces::Usable).into_iter();
        let Some(current) =
            histories.find(|history| history.runs.iter().any(|run| run.id == newest_run.id))
        else {
            // The newest run's history has no usable backup.
            return Reach { holes: whole_archive.holes, ..Reach::default() };
        };
        let mut reach = current.reach(end_of(newest_run));
        let current_start = current.bases.iter().map(|base| base.start).min();
        // Also report the holes from before the first backup of the current history.
        if let Some(start) = current_start {
            reach.holes.extend(whole_archive.holes.into_iter().filter(|hole| hole.to <= start));
        }
        reach
    }
}

impl History {
    /// This history's stretches and holes, and the earliest point from which every revision up to `end` can be
    /// restored.
    fn reach(&self, end: u64) -> Reach {
        let reach = log::holes(&self.runs, &self.bases);
        let to_the_end = reach.stretches.iter().filter(|stretch| stretch.last >= end);
        let earliest_stretch = to_the_end.map(|stretch| (stretch.first, stretch.from)).min();
        // A backup begins no stretch until the log has stored something after it. So if no stretch reaches the end,
        // start at the newest backup at or after the end. An earlier one would promise the revisions between the
        // backups, which the log lacks.
        let at_or_after_end = self.bases.iter().filter(|base| base.revision >= end);
        let newest_backup = at_or_after_end.map(|base| (base.revision, base.start)).max();
        let start = earliest_stretch.or(newest_backup);
        // `first` is the revision at `since`, so the 0 only fills the field when `since` is `None`.
        let first = start.map_or(0, |(revision, _)| revision);
        Reach { since: start.map(|(_, time)| time), first, ..reach }
    }
}

/// The last revision that the run's writer has stored, whether or not that piece is intact: a log with a damaged end
/// must not count as restorable to its end. A run without pieces ends at the revision at which it began.
fn end_of(run: &Run) -> u64 {
    let before_first_change = run.info.as_ref().and_then(|info| info.after);
    run.pieces
        .iter()
        .map(|piece| piece.name.last)
        .chain(before_first_change)
        .max()
        .unwrap_or_default()
}
