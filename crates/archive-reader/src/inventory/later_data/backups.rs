//! Finds backups that are later than the held data.

use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Follows;
use jiff::SignedDuration;

use super::{
    compared_archive::ComparedArchive,
    finding::{Later, LaterKind},
};
use crate::inventory::backup::Backup;

/// A cluster without a backup for this long counts as stopped, however rare its backups were.
const LONGEST_PAUSE: SignedDuration = SignedDuration::from_hours(8 * 24);
/// The value of [`Later::revision`] for data whose last revision is unknown.
const UNKNOWN_REVISION: u64 = 0;

/// The archive's newest backup, if the held data may lack it.
pub(super) fn later_backup(compared: &ComparedArchive<'_>) -> Option<Later> {
    let newest = compared.newest_backup()?;
    let kind = if compared.is_held_archive() {
        // The held data is from this archive, so revisions can be compared.
        // `held.revision` is its last one, so it includes any change log that is replayed on `held.backup`.
        let is_higher = newest.id.revision() > compared.held.revision;
        is_higher.then_some(LaterKind::Backup(newest.id))?
    } else {
        in_other_archive(compared, newest)?
    };
    let damage = newest.stored.damaged.clone();
    Some(Later { flaw: damage, ..compared.finding(kind, newest.id.revision()) })
}

/// The archive's last backup without a manifest, if it began after the held data. Such a backup is unfinished, but may
/// show that etcd has had later writes. Only its start is known.
pub(super) fn later_incomplete_backup(compared: &ComparedArchive<'_>) -> Option<Later> {
    let contents = compared.inventory.archives.get(compared.archive)?;
    let start = *contents.incomplete.iter().max()?;
    // This compares with the time at which the held data was last known to be etcd's state, and is true without one.
    let is_dated_later = compared.held.is_dated_before(start);
    is_dated_later.then(|| compared.finding(LaterKind::Incomplete(start), UNKNOWN_REVISION))
}

/// Decides whether to report `other`, the newest backup of another cluster, and as what. The held backup's record
/// decides first, then the record of `other`, and then the clocks and the revisions.
fn in_other_archive(compared: &ComparedArchive<'_>, other: &Backup) -> Option<LaterKind> {
    let held = compared.held;
    // If no backup is held, any backup counts as later.
    let Some(held_backup) = held.backup else { return Some(LaterKind::Backup(other.id)) };
    let seen_by_held = newest_seen(held.follows.as_ref(), compared.archive);
    let seen_by_other = newest_seen(other.follows.as_ref(), &held.archive);

    let is_recorded_earlier = seen_by_held.is_some_and(|seen| seen >= other.id);
    if is_recorded_earlier {
        // An earlier backup matters only if its cluster still runs beside the held one. A cluster that has never seen
        // the held archive came wholly before it.
        let is_concurrent =
            seen_by_other.is_some_and(|seen| may_be_running(compared, held_backup, other, seen));
        return is_concurrent.then_some(LaterKind::Concurrent(other.id));
    }
    let is_recorded_later = seen_by_other.is_some_and(|seen| seen >= held_backup);
    // `taken_by` is the start in the ID, unless the store received the manifest earlier. The store's time then counts,
    // so that a writer whose clock was ahead does not look later. The start in an ID has only whole seconds.
    let is_dated_later = other.taken_by().as_second() > held_backup.start().as_second();
    if is_recorded_later || is_dated_later {
        return Some(LaterKind::Backup(other.id));
    }
    // Only the clocks say that `other` is earlier, and a higher revision suggests that they may be wrong.
    let is_higher = other.id.revision() > held.revision;
    is_higher.then_some(LaterKind::Unordered(other.id))
}

/// Whether the cluster of `other` may still have been running when the held backup began. If not, it ran only for a
/// while, like a restore that was tried and abandoned.
///
/// First the held cluster took the backup `seen_by_other`, then the other cluster took `other`, and then the held
/// cluster took `held_backup`.
fn may_be_running(
    compared: &ComparedArchive<'_>,
    held_backup: BackupId,
    other: &Backup,
    seen_by_other: BackupId,
) -> bool {
    // A change log stores pieces even while etcd is idle. So if the log was still written when `other` began,
    // its end shows when the cluster stopped.
    let pieces = compared.runs().iter().flat_map(|stored| &stored.run.pieces);
    let log_end = pieces.map(|piece| piece.name.time).max();
    if let Some(end) = log_end.filter(|end| *end >= other.id.start()) {
        return end > held_backup.start();
    }
    if is_corrected_mistake(compared, other, seen_by_other) {
        return false;
    }
    // A cluster that took a backup between the held cluster's last two shows no sign of having stopped.
    // If the held cluster has no previous backup on record, there is no such sign either.
    let held_previous = newest_seen(compared.held.follows.as_ref(), &compared.held.archive);
    let is_since_held_previous = held_previous.is_none_or(|previous| seen_by_other >= previous);
    if is_since_held_previous {
        return true;
    }
    // If the two have alternated (`other_previous`, then `seen_by_other`, then `other`), the other cluster may only
    // have a slower schedule. It counts as running until it has paused for more than two of its intervals.
    let Some(other_previous) = newest_seen(other.follows.as_ref(), compared.archive) else {
        return false;
    };
    let have_alternated = other_previous.start() < seen_by_other.start();
    let interval = other.id.start().duration_since(other_previous.start());
    let pause = held_backup.start().duration_since(other.id.start());
    have_alternated && pause <= interval.saturating_mul(2).min(LONGEST_PAUSE)
}

/// Whether `other` came with a warning that its etcd does not succeed the held one, and the two have not taken turns.
/// The manual then says to back up the right etcd, which the held backup has done.
fn is_corrected_mistake(
    compared: &ComparedArchive<'_>,
    other: &Backup,
    seen_by_other: BackupId,
) -> bool {
    let lineage = compared.inventory.lineage(other);
    // `once` warns only of the first backup under a UID that the user chose, as such clusters may share a name on purpose.
    let was_reported = lineage.began == other.id || other.archive.uid().starts_with("etcd-");
    // If `other` has seen a newer backup than `earlier.backup`, its cluster has continued after the held one's backup.
    was_reported
        && lineage.unsettled().any(|earlier| {
            earlier.uid == compared.held.archive.uid() && seen_by_other <= earlier.backup
        })
}

/// The newest backup that the writer of the record `follows` has seen in `archive`.
fn newest_seen(follows: Option<&Follows>, archive: &ArchivePath) -> Option<BackupId> {
    follows?.seen(archive.uid())?.backup
}
