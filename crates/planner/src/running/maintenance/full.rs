//! Makes room when a database has reached its quota. etcd refuses writes until its NOSPACE alarm is cleared.
//!
//! An alarm that is cleared too early returns with the next write. So the alarm stays until all databases have room
//! again. Where defragmentation cannot make room, a person has to delete keys or raise the quota.

use jiff::SignedDuration;

use crate::members::cluster_view::ClusterView;
use crate::running::maintenance::defragment::{
    DEFRAGMENT_INTERVAL, data_loss_bug, defragment, free_percent,
};
use crate::values::commands::etcdctl_command;
use crate::values::databases::{Alarm, AlarmKind, AutoCompaction, Database};
use crate::values::desired::Desired;
use crate::values::plan::{Decision, PlannedStep, Step};

/// An alarm is cleared when each database is at most this large, in percent of its quota.
const MAX_SIZE_PERCENT: u64 = 90;
/// A full database whose usage is known is defragmented only if at most this much is in use, in percent of its quota.
/// It is less than [`MAX_SIZE_PERCENT`], so that one defragmentation is enough to clear the alarm.
const MAX_IN_USE_PERCENT: u64 = 85;
/// The shortest time between two compactions. etcd's auto-compaction by revision uses the same interval.
const COMPACT_AGAIN_AFTER: SignedDuration = SignedDuration::from_mins(5);

/// Whether a NOSPACE alarm is active.
pub(super) fn is_full(view: &ClusterView<'_>) -> bool {
    alarm(view).is_some()
}

fn alarm(view: &ClusterView<'_>) -> Option<Alarm> {
    let mut alarms = view.observed.space.alarms.iter();
    alarms.find(|alarm| alarm.kind == AlarmKind::NoSpace).copied()
}

/// Compacts, then defragments, then clears the alarm. The compaction goes no further than auto-compaction would, so it
/// discards no history that the spec asks to keep.
pub(super) fn next(view: &ClusterView<'_>) -> Decision {
    if let Some(revision) = revision_to_compact(view) {
        let why = format!("compacting up to revision {revision}, as auto-compaction would");
        return Ok(Some((Step::Compact { revision }, why)));
    }
    // One database that cannot shrink enough keeps the alarm active, so defragmenting the others would not help.
    if let Some((number, database)) = full_of_live_data(view) {
        return Err(format!(
            "{} % of the quota of {} is in use, so defragmentation will not help: delete keys{}, or raise \
             spec.etcd.quotaBackendBytes",
            percent(database.in_use, database.quota),
            view.desired.cluster.member(number),
            when_freed(view.desired)
        ));
    }
    let mut shrinkable =
        view.observed.space.databases.iter().filter(|(_, database)| may_shrink(view, database));
    if let Some((version, fix)) = shrinkable.find_map(|(&number, _)| data_loss_bug(view, number)) {
        // A quarter more quota brings a full database below `MAX_SIZE_PERCENT`.
        return Err(format!(
            "the database is full, but it is not defragmented, because etcd {version} can lose data when it is \
             defragmented; raise spec.etcd.quotaBackendBytes by a quarter, then upgrade to {fix} or later \
             (spec.version)"
        ));
    }
    // `defragment` also passes the member's number to both closures. It returns `None` if it has no step to take.
    let why = |_, database: &Database| {
        format!("it is full, and at least {} % of its database is free", free_percent(database))
    };
    Ok(defragment(view, |_, database| may_shrink(view, database), why)
        .or_else(|| clear_alarm(view)))
}

/// Clears the NOSPACE alarm once every member's database has room. One that was not observed may still be full.
fn clear_alarm(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let databases = &view.observed.space.databases;
    let has_room = |number| databases.get(&number).is_some_and(Database::has_room);
    // `all` is etcd's whole member list. A member that the operator did not add has no `number`, so its database is
    // never observed, and the alarm stays.
    let all_have_room = view.all().all(|member| member.number.is_some_and(has_room));
    let why = "clearing the NOSPACE alarm: there is free space again";
    all_have_room.then_some((Step::ClearAlarm(alarm(view)?), why.to_owned()))
}

/// Finds a full database that defragmenting cannot help, and returns it with its member's number.
fn full_of_live_data<'a>(view: &ClusterView<'a>) -> Option<(u32, &'a Database)> {
    let databases = view.observed.space.databases.iter();
    let stays_full = |database: &Database| !database.has_room() && !may_shrink(view, database);
    databases
        .map(|(&number, database)| (number, database))
        .find(|(_, database)| stays_full(database))
}

/// Tells the user when deleted keys free their space, as part of a message.
fn when_freed(desired: &Desired) -> String {
    match desired.auto_compaction {
        AutoCompaction::Off => {
            let compact = etcdctl_command(&desired.cluster, "compact REVISION");
            format!(" and compact ({compact}), since auto-compaction is off")
        }
        AutoCompaction::Periodic(period) => {
            format!(" (auto-compaction frees their space after {period:#})")
        }
        AutoCompaction::Revision(kept) => {
            format!(" (auto-compaction frees their space after {kept} more changes)")
        }
    }
}

/// Whether this database is full, and defragmenting it may make room.
///
/// `in_use` can be too high: etcd may count what a compaction freed until the next write, and a full database takes no
/// writes. So it is trusted only after a defragmentation that followed the operator's last compaction, and only for an
/// hour ([`DEFRAGMENT_INTERVAL`]), since a user may have compacted too.
fn may_shrink(view: &ClusterView<'_>, database: &Database) -> bool {
    let compacted = view.observed.space.compacted.map(|(_, at)| at);
    let is_old = |at| {
        compacted.is_some_and(|compacted| compacted >= at)
            || view.now.duration_since(at) >= DEFRAGMENT_INTERVAL
    };
    let is_usage_known = database.defragmented.is_some_and(|at| !is_old(at));
    !database.has_room()
        && (!is_usage_known || percent(database.in_use, database.quota) <= MAX_IN_USE_PERCENT)
}

impl Database {
    /// Whether the file is far enough below its quota that a cleared NOSPACE alarm would not return with the next
    /// write.
    pub fn has_room(&self) -> bool {
        percent(self.size, self.quota) <= MAX_SIZE_PERCENT
    }
}

/// `part` in percent of `whole`, rounded up.
fn percent(part: u64, whole: u64) -> u64 {
    let percent = (u128::from(part) * 100).div_ceil(u128::from(whole.max(1)));
    u64::try_from(percent).unwrap_or(u64::MAX)
}

/// The revision up to which etcd's auto-compaction would go now. `None` if there is none, if the operator has already
/// compacted that far, or if its last compaction is within [`COMPACT_AGAIN_AFTER`] of now.
fn revision_to_compact(view: &ClusterView<'_>) -> Option<i64> {
    let space = &view.observed.space;
    let revision = match view.desired.auto_compaction {
        AutoCompaction::Off => None,
        AutoCompaction::Periodic(_) => space.past,
        AutoCompaction::Revision(kept) => space.revision.checked_sub(kept.max(0)),
    };
    let revision = revision.filter(|revision| *revision > 0 && *revision <= space.revision)?;
    // `compacted` is the revision and the time of the operator's last compaction. Without `abs`, a clock that was set
    // far back would postpone the next one for as long.
    let is_due = space.compacted.is_none_or(|(last, at)| {
        revision > last && view.now.duration_since(at).abs() >= COMPACT_AGAIN_AFTER
    });
    is_due.then_some(revision)
}
