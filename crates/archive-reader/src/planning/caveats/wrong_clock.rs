//! Notices when the dates of backups cannot show what etcd held at a wanted time.
//!
//! A backup's ID has its start by the writer's clock. Three things can show that this clock was wrong:
//!
//! - The [`Catalog`] lists backups newest first: by revision within a UID, and by [`Follows`] between UIDs.
//! - [`Backup::taken_by`] is the start, or the store's time of the manifest if that is earlier.
//! - A manifest's [`Follows`] records what was already stored when the backup began.

use std::sync::Arc;

use archive::choosing::{moment::Moment, timeline::Timeline};
use archive::formats::log::{CLOCK_TOLERANCE, Run};
use archive::formats::manifest::{Follows, Manifest};
use jiff::{SignedDuration, Timestamp};

use crate::base::{revision_jump::shows_restore, time::seconds};
use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Code;

/// How long before the wanted time a mark's read may have begun (`asked`). A running log has a mark at least once a
/// minute, so an older one spans a pause of the log or a jump of its clock.
const MAX_MARK_AGE: SignedDuration = SignedDuration::from_mins(2);
/// Times that are out of order by less than this do not count as a jump of the clock. The time in an ID can be ahead of
/// the clock, because a writer that finds its second already in use takes the next one.
const ID_TOLERANCE: SignedDuration = SignedDuration::from_mins(1);

/// Makes a plan for a time inexact if the stored dates contradict each other. A plan has only one reason for being
/// inexact, so if it already has one, the contradiction becomes a warning.
pub(crate) fn note(plan: &mut RestorePlan, catalog: &Catalog, timeline: &Timeline) {
    match contradiction(catalog, timeline, plan) {
        Some(why) if plan.inexact.is_some() => plan.warn(Code::WrongClock, why),
        Some(why) => plan.inexact = Some(why),
        None => {}
    }
}

/// Why the dates of the backups cannot show that this plan is the state at its time. `catalog` has all backups.
fn contradiction(catalog: &Catalog, timeline: &Timeline, plan: &RestorePlan) -> Option<String> {
    let Some(Moment::Time(wanted)) = plan.target.moment else { return None };
    // A good backup is readable, and not known to be damaged.
    let is_before = |backup: &Arc<Backup>| backup.is_good() && backup.id.start() <= wanted;
    let newest_before = catalog.backups.iter().position(is_before);
    // `rest` begins with the backup that the dates select for `wanted`.
    let (newer, rest) = catalog.backups.split_at(newest_before.unwrap_or(catalog.backups.len()));
    // Drop the fraction, because IDs have whole seconds.
    let wanted = seconds(wanted);
    // This comes before the log's evidence, because the dates of the backups have decided which log is read.
    if let Some(why) = backdated(rest, wanted) {
        return Some(why);
    }
    if is_logged(timeline, plan, wanted) {
        return None;
    }
    // Without the log, only a later backup of the same revision can show that nothing changed until the wanted time. It
    // shows nothing if it is misdated or from another etcd.
    let mut earliest_newer_start = Timestamp::MAX;
    for backup in newer.iter().filter(|backup| backup.is_good()) {
        let has_planned_revision =
            backup.archive == plan.archive && backup.id.revision() == plan.revision;
        let is_dated_after_newer_backup = earliest_newer_start < backup.id.start();
        let was_stored_before_wanted = seconds(backup.taken_by()) < wanted;
        if has_planned_revision && (is_dated_after_newer_backup || was_stored_before_wanted) {
            return Some(format!(
                "a clock was wrong, so the state at {wanted} is unknown: backup {} was stored before the time in its ID",
                backup.id
            ));
        }
        if has_planned_revision && is_other_etcd(backup, &plan.manifest) {
            return Some(format!(
                "etcd was restored or replaced before backup {}, so the state at {wanted} is unknown",
                backup.id
            ));
        }
        earliest_newer_start = earliest_newer_start.min(backup.id.start());
    }
    // A clock that went back may have been ahead for any length of time before. So if it jumped from the wanted time or
    // later, the dates around the wanted time cannot be trusted. The message names the closest such jump.
    let runs = timeline.logs.iter().flat_map(|log| &log.runs);
    let in_logs = runs.filter_map(jump_back_in_run);
    let in_backups = catalog.backups.iter().filter_map(|backup| jump_back_before_backup(backup));
    let jumped_from = in_logs.chain(in_backups).filter(|time| *time >= wanted).min()?;
    Some(format!(
        "a clock was wrong, so the state at {wanted} is unknown: no change log covers that time, and the clock later \
         went back from {}",
        seconds(jumped_from)
    ))
}

