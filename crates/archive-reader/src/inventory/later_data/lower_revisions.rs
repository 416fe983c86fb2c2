//! Finds data that was stored after the held data, but does not raise the highest revision of its archive.
//!
//! An archive can continue with lower revisions when its etcd is emptied or restored: the sidecar's command `serve`
//! keeps its UID then, and so does `once` if etcd's cluster ID is the same. The other searches miss that data, because
//! they look only at the highest revision. Backup IDs, and so the "newest" backup, also go by revision. In contrast,
//! `last_started` and [`Dated`] go by the writer's clock, and by revision only on a tie.

use archive::formats::manifest::{Follows, Seen};
use archive::listing::inventory::{Contents, Dated};

use super::{
    compared_archive::ComparedArchive,
    finding::{Later, LaterKind},
};
use crate::inventory::backup::Backup;
use crate::inventory::items::last_piece;

/// Reports data in the compared archive that is later than the held data, but does not raise the archive's highest
/// revision. The finding names the backup to restore: one that is known to be later, or else the one that started last.
pub(super) fn find(compared: &ComparedArchive<'_>) -> Option<Later> {
    let contents = compared.inventory.archives.get(compared.archive)?;
    let (revision, backup) = if compared.is_held_archive() {
        (in_held_archive(compared, contents)?, contents.last_started)
    } else if let Some(backup) = recorded_as_later(compared) {
        (last_revision_from(backup, contents), Some(backup.id))
    } else {
        (in_other_archive(compared, contents)?, contents.last_started)
    };
    Some(compared.finding(LaterKind::LowerRevisions(backup), revision))
}

/// A backup in the other archive whose writer has seen the held backup, and a higher revision in its own archive. This
/// needs no clock, except to choose the last of several.
fn recorded_as_later<'a>(compared: &'a ComparedArchive<'_>) -> Option<&'a Backup> {
    let held = compared.held;
    let held_backup = held.backup?;
    let seen_in_held_archive =
        |follows: Option<&Follows>| follows?.seen(held.archive.uid())?.backup;
    // A record names only the highest backup. That proves nothing if it was already there before the held one.
    let before_held = seen_in_held_archive(held.follows.as_ref());
    let has_seen_held = |backup: &Backup| {
        let seen = seen_in_held_archive(backup.follows.as_ref());
        seen >= Some(held_backup) && seen > before_held
    };
    let has_gone_down = |backup: &Backup| {
        let highest = backup.follows.as_ref().and_then(|it| it.seen(backup.archive.uid())?.backup);
        highest.is_some_and(|highest| backup.id.revision() < highest.revision())
    };
    let backups = compared.inventory.backups_of(compared.archive).map(AsRef::as_ref);
    let later = backups.filter(|backup| has_gone_down(backup) && has_seen_held(backup));
    later.max_by_key(|backup| backup.id.start())
}

/// The last revision of the etcd that `backup` was taken from. The log's end counts only if it has moved since that
/// backup began, because it may otherwise be the earlier etcd's.
fn last_revision_from(backup: &Backup, contents: &Contents) -> u64 {
    let seen = backup.follows.as_ref().and_then(|follows| follows.seen(backup.archive.uid())?.log);
    let moved_end = contents.log_end().filter(|end| Some(*end) > seen);
    moved_end.and_then(|end| end.revision).unwrap_or_default().max(backup.id.revision())
}

/// The revision of the backup that started last, if it sorts before the held backup and yet was taken after it. The
/// change log does not count here, because the log of the held etcd itself may lag behind its backup.
fn in_held_archive(compared: &ComparedArchive<'_>, contents: &Contents) -> Option<u64> {
    let backup = contents.last_started?;
    let is_lower = compared.held.backup.is_some_and(|held| backup < held);
    // Without a record of what the writer has seen, the revisions decide and nothing is reported: `backup` may just be
    // an older one from a clock that was ahead. `last` is the backup or change with the latest date in that record, or
    // `None` if the archive was still empty. A backup dated after that was stored since the held one began.
    let last_seen = compared.seen_by_held()?.last;
    let is_unseen = last_seen.is_none_or(|last_seen| Dated::from(backup) > last_seen);
    (is_lower && is_unseen).then_some(backup.revision())
}

/// The last revision of the data that [`find`] looks for, in another cluster's archive.
fn in_other_archive(compared: &ComparedArchive<'_>, contents: &Contents) -> Option<u64> {
    let other = OtherArchive {
        contents,
        last: contents.last_dated()?,
        backup_revision: compared.newest_backup()?.id.revision(),
    };
    let is_dated_later = compared.held.is_dated_before(other.last.time);
    // Of all that the writer has seen here, `last_seen` had the latest date, and `seen.revision` is the highest
    // revision.
    let Some(seen @ Seen { last: Some(last_seen), .. }) = compared.seen_by_held() else {
        // If the record omits this archive, it need not have been empty: it may come from a store that the writer has
        // never listed. So only the clocks can decide, as without a record. Revisions do not order different archives.
        let is_lower = other.last.revision < other.highest_revision();
        return (is_lower && is_dated_later).then_some(other.last.revision);
    };
    if seen.is_log_unknown && !is_dated_later {
        // The writer has not listed the whole log, so changes that are not dated later may have been there all along.
        // Only a new backup counts.
        return other.backup_after(last_seen).filter(|revision| *revision < seen.revision);
    }
    // New data shows in a later date or, whatever the clocks say, in a log whose end has moved.
    let by_date = (other.last > last_seen).then_some(other.last.revision);
    // The held etcd may also be logged under this other UID. So a log that ends at exactly the held revision is assumed
    // to be that etcd's, with no write since the held data.
    let by_log_end =
        other.log_end_after(seen).filter(|revision| *revision != compared.held.revision);
    // The other searches cover the revisions above `seen.revision`. That revision itself is new only if the archive has
    // gone down to a lower one, before or after the writer listed it, because merging small objects of the log also
    // gives it a later date.
    let has_gone_down = last_seen.revision < seen.revision
        || other.backup_after(last_seen).is_some_and(|revision| revision < seen.revision);
    let is_missed_by_other_searches =
        |revision: &u64| *revision < seen.revision || (*revision == seen.revision && has_gone_down);
    by_date.into_iter().chain(by_log_end).find(is_missed_by_other_searches)
}

/// An archive with a backup, other than the held one.
struct OtherArchive<'a> {
    contents: &'a Contents,
    /// Its backup or change with the latest date.
    last: Dated,
    /// The revision of its newest backup.
    backup_revision: u64,
}

impl OtherArchive<'_> {
    fn highest_revision(&self) -> u64 {
        let logged = last_piece(&self.contents.runs).map_or(0, |piece| piece.last);
        logged.max(self.backup_revision)
    }

    /// The revision of the backup that started last, if that was after `seen`.
    fn backup_after(&self, seen: Dated) -> Option<u64> {
        let backup = self.contents.last_started?;
        (Dated::from(backup) > seen).then_some(backup.revision())
    }

    /// The revision at which the log ends, if that end has moved since `seen`: to a run that began later, or to a
    /// higher revision in the same run. This does not depend on a clock.
    fn log_end_after(&self, seen: Seen) -> Option<u64> {
        let end = self
            .contents
            .log_end()
            .filter(|end| seen.log.is_none_or(|seen_end| *end > seen_end))?;
        // A new run has no piece yet, so the highest backup revision serves as an estimate. That is too high if etcd
        // was emptied, but the caller prefers the revision of a backup with a later date.
        Some(end.revision.unwrap_or(self.backup_revision))
    }
}
