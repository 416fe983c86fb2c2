//! Makes room when a database has reached its quota. etcd refuses writes until its NOSPACE alarm is cleared.
//!
//! An alarm that is cleared too early returns with the next write. So the alarm stays until all databases have room
//! again. Where defragmentation cannot make room, a person has to give up old revisions, delete keys or raise the quota.

use jiff::SignedDuration;

use crate::members::cluster_view::ClusterView;
use crate::running::maintenance::defragment::{
    DEFRAGMENT_INTERVAL, data_loss_bug, defragment, free_percent,
};
use crate::values::databases::{Alarm, AlarmKind, AutoCompaction, Database, DatabaseState, Usage};
use crate::values::observed::Member;
use crate::values::plan::{Decision, PlannedStep, Step};
use crate::values::question::{Question, Subject, resolve_command};

/// An alarm is cleared when each database is at most this large, in percent of its quota.
const MAX_SIZE_PERCENT: u64 = 90;
/// A full database whose usage is known is defragmented only if at most this much is in use, in percent of its quota.
/// It is less than [`MAX_SIZE_PERCENT`], so that one defragmentation is enough to clear the alarm.
const MAX_IN_USE_PERCENT: u64 = 85;
/// The shortest time between two compactions. etcd's auto-compaction by revision uses the same interval.
const COMPACT_AGAIN_AFTER: SignedDuration = SignedDuration::from_mins(5);
/// The sidecar checks once a minute how far the change log reaches. After this long, a log that is behind is stuck.
const LOG_TIMEOUT: SignedDuration = SignedDuration::from_mins(3);

pub(crate) fn is_full(view: &ClusterView<'_>) -> bool {
    alarm(view).is_some()
}

fn alarm(view: &ClusterView<'_>) -> Option<Alarm> {
    let mut alarms = view.observed.space.alarms.iter();
    alarms.find(|alarm| alarm.kind == AlarmKind::NoSpace).copied()
}

/// Compacts, then defragments, then clears the alarm. Without an approval, the compaction goes no further than
/// auto-compaction would, so it discards no history that the spec asks to keep.
pub(super) fn next(view: &ClusterView<'_>) -> Decision {
    let space = &view.observed.space;
    if let Some(usage @ Usage { revision, .. }) = space.spare_history()
        && is_approved(view, usage)
    {
        if space.stored < revision && is_saved(view, usage) {
            return Err(format!("compacting once the change log has stored revision {revision}"));
        }
        let why = format!("compacting up to revision {revision}, as approved");
        return Ok(Some((Step::Compact { revision }, why)));
    }
    if let Some(revision) = revision_to_compact(view) {
        let why = format!("compacting up to revision {revision}, as auto-compaction would");
        return Ok(Some((Step::Compact { revision }, why)));
    }
    // One database that cannot shrink enough keeps the alarm active, so defragmenting the others would not help.
    if let Some(database) = unshrinkable(view) {
        let (raise, cluster) = ("raise spec.etcd.quotaBackendBytes", &view.desired.cluster);
        return Err(match space.usage.map(|usage| percent(usage.live, database.quota)) {
            None => "measuring whether a compaction would make room".to_owned(),
            Some(_) if space.spare_history().is_some() => {
                format!("a compaction would make room: run {}", resolve_command(cluster))
            }
            Some(..=MAX_IN_USE_PERCENT) => format!("it is already compacted: {raise}"),
            Some(live) => format!("live keys take {live} % of the quota: delete keys, or {raise}"),
        });
    }
    let mut shrinkable = space.databases.iter().filter(|(_, database)| may_shrink(view, database));
    if let Some((version, fix)) = shrinkable.find_map(|(&number, _)| data_loss_bug(view, number)) {
        // A quarter more quota brings a full database below `MAX_SIZE_PERCENT`.
        return Err(format!(
            "etcd {version} can lose data when it is defragmented: raise spec.etcd.quotaBackendBytes by a quarter, \
             then upgrade to {fix} or later (spec.version)"
        ));
    }
    // `defragment` also passes the member's number to both closures. It returns `None` if it has no step to take.
    let why = |_, database: &Database| {
        format!(
            "this frees at least {} % of its database, and writes resume once every member has room",
            free_percent(database)
        )
    };
    Ok(defragment(view, |_, database| may_shrink(view, database), why)
        .or_else(|| clear_alarm(view)))
}