/// Checks the first of these backups, which is dated at or before `wanted`. Returns a message if it was really taken
/// after a backup that is dated later than `wanted`. `ID_TOLERANCE` does not apply here: across `wanted`, even a small
/// disorder can select the wrong backup.
fn backdated(newest_first: &[Arc<Backup>], wanted: Timestamp) -> Option<String> {
    let (chosen, taken_earlier) = newest_first.split_first()?;
    // `taken_by` leaves out a backup whose ID has a later time, but which the store already had at `wanted`.
    let dated_later =
        taken_earlier.iter().find(|backup| backup.is_good() && seconds(backup.taken_by()) > wanted);
    // The catalog sorts backups of one revision by time, so that search misses those. Only the manifest's record shows
    // which came first. `last_started` is the backup with the latest date among those that the record names.
    let predecessor = chosen.follows.as_ref().and_then(Follows::last_started);
    // The predecessor was stored before `chosen` finished, so a start after that finish shows a wrong clock. This
    // matters only if the start is also after `wanted`.
    let bound = wanted.max(chosen.stored.finish_time);
    let misdated = predecessor.filter(|id| id.start().duration_since(bound) > CLOCK_TOLERANCE);
    let older = dated_later.map(|backup| backup.id).or(misdated)?;
    Some(format!(
        "a clock was wrong, so the state at {wanted} is unknown: backup {} was taken after backup {older}, but has an \
         earlier time",
        chosen.id
    ))
}

/// Whether `later` has the same revision as `earlier`, but is from a restored or replaced etcd. In one etcd the Raft
/// index never decreases, and one revision always has the same number of keys.
fn is_other_etcd(later: &Backup, earlier: &Manifest) -> bool {
    // IDs of the same revision sort by their start.
    if later.id <= earlier.id || later.id.revision() != earlier.revision {
        return false;
    }
    let index = later.stored.raft_applied_index;
    let is_restored = shows_restore(earlier.revision, earlier.raft_applied_index);
    let counts = earlier.counts.live_keys.zip(later.live_keys);
    index.is_some_and(|index| index < earlier.raft_applied_index)
        || counts.is_some_and(|(before, after)| has_other_keys(before, after, is_restored))
}

/// Releases up to 0.1.2 have counted one key too many in a restored etcd, and a manifest does not name its release.
fn has_other_keys(before: u64, after: u64, is_restored: bool) -> bool {
    let is_corrected = is_restored && before.checked_sub(1) == Some(after);
    before != after && !is_corrected
}

/// Whether the log was running at the wanted time, and shows the plan's revision for it.
///
/// An older mark says nothing about that time, so the mark must be within `CLOCK_TOLERANCE` of it. That holds for an
/// idle etcd too: if the next mark shows that nothing changed, the timeline sets `answered` to the wanted time.
fn is_logged(timeline: &Timeline, plan: &RestorePlan, wanted: Timestamp) -> bool {
    let log = timeline.logs.iter().find(|log| log.uid == plan.archive.uid());
    log.and_then(|log| log.mark).is_some_and(|(_etcd_cluster, mark)| {
        mark.revision == plan.revision
            && wanted.duration_since(mark.answered) <= CLOCK_TOLERANCE
            && wanted.duration_since(mark.asked) <= MAX_MARK_AGE
    })
}

/// Returns the latest time from which the clock of this run went back. In the order of their revisions, the times of
/// its pieces would otherwise never decrease.
fn jump_back_in_run(run: &Run) -> Option<Timestamp> {
    let mut names: Vec<_> = run.pieces.iter().map(|listed| listed.name).collect();
    names.sort_unstable_by_key(|name| (name.last, name.time));
    let mut highest_time = run.id.start();
    let mut jumped_from = None;
    for name in names {
        if highest_time.duration_since(name.time) > ID_TOLERANCE {
            jumped_from = Some(highest_time);
        }
        highest_time = highest_time.max(name.time);
    }
    jumped_from
}

/// Returns the time from which the clock went back before this backup: the latest date that was already stored under
/// its UID, if that is after the backup finished.
fn jump_back_before_backup(backup: &Backup) -> Option<Timestamp> {
    let latest_stored = backup.follows.as_ref()?.seen(backup.archive.uid())?.last?.time;
    (latest_stored.duration_since(backup.stored.finish_time) > ID_TOLERANCE)
        .then_some(latest_stored)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_corrected_count_of_a_restored_etcd_may_differ() {
        assert_eq!(
            [2, 3, 4, 5].map(|after| has_other_keys(4, after, true)),
            [true, false, false, true]
        );
        assert_eq!([3, 4].map(|after| has_other_keys(4, after, false)), [true, false]);
    }
}
