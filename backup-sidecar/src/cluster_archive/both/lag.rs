//! Tells whether the copy lacks what the first store received last.
//!
//! Only the first store's listing is used, so damaged data counts too. Its highest revision would be the wrong measure:
//! after a reverted volume, that belongs to the history that etcd has left.

use std::ops::RangeInclusive;

use archive::{layout::BackupId, log::Run};
use jiff::Timestamp;

/// The data that a restore from the copy would return.
pub(super) struct CopiedData {
    /// When the backup began that the restore starts from.
    pub(super) backup_start: Timestamp,
    /// From that backup's revision to the last restored one.
    pub(super) revisions: RangeInclusive<u64>,
}

impl CopiedData {
    /// Whether the first store, which lists these `backups` and `runs` of the same cluster, shows a later state.
    pub(super) fn is_behind(&self, backups: &[BackupId], runs: &[Run]) -> bool {
        // A later backup with a lower revision shows that etcd has gone back since.
        let is_missed = |backup: &BackupId| {
            backup.start() > self.backup_start && !self.revisions.contains(&backup.revision())
        };
        // Run IDs sort in the order in which the runs began, whatever the clock says.
        let last_run = runs.iter().filter(|run| !run.pieces.is_empty()).max_by_key(|run| run.id);
        let mut last_pieces = last_run.into_iter().flat_map(|run| &run.pieces);
        backups.iter().any(is_missed)
            || last_pieces.any(|piece| piece.name.last > *self.revisions.end())
    }
}

#[cfg(test)]
mod tests {
    use archive::log::{Listed, PieceName, RunId};

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn copied() -> CopiedData {
        CopiedData { backup_start: at(10), revisions: 150..=160 }
    }

    fn run(start: i64, last: u64) -> Run {
        let name = PieceName { first: last, last, time: at(start) };
        let pieces = vec![Listed { name, size: 1, modified: at(start) }];
        Run { id: RunId::new(at(start), 0), info: None, pieces }
    }

    #[test]
    fn only_a_later_backup_that_the_copy_does_not_reach_counts() {
        for (revision, start, is_behind) in
            [(161, 20, true), (149, 20, true), (160, 20, false), (150, 10, false), (200, 0, false)]
        {
            let backups = [BackupId::new(revision, at(start))];
            assert_eq!(copied().is_behind(&backups, &[]), is_behind, "{revision}");
        }
    }

    #[test]
    fn the_last_run_counts_whatever_an_abandoned_one_has_reached() {
        assert!(!copied().is_behind(&[], &[run(0, 200), run(10, 160)]));
        assert!(copied().is_behind(&[], &[run(0, 200), run(10, 161)]));
        let just_begun = Run { pieces: Vec::new(), ..run(20, 0) };
        assert!(copied().is_behind(&[], &[run(10, 161), just_begun]));
    }
}
