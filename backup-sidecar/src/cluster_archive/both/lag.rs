//! Tells which backups and pieces a restore from the copy would lack.
//!
//! A higher revision alone does not show later data, because after a reverted volume it may belong to the history that
//! etcd has left. So whatever was already stored when the restored backup began does not count.

use archive::formats::{layout::BackupId, log::Step, manifest::Seen};
use archive_reader::RestorePlan;

/// The data that a plan from the copy restores.
pub(super) struct CopiedData {
    /// Its last revision.
    revision: u64,
    /// Where the cluster's backups and its change log ended when the plan's backup began. Empty if the manifest does
    /// not record that.
    stored_before: Seen,
}

impl CopiedData {
    pub(super) fn of(plan: &RestorePlan) -> Self {
        let follows = plan.manifest.follows.valid();
        let stored_before = follows.and_then(|follows| follows.seen(plan.archive.uid()));
        Self { revision: plan.revision, stored_before: stored_before.unwrap_or_default() }
    }

    /// Whether this backup of the same cluster has later data.
    ///
    /// IDs sort by revision, so a later backup may sort before one of the abandoned history. Its start time then shows
    /// that it is later, unless a clock has gone back.
    pub(super) fn lacks_backup(&self, id: BackupId) -> bool {
        let Seen { backup: highest_id, last: last_dated, .. } = self.stored_before;
        let has_started_later = last_dated.is_some_and(|last| id.start() > last.time);
        let was_stored_before =
            highest_id.is_some_and(|highest| id <= highest) && !has_started_later;
        id.revision() > self.revision && !was_stored_before
    }

    /// Whether this piece of the same cluster's change log has later data.
    pub(super) fn lacks_piece(&self, step: Step) -> bool {
        let position = (step.run, Some(step.piece.last));
        let was_stored_before =
            self.stored_before.log.is_some_and(|end| position <= (end.run, end.revision));
        step.piece.last > self.revision && !was_stored_before
    }
}

#[cfg(test)]
mod tests {
    use archive::formats::log::{PieceName, RunId};
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    /// Ends at revision 160. An abandoned history has a backup at revision 180, and a log up to 200.
    fn after_a_reverted_volume() -> CopiedData {
        let stored_before = json!({
            "backup": BackupId::new(180, at(1)),
            "revision": 200,
            "last": {"time": at(5), "revision": 200},
            "log": {"run": RunId::new(at(0), 0), "revision": 200},
        });
        CopiedData { revision: 160, stored_before: serde_json::from_value(stored_before).unwrap() }
    }

    #[test]
    fn a_backup_counts_if_it_is_higher_and_was_not_stored_before() {
        let copied = after_a_reverted_volume();
        // The second is from a clock that was ahead.
        for (revision, start, is_lacking) in [(180, 1, false), (50, 99, false), (181, 20, true)] {
            assert_eq!(copied.lacks_backup(BackupId::new(revision, at(start))), is_lacking);
        }
    }

    #[test]
    fn an_abandoned_backup_does_not_hide_a_later_one_with_a_lower_revision() {
        let copied = after_a_reverted_volume();
        assert!(copied.lacks_backup(BackupId::new(170, at(20))));
        assert!(!copied.lacks_backup(BackupId::new(170, at(5))));
    }

    #[test]
    fn an_abandoned_log_neither_counts_nor_hides_later_changes() {
        let copied = after_a_reverted_volume();
        for (start, last, is_lacking) in [(0, 200, false), (10, 160, false), (10, 161, true)] {
            let piece = PieceName { first: last, last, time: at(start) };
            let step = Step { piece, run: RunId::new(at(start), 0) };
            assert_eq!(copied.lacks_piece(step), is_lacking, "{last}");
        }
    }
}
