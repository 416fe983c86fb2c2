//! Keeps the databases small, and makes room in a full one.
//!
//! ```text
//! an alarm of a removed member ──> clear it
//! NOSPACE ──> compact, as far as auto-compaction goes ──> defragment each member ──> clear the alarm
//! still full of old revisions ──> ask ──> compact them all ──> defragment each member ──> clear the alarm
//! much free space ──> defragment each member
//! ```
//!
//! A member does not answer while it is defragmented. So only one member is defragmented at a time, and only while all
//! voters are healthy and caught up, no member joins and no image is changed. The leader hands over leadership and comes
//! last. Nothing is recorded: after a restart the operator decides from the sizes of the databases.
//!
//! A wait here does not stop the planner's other rules. Its text becomes part of the status message if none of them has
//! a step.

mod defragment;
mod full;

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::ClusterView;
use crate::members::health::MemberHealth;
use crate::members::revisions::{MAX_LAG, is_changing};
use crate::running::maintenance::defragment::{
    data_loss_bug, defragment, free_percent, is_fragmented,
};
use crate::values::databases::{Alarm, AlarmKind, Database, FailedTask, MaintenanceTask};
use crate::values::observed::{Member, quorum};
use crate::values::plan::{Decision, Phase, PlannedStep, Step};
use crate::values::question::Question;

pub(crate) use crate::running::maintenance::full::is_full;

/// Time until a failed task is tried again. It doubles with each failure that follows.
const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(10);
/// The longest time between two tries is 2⁷ times the first, which is most of a day.
const MAX_DOUBLINGS: u32 = 7;

/// Clears an alarm of a removed member. etcd refuses writes while any alarm is active.
pub(crate) fn clear_old_alarm(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let is_of_removed_member = |alarm: &&Alarm| {
        // etcd reports member 0 when it does not know the member. That alarm stays, as it may be a present member's.
        alarm.member != 0 && view.all().all(|member| member.id != alarm.member)
    };
    // On etcd 3.5, clearing NOSPACE lets writes through despite a freeze, so NOSPACE stays until the freeze is over.
    let is_frozen = !view.observed.space.frozen.is_empty();
    let mut old = view.observed.space.alarms.iter().filter(is_of_removed_member);
    let alarm = *old.find(|alarm| !is_frozen || alarm.kind != AlarmKind::NoSpace)?;
    let why = format!("clearing {} of a removed member", alarm.kind.name());
    Some((Step::ClearAlarm(alarm), why))
}

/// Decides the next compaction, defragmentation or clearing of NOSPACE.
pub(crate) fn next(view: &ClusterView<'_>) -> Decision {
    let space = &view.observed.space;
    if let Some(task) = &space.running {
        let since = task.since.strftime("%H:%M:%SZ");
        return Err(format!("{} since {since}", describe_task(view, task.task)));
    }
    let obstacle = obstacle(view);
    // Full means that a NOSPACE alarm is active, whatever the sizes are now.
    if is_full(view) {
        let Some(why) = obstacle else { return full::next(view) };
        let wait = format!("freeing space in the databases is postponed: {why}");
        return full::clear_alarm(view).map(Some).ok_or(wait);
    }
    if let Some(failure) = recent_failure(view) {
        return Err(failure);
    }
    if !may_be_defragmented(view) {
        return Ok(None);
    }
    let is_due = |number, database: &Database| {
        is_fragmented(database, view.now) && data_loss_bug(view, number).is_none()
    };
    let why =
        |_, database: &Database| format!("{} % of its database is free", free_percent(database));
    // Unlike with a full database, the wait harms no client, so the obstacle is not reported.
    let step = if obstacle.is_none() { defragment(view, is_due, why) } else { None };
    if step.is_none()
        && let Some(warning) = unsafe_version_warning(view)
    {
        return Err(warning);
    }
    Ok(step)
}

/// The step of [`next`], if etcd refuses writes.
pub(crate) fn end_outage(view: &ClusterView<'_>) -> Option<PlannedStep> {
    is_full(view).then(|| next(view).ok()?)?
}

/// The question that [`next`] waits on. It is asked only while the answer could be carried out.
pub(crate) fn question(view: &ClusterView<'_>) -> Option<Question> {
    let may_act = is_full(view)
        && !is_running(view)
        && obstacle(view).is_none()
        && end_outage(view).is_none();
    full::question(view).filter(|_| may_act)
}

/// Whether free space alone is a reason to defragment now. A full database does not wait for this, because etcd
/// refuses writes until it has room.
fn may_be_defragmented(view: &ClusterView<'_>) -> bool {
    // A rollout restarts members, so it must finish first. One that is `stopped` has failed, and restarts no further
    // member.
    let is_upgrading =
        view.observed.record.rollout.as_ref().is_some_and(|rollout| rollout.stopped.is_none());
    // Clients need a quorum of the other members meanwhile, which a cluster of one or two never has.
    !is_upgrading && view.healthy_voters() > quorum(view.voters().count())
}

