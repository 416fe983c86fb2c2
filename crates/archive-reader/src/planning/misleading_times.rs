//! Removes the marks and backups from a timeline that would give a wrong answer for a time.

use std::collections::BTreeSet;

use archive::lineage::Lineage;
use archive::timeline::{Snapshot, Timeline};
use jiff::Timestamp;

use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;

/// The timeline dates backups in whole seconds. Their finish shows whether one of the same second was before `time`.
pub(super) fn drop_outdated_marks(timeline: &mut Timeline, catalog: &Catalog, time: Timestamp) {
    let has_finished = |snapshot: &Snapshot| {
        let is_it = |one: &Backup| (one.id, one.archive.uid()) == (snapshot.id, &*snapshot.uid);
        catalog.backups.iter().any(|one| is_it(one) && one.stored.finish_time <= time)
    };
    let outdated: BTreeSet<String> = timeline
        .snapshots
        .iter()
        .filter(|one| one.is_sound && one.id.start().as_second() == time.as_second())
        .filter(|one| has_finished(one) && timeline.has_unlogged_changes(one, time))
        .map(|one| one.uid.clone())
        .collect();
    for log in timeline.logs.iter_mut().filter(|log| outdated.contains(&log.uid)) {
        log.mark = None;
    }
}

/// A later backup of the same revision shows that nothing has changed in between, but not if etcd was replaced then.
pub(super) fn drop_false_witnesses(
    timeline: &mut Timeline,
    catalog: &Catalog,
    chosen: &Backup,
    revision: u64,
) {
    let has_begun_since =
        |it: &Lineage| !it.earlier.is_empty() && it.began.start() > chosen.id.start();
    let same =
        catalog.backups.iter().filter(|one| one.id > chosen.id && one.id.revision() == revision);
    for other in same.filter(|one| {
        one.archive == chosen.archive && one.lineage.as_ref().is_some_and(has_begun_since)
    }) {
        timeline.snapshots.retain(|one| (one.id, &*one.uid) != (other.id, other.archive.uid()));
    }
}
