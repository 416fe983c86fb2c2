//! Recognizes the revisions that a restore has skipped.

use std::ops::RangeInclusive;

use api::init_protocol::restore_report::REVISION_JUMP;
use api::sidecar_protocol::StoredBackup;

/// Whether the distance between these revisions comes from the jump of a restore, and not from writes.
pub(crate) fn has_jumped(before: u64, after: u64) -> bool {
    after.saturating_sub(before) > REVISION_JUMP / 2
}

/// Whether a restore has skipped some of these revisions.
pub fn may_have_jumped(revisions: &RangeInclusive<u64>) -> bool {
    has_jumped(*revisions.start(), *revisions.end())
}

/// About how many writes have led to this revision.
pub(crate) fn without_jumps(revision: u64) -> u64 {
    revision % REVISION_JUMP
}

/// Whether an etcd was ever restored. Each revision takes an entry of the Raft log, which a restore starts afresh unless
/// it raises both.
pub(crate) fn shows_restore(revision: u64, raft_index: u64) -> bool {
    revision > raft_index.min(REVISION_JUMP)
}

/// Whether the restore that a `later` backup shows may be the one that the `earlier` backup already showed, as on a
/// reverted disk. A restore since then would have made the revision jump, or changed the cluster ID.
pub fn shares_restore(earlier: &StoredBackup, later: &StoredBackup) -> bool {
    let (before, after) = (earlier.revision.unsigned_abs(), later.revision.unsigned_abs());
    earlier.raft_applied_index.is_some_and(|index| shows_restore(before, index))
        && earlier.etcd_cluster_id == later.etcd_cluster_id
        && !has_jumped(before, after)
}

/// The distance from the `highest` stored revision to one that no etcd has used. A restore that has only recorded its
/// first revision, `raised`, may have used half a jump of them. The distance is a whole number of jumps, by which readers
/// recognize it.
pub(crate) fn jumps_beyond(highest: u64, raised: u64) -> u64 {
    let used = (raised + REVISION_JUMP / 2).saturating_sub(highest);
    (used / REVISION_JUMP + 1) * REVISION_JUMP
}

/// Whether these revisions, which follow the last stored one, are exactly those that a restore skips. Any other number
/// may include writes.
pub(crate) fn never_existed(revisions: &RangeInclusive<u64>) -> bool {
    let last = revisions.end().checked_sub(*revisions.start());
    last.is_some_and(|last| last % REVISION_JUMP == REVISION_JUMP - 1)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    const JUMP: u64 = REVISION_JUMP;

    fn backup(cluster: &str, revision: u64, raft_index: u64) -> StoredBackup {
        StoredBackup {
            etcd_cluster_id: Some(cluster.to_owned()),
            revision: revision.cast_signed(),
            raft_applied_index: Some(raft_index),
            id: String::new(),
            cluster_uid: String::new(),
            reason: String::new(),
            request: None,
            etcd_version: String::new(),
            compact_revision: 0,
            auth_enabled: false,
            raw_size: 0,
            stored_size: 0,
            manifest_digest: String::new(),
            start_time: Timestamp::UNIX_EPOCH,
            finish_time: Timestamp::UNIX_EPOCH,
            location: String::new(),
            verified: None,
            damaged: None,
            is_unread: false,
            is_kept: false,
        }
    }

    #[test]
    fn a_restore_takes_one_jump_more_for_each_that_has_no_backup() {
        for (situation, highest, raised, jumps) in [
            ("the first restore", 100, 0, 1),
            ("the second", 100, JUMP + 100, 2),
            ("the second, after more changes were stored", 150, JUMP + 100, 2),
            ("the second, after a member has rounded down", 150, JUMP + 20, 2),
            ("the third", 100, 2 * JUMP + 100, 3),
            ("the first has a backup", JUMP + 100, JUMP + 100, 1),
            ("the first has a backup and many writes", 2 * JUMP, JUMP + 100, 1),
        ] {
            let distance = jumps_beyond(highest, raised);
            assert_eq!(distance, jumps * JUMP, "{situation}");
            assert!(never_existed(&(highest + 1..=highest + distance)), "{situation}");
            assert!(!never_existed(&(highest..=highest + distance)), "{situation}");
        }
    }

    #[test]
    fn only_a_jump_or_another_cluster_id_shows_a_further_restore() {
        let raised = || backup("a", JUMP + 100, 110);
        for (situation, earlier, later, is_shared) in [
            ("a reverted disk", raised(), backup("a", JUMP + 20, 30), true),
            ("written past the old revision", raised(), backup("a", JUMP + 900, 910), true),
            (
                "a raised Raft index",
                backup("a", JUMP + 9, 1 << 50),
                backup("a", JUMP, 1 << 50),
                true,
            ),
            ("once restored by etcdutl", backup("a", 500, 110), backup("a", 420, 30), true),
            ("another jump", raised(), backup("a", 2 * JUMP + 20, 5), false),
            ("another cluster ID", raised(), backup("b", JUMP + 20, 5), false),
            ("a first restore", backup("a", 100, 110), backup("a", 20, 5), false),
        ] {
            assert_eq!(shares_restore(&earlier, &later), is_shared, "{situation}");
        }
    }
}