/// Warns of a database that needs defragmenting, but whose etcd version could lose data by that.
fn unsafe_version_warning(view: &ClusterView<'_>) -> Option<String> {
    let mut databases = view.observed.space.databases.iter();
    let (&number, database) = databases.find(|(number, database)| {
        is_fragmented(database, view.now) && data_loss_bug(view, **number).is_some()
    })?;
    let (version, fixed_version) = data_loss_bug(view, number)?;
    Some(format!(
        "{} % of the database of {} is free, but it is not defragmented, because etcd {version} can lose data when it \
         is defragmented; upgrade to {fixed_version} or later (spec.version)",
        free_percent(database),
        view.desired.cluster.member(number)
    ))
}

/// Corrects `Healing` (a member is down or being replaced) to `Running` if the cluster has exactly the desired number
/// of voters, no learner, and each member is either healthy or being defragmented. Otherwise returns `phase` unchanged.
pub(crate) fn phase(view: &ClusterView<'_>, phase: Phase) -> Phase {
    let has_full_size =
        view.voters().count() == view.desired.size && view.learners().next().is_none();
    let is_expected =
        view.all().all(|member| is_defragmenting(view, member) || is_healthy(view, member));
    if phase == Phase::Healing && has_full_size && is_expected { Phase::Running } else { phase }
}

/// Whether the member is being defragmented, and its health is `Waiting`: it has a problem, such as not answering, but
/// none for which it would be replaced or get a new pod.
pub(crate) fn is_defragmenting(view: &ClusterView<'_>, member: &Member) -> bool {
    let has_defragment_task =
        member.number.is_some_and(|number| view.observed.space.is_defragmenting(number));
    has_defragment_task && matches!(view.health(member), MemberHealth::Waiting(_))
}

pub(crate) fn is_running(view: &ClusterView<'_>) -> bool {
    view.observed.space.running.is_some()
}

/// Why no task may begin now.
fn obstacle(view: &ClusterView<'_>) -> Option<String> {
    if let Some(failure) = recent_failure(view) {
        return Some(failure);
    }
    // A learner that is down may stay so for ever. It has no vote, so a full database does not wait for it.
    if view.learners().any(|learner| is_healthy(view, learner) || !is_full(view)) {
        return Some("a member is joining".into());
    }
    // Only a change of image that is under way counts. A recorded rollout does not, so that a full database need not
    // wait for the whole rollout.
    if is_changing(view) {
        return Some("a member is being upgraded".into());
    }
    let is_ready = |member: &Member| is_healthy(view, member) && has_caught_up(view, member);
    let member = view.voters().find(|member| !is_ready(member))?;
    Some(format!("{} is not healthy", view.name(member)))
}

/// Describes the last failed task, or returns `None` once it may be retried.
fn recent_failure(view: &ClusterView<'_>) -> Option<String> {
    let failure = view.observed.space.failure.as_ref()?;
    let at = retry_at(failure);
    let time = at.strftime("%Y-%m-%d %H:%M:%SZ");
    (view.now < at).then(|| {
        format!(
            "{} failed: {}; it will be retried at {time}",
            describe_task(view, failure.task),
            failure.why
        )
    })
}

fn retry_at(failure: &FailedTask) -> Timestamp {
    let doublings = failure.times.saturating_sub(1).min(MAX_DOUBLINGS);
    let pause = RETRY_AFTER.checked_mul(1 << doublings).unwrap_or(RETRY_AFTER);
    failure.at.checked_add(pause).unwrap_or(Timestamp::MAX)
}

/// Whether the member answers, and neither its pod nor its node has a problem.
fn is_healthy(view: &ClusterView<'_>, member: &Member) -> bool {
    view.health(member) == MemberHealth::Healthy
}

/// Whether the member is known to be at most [`MAX_LAG`] Raft entries behind the leader.
fn has_caught_up(view: &ClusterView<'_>, member: &Member) -> bool {
    let revision = member.number.and_then(|number| view.observed.revisions.get(&number));
    revision.and_then(|revision| revision.lag).is_some_and(|lag| lag <= MAX_LAG)
}

fn describe_task(view: &ClusterView<'_>, task: MaintenanceTask) -> String {
    match task {
        MaintenanceTask::Compact { revision } => format!("compacting up to revision {revision}"),
        MaintenanceTask::Defragment { number } => {
            format!("defragmenting {}", view.desired.cluster.member(number))
        }
    }
}
