//! Finds later backups.

use archive::{
    layout::{ArchivePath, BackupId},
    manifest::Follows,
};
use jiff::SignedDuration;

use super::{
    compared_archive::Place,
    finding::{Later, LaterKind},
};
use crate::inventory::backup::Backup;

/// A cluster without a backup for this long has stopped, however rare its backups were.
const LONGEST_PAUSE: SignedDuration = SignedDuration::from_hours(8 * 24);

/// The archive's newest backup, if the held data may lack it.
pub(super) fn newest(place: &Place<'_>) -> Option<Later> {
    let newest = place.newest()?;
    let kind = if place.is_own() {
        let is_higher = newest.id.revision() > place.held.revision;
        is_higher.then_some(LaterKind::Backup(newest.id))?
    } else {
        in_other_archive(place, newest)?
    };
    let flaw = newest.stored.damaged.clone();
    Some(Later { flaw, ..place.found(kind, newest.id.revision()) })
}

/// A later backup without a manifest. Only its start is known.
pub(super) fn incomplete(place: &Place<'_>) -> Option<Later> {
    let contents = place.inventory.archives.get(place.archive)?;
    let start = *contents.incomplete.iter().max()?;
    let is_dated_later = Some(start) > place.held.time;
    is_dated_later.then(|| place.found(LaterKind::Incomplete(start), 0))
}

/// The held backup's record decides first, then the other's, and then the clocks.
fn in_other_archive(place: &Place<'_>, other: &Backup) -> Option<LaterKind> {
    let held = place.held;
    let Some(own) = held.backup else { return Some(LaterKind::Backup(other.id)) };
    let seen_by_own = recorded(held.follows.as_ref(), place.archive);
    let seen_by_other = recorded(other.follows.as_ref(), &held.archive);

    let is_recorded_earlier = seen_by_own >= Some(other.id);
    if is_recorded_earlier {
        // A cluster that has never seen the held archive came wholly before it.
        let is_concurrent =
            seen_by_other.is_some_and(|seen| may_be_running(place, own, other, seen));
        return is_concurrent.then_some(LaterKind::Concurrent(other.id));
    }
    let is_recorded_later = seen_by_other >= Some(own);
    let is_dated_later = other.taken_by().as_second() > own.start().as_second();
    if is_recorded_later || is_dated_later {
        return Some(LaterKind::Backup(other.id));
    }
    let is_higher = other.id.revision() > held.revision;
    is_higher.then_some(LaterKind::Unordered(other.id))
}

/// Tells a second cluster from an abandoned restore. `other` was taken between the held archive's backups
/// `seen_by_other` and `own`.
fn may_be_running(
    place: &Place<'_>,
    own: BackupId,
    other: &Backup,
    seen_by_other: BackupId,
) -> bool {
    // A change log stores pieces even while etcd is idle, so it shows when its cluster has stopped.
    let pieces = place.runs().iter().flat_map(|stored| &stored.run.pieces);
    let log_end = pieces.map(|piece| piece.name.time).max();
    if let Some(end) = log_end.filter(|end| *end >= other.id.start()) {
        return end > own.start();
    }
    let own_previous = recorded(place.held.follows.as_ref(), &place.held.archive);
    let has_kept_its_turn = Some(seen_by_other) >= own_previous;
    if has_kept_its_turn {
        return true;
    }
    // If the two have alternated before, the other may only have a slower schedule.
    let Some(other_previous) = recorded(other.follows.as_ref(), place.archive) else {
        return false;
    };
    let have_alternated = other_previous.start() < seen_by_other.start();
    let interval = other.id.start().duration_since(other_previous.start());
    let pause = own.start().duration_since(other.id.start());
    have_alternated && pause <= interval.saturating_mul(2).min(LONGEST_PAUSE)
}

/// The archive's newest backup when the writer of this record began.
fn recorded(follows: Option<&Follows>, archive: &ArchivePath) -> Option<BackupId> {
    follows?.seen(archive.uid())?.backup
}
