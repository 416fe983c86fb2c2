//! Finds later data that hides below the highest revision of its archive.
//!
//! `serve` keeps its UID when etcd is replaced, and so does `once` if the cluster ID is the same. What they store then
//! is not the end of the archive by revision.

use archive::{
    inventory::{Contents, Dated},
    manifest::Seen,
};

use super::{
    compared_archive::Place,
    finding::{Later, LaterKind},
};
use crate::inventory::items::last_piece;

pub(super) fn find(place: &Place<'_>) -> Option<Later> {
    let contents = place.inventory.archives.get(place.archive)?;
    let revision = if place.is_own() {
        in_own_archive(place, contents)?
    } else {
        in_other_archive(place, contents)?
    };
    Some(place.found(LaterKind::LowerRevisions(contents.last_started), revision))
}

/// The pieces of the held etcd itself may lag behind its backup, so only backups count.
fn in_own_archive(place: &Place<'_>, contents: &Contents) -> Option<u64> {
    let backup = contents.last_started?;
    let is_lower = Some(backup) < place.held.backup;
    let is_unseen = Some(Dated::from(backup)) > place.seen()?.last;
    (is_lower && is_unseen).then_some(backup.revision())
}

fn in_other_archive(place: &Place<'_>, contents: &Contents) -> Option<u64> {
    let other =
        Other { contents, last: contents.last_dated()?, backed_up: place.newest()?.id.revision() };
    let is_dated_later = Some(other.last.time) > place.held.time;
    let Some(seen @ Seen { last: Some(last_seen), .. }) = place.seen() else {
        let is_lower = other.last.revision < other.highest_revision();
        return (is_lower && is_dated_later).then_some(other.last.revision);
    };
    if seen.is_log_unknown && !is_dated_later {
        // A log that lags behind the last backup was there all along, although the writer has not listed it.
        return other.backup_after(last_seen).filter(|revision| *revision < seen.revision);
    }
    let by_date = (other.last > last_seen).then_some(other.last.revision);
    // An idle log of the held etcd has nothing later.
    let by_run = other.log_end_after(seen).filter(|revision| *revision != place.held.revision);
    // A merge gives the highest revision a later date. So that revision is new only if a lower one came in between.
    let was_lower_before = last_seen.revision < seen.revision;
    let is_hidden = |revision: &u64| {
        *revision < seen.revision || (*revision == seen.revision && was_lower_before)
    };
    by_date.into_iter().chain(by_run).find(is_hidden)
}

/// An archive with a backup, other than the held one.
struct Other<'a> {
    contents: &'a Contents,
    /// Its backup or change with the latest date.
    last: Dated,
    /// The revision of its newest backup.
    backed_up: u64,
}

impl Other<'_> {
    fn highest_revision(&self) -> u64 {
        let pieces = [false, true].map(|is_unsigned| last_piece(&self.contents.runs, is_unsigned));
        pieces.into_iter().flatten().map(|piece| piece.last).fold(self.backed_up, u64::max)
    }

    /// The revision of the backup that started last, if that was after `seen`.
    fn backup_after(&self, seen: Dated) -> Option<u64> {
        let backup = self.contents.last_started?;
        (Dated::from(backup) > seen).then_some(backup.revision())
    }

    /// The revision at which the log ends, if that end has moved. This does not depend on a clock.
    fn log_end_after(&self, seen: Seen) -> Option<u64> {
        let end = self.contents.log_end().filter(|end| Some(*end) > seen.log)?;
        // A new run has only its backup at first.
        Some(end.revision.unwrap_or(self.backed_up))
    }
}
