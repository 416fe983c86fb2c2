//! Notices when the dates of backups cannot show what etcd held at a wanted time.

use std::sync::Arc;

use archive::{
    log::{CLOCK_TOLERANCE, Run},
    manifest::{Follows, Manifest},
    timeline::{Moment, Timeline},
};
use jiff::{SignedDuration, Timestamp};

use crate::base::time::seconds;
use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Code;

/// A running log has a mark at least once a minute.
const MARK_INTERVAL: SignedDuration = SignedDuration::from_mins(2);
/// IDs that collide are dated a second later each, so a smaller disorder is not blamed on a clock.
const ID_TOLERANCE: SignedDuration = SignedDuration::from_mins(1);

/// A contradiction makes the plan inexact. If the plan already is, the contradiction becomes a warning.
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
    let is_before = |one: &Arc<Backup>| one.is_good() && one.id.start() <= wanted;
    let first_before = catalog.backups.iter().position(is_before);
    let (newer, rest) = catalog.backups.split_at(first_before.unwrap_or(catalog.backups.len()));
    let wanted = seconds(wanted);
    if let Some(why) = backdated(rest, wanted) {
        return Some(why);
    }
    if is_logged(timeline, plan, wanted) {
        return None;
    }
    // Otherwise only a later sight of the same revision can show that nothing changed until the wanted time.
    let mut earliest = Timestamp::MAX;
    for one in newer.iter().filter(|one| one.is_good()) {
        let is_witness = one.archive == plan.archive && one.id.revision() == plan.revision;
        if is_witness && (earliest < one.id.start() || seconds(one.taken_by()) < wanted) {
            return Some(format!(
                "a clock was wrong, so the state at {wanted} is unknown: backup {} was stored before the time in its ID",
                one.id
            ));
        }
        if is_witness && is_other_etcd(one, &plan.manifest) {
            return Some(format!(
                "etcd was restored or replaced before backup {}, so the state at {wanted} is unknown",
                one.id
            ));
        }
        earliest = earliest.min(one.id.start());
    }
    let runs = timeline.logs.iter().flat_map(|log| &log.runs);
    let in_logs = runs.filter_map(latest_time_undone);
    let in_backups = catalog.backups.iter().filter_map(|one| time_undone_by(one));
    let undone = in_logs.chain(in_backups).filter(|time| *time >= wanted).min()?;
    Some(format!(
        "a clock was wrong, so the state at {wanted} is unknown: no change log covers that time, and the clock later \
         went back from {}",
        seconds(undone)
    ))
}

/// Says so if the first of these backups is dated before the wanted time, but was taken after one that is dated later.
fn backdated(newest_first: &[Arc<Backup>], wanted: Timestamp) -> Option<String> {
    let (chosen, older) = newest_first.split_first()?;
    let older = older.iter().find(|one| one.is_good() && seconds(one.taken_by()) > wanted);
    // Backups of one revision are in the order of their times, so only the record shows which was the first.
    let recorded = chosen.follows.as_ref().and_then(Follows::last_started);
    let bound = wanted.max(chosen.stored.finish_time);
    let recorded = recorded.filter(|id| id.start().duration_since(bound) > CLOCK_TOLERANCE);
    let older = older.map(|one| one.id).or(recorded)?;
    Some(format!(
        "a clock was wrong, so the state at {wanted} is unknown: backup {} was taken after backup {older}, but has an \
         earlier time",
        chosen.id
    ))
}

/// Whether a later backup has only reached the same revision again, although it has the same cluster ID.
fn is_other_etcd(later: &Backup, earlier: &Manifest) -> bool {
    if later.id <= earlier.id || later.id.revision() != earlier.revision {
        return false;
    }
    let index = later.stored.raft_applied_index;
    index.is_some_and(|index| index < earlier.raft_applied_index)
        || later.live_keys.zip(earlier.counts.live_keys).is_some_and(|(one, other)| one != other)
}

/// Whether the log was running at the wanted time, and shows the plan's revision for it.
fn is_logged(timeline: &Timeline, plan: &RestorePlan, wanted: Timestamp) -> bool {
    let log = timeline.logs.iter().find(|log| log.uid == plan.archive.uid());
    log.and_then(|log| log.mark).is_some_and(|(_, mark)| {
        mark.revision == plan.revision
            && wanted.duration_since(mark.answered) <= CLOCK_TOLERANCE
            && wanted.duration_since(mark.asked) <= MARK_INTERVAL
    })
}

/// The latest time from which the clock of this run went back.
fn latest_time_undone(run: &Run) -> Option<Timestamp> {
    let mut names: Vec<_> = run.pieces.iter().map(|listed| listed.name).collect();
    names.sort_unstable_by_key(|name| (name.last, name.time));
    let mut reached = run.id.start();
    let mut undone = None;
    for name in names {
        if reached.duration_since(name.time) > ID_TOLERANCE {
            undone = Some(reached);
        }
        reached = reached.max(name.time);
    }
    undone
}

/// The latest date that this backup's writer found in its archive, if its own clock was behind that.
fn time_undone_by(backup: &Backup) -> Option<Timestamp> {
    let found = backup.follows.as_ref()?.seen(backup.archive.uid())?.last?.time;
    (found.duration_since(backup.stored.finish_time) > ID_TOLERANCE).then_some(found)
}
