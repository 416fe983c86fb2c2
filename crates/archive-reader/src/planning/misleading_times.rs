//! Removes the marks and backups from a timeline that would give a wrong answer for a time.
//!
//! The [`Catalog`] knows more about the backups than a [`Timeline`] does, such as when they finished.

use std::collections::BTreeSet;

use archive::choosing::timeline::{Snapshot, Timeline};
use archive::formats::lineage::Lineage;
use jiff::Timestamp;

use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;

/// Removes a log's mark if an undamaged backup shows that etcd changed between that mark and `time`, so that the backup
/// is chosen instead.
///
/// `Timeline::choose` does that itself, except for a backup that started in the same second as `time`: starts have
/// whole seconds, so it may have begun after `time`. Such a backup counts here if it had finished by `time`.
pub(super) fn drop_outdated_marks(timeline: &mut Timeline, catalog: &Catalog, time: Timestamp) {
    let has_finished = |snapshot: &Snapshot| {
        let is_same =
            |backup: &Backup| (backup.id, backup.archive.uid()) == (snapshot.id, &*snapshot.uid);
        catalog.backups.iter().any(|backup| is_same(backup) && backup.stored.finish_time <= time)
    };
    let outdated_uids: BTreeSet<String> = timeline
        .snapshots
        .iter()
        .filter(|backup| backup.is_sound && backup.id.start().as_second() == time.as_second())
        .filter(|backup| has_finished(backup) && timeline.has_unlogged_changes(backup, time))
        .map(|backup| backup.uid.clone())
        .collect();
    for log in timeline.logs.iter_mut().filter(|log| outdated_uids.contains(&log.uid)) {
        log.mark = None;
    }
}

/// Removes the later backups that have the planned `revision`, but are from an etcd that has replaced that of `chosen`.
///
/// A later backup of the same revision normally proves that nothing changed in between, which makes the plan exact. The
/// replacement may have reached that number with other data.
pub(super) fn drop_backups_of_replacement(
    timeline: &mut Timeline,
    catalog: &Catalog,
    chosen: &Backup,
    revision: u64,
) {
    // A late `began` alone proves nothing: the same etcd starts a new lineage, without `earlier`, if a store fails to
    // answer.
    let is_replacement = |lineage: &Lineage| {
        !lineage.earlier.is_empty() && lineage.began.start() > chosen.id.start()
    };
    // IDs sort by revision, and then by start.
    for later in catalog
        .backups
        .iter()
        .filter(|backup| backup.archive == chosen.archive && backup.id > chosen.id)
    {
        if later.id.revision() == revision && later.lineage.as_ref().is_some_and(is_replacement) {
            timeline.snapshots.retain(|snapshot| {
                (snapshot.id, &*snapshot.uid) != (later.id, later.archive.uid())
            });
        }
    }
}