/// Clears the NOSPACE alarm once every voter's database has room. A voter that is down does not keep the others from
/// writing: if it returns full, it raises the alarm again.
pub(super) fn clear_alarm(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let space = &view.observed.space;
    // The database of a member that the operator did not add is never observed, so the alarm stays.
    let has_room = |voter: &Member| match voter.number.map(|it| space.databases.get(&it)) {
        Some(Some(database)) => database.has_room(),
        unseen => unseen.is_some() && !voter.healthy,
    };
    // On etcd 3.5, clearing NOSPACE would end a freeze.
    let may_clear = view.voters().all(has_room) && space.frozen.is_empty();
    let why = "clearing the NOSPACE alarm: there is free space again";
    may_clear.then_some((Step::ClearAlarm(alarm(view)?), why.to_owned()))
}

/// Finds a voter's full database that defragmenting cannot help.
fn unshrinkable<'a>(view: &ClusterView<'a>) -> Option<&'a Database> {
    let mut all = view.voters().filter_map(|it| view.observed.space.databases.get(&it.number?));
    all.find(|database| !database.has_room() && !may_shrink(view, database))
}

/// Asks for a compaction if nothing less makes room.
pub(super) fn question(view: &ClusterView<'_>) -> Option<Question> {
    let space = &view.observed.space;
    let usage = space.spare_history().filter(|usage| !is_approved(view, *usage))?;
    let live = percent(usage.live, unshrinkable(view)?.quota);
    let (first, last, is_saved) = (usage.oldest, usage.revision - 1, is_saved(view, usage));
    let in_store = match space.stored {
        _ if is_saved => "the store keeps them, so they can still be restored".into(),
        0 => "no backup is known to have them, so they are lost".into(),
        end => format!("the store lacks those after {end}; to keep them, take a backup first"),
    };
    Some(Question {
        subject: Subject::Compaction,
        problem: format!("etcd is full, and its live keys take about {live} % of the quota"),
        effect: "the operator compacts and defragments, and etcd accepts writes again".into(),
        gives_up: format!("reading and watching revisions {first} to {last} in etcd; {in_store}"),
        approval: approval(view, usage, is_saved),
    })
}

/// Whether the store has the measured revisions, or the change log is about to store them.
fn is_saved(view: &ClusterView<'_>, usage: Usage) -> bool {
    let space = &view.observed.space;
    space.stored >= usage.revision
        || space.is_logging && view.now.duration_since(usage.at) < LOG_TIMEOUT
}

/// Only writes fill etcd again, so the revision keeps an answer from approving a later compaction.
fn approval(view: &ClusterView<'_>, usage: Usage, is_saved: bool) -> String {
    let suffix = if is_saved { "" } else { ":unsaved" };
    format!("{:x}:{}{suffix}", view.members.cluster_id, usage.revision)
}

/// An answer that has relied on the store does not count once the change log has failed.
fn is_approved(view: &ClusterView<'_>, usage: Usage) -> bool {
    let accepted = [false, is_saved(view, usage)].map(|it| Some(approval(view, usage, it)));
    accepted.contains(&view.observed.space.approved)
}

impl DatabaseState {
    /// The measurement, if it shows that giving up the old revisions would make room.
    pub fn spare_history(&self) -> Option<Usage> {
        let usage = self.usage.filter(|usage| usage.oldest < usage.revision)?;
        let fits = |it: &Database| percent(usage.live, it.quota) <= MAX_IN_USE_PERCENT;
        let is_done = self.compacted.is_some_and(|(last, _)| last == usage.revision);
        (!is_done && self.databases.values().all(fits)).then_some(usage)
    }
}

/// Whether this database is full, and defragmenting it may make room.
///
/// `in_use` can be too high: etcd may count what a compaction freed until the next write, and a full database takes no
/// writes. So it is trusted only after a defragmentation that followed the operator's last compaction, and only for an
/// hour ([`DEFRAGMENT_INTERVAL`]), in case etcd was still compacting.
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
