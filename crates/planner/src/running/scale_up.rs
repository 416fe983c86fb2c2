//! Adds members: first a pod that waits, then a learner, then a voter.
//!
//! The pod's name must be published before etcd knows the member. The leader connects to a new member at once, and a
//! name that does not resolve stays so for as long as DNS caches that (`docs/architecture.md`).
//!
//! An init container holds a waiting pod's etcd back until its member is added (`Gated`). The pod's `--initial-cluster`
//! is fixed when it is created.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use crate::members::cluster_view::{ClusterView, differs_from_new_pods};
use crate::members::descriptions::last_attempt;
use crate::members::health::FAILED_POD_DELAY;
use crate::running::rollout;
use crate::running::shutdown::{waits_for_successor, wanted_members};
use crate::values::observed::{Member, MemberPod, PodRole, PodState, quorum};
use crate::values::plan::{Decision, PlannedStep, PodData, Step};

/// How many pods may wait to join, unless etcd allows more learners. Creating them early hides the time for scheduling
/// and pulling the image, but all must be recreated if the membership changes unexpectedly.
const MAX_WAITING_PODS: usize = 2;

/// Another learner may join beside one that has run for less than this time. After that, the promotion comes first.
const PARALLEL_JOIN_WINDOW: SignedDuration = SignedDuration::from_secs(10);

/// Adds the next waiting pod to the membership, or creates another pod.
pub(crate) fn next(view: &ClusterView<'_>) -> Decision {
    let waiting = waiting(view);
    let step = if may_grow(view) {
        add_learner(view, &waiting).or_else(|| create_pod(view, waiting.clone()))
    } else {
        None
    };
    // No message for a pod that replaces a member in a rollout, because the rollout reports it.
    let is_replacing = rollout::being_replaced(view).is_some() && view.overdue().is_none();
    if step.is_some() || is_replacing {
        return Ok(step);
    }
    waiting.first().and_then(|number| message(view, *number)).map_or(Ok(None), Err)
}

/// Adds another learner before the first one gets its vote. etcd refuses new learners for five seconds after a
/// promotion (`unhealthy cluster`), since the new voter was not connected for long enough.
pub(crate) fn add_parallel_learner(view: &ClusterView<'_>) -> Option<PlannedStep> {
    add_learner(view, &parallel_joiners(view))
}

/// Whether a promotion now would delay a learner that can join in a moment.
pub(crate) fn should_delay_promotion(view: &ClusterView<'_>) -> bool {
    let has_room = view.learners().count() < view.members.learner_limit;
    let next = parallel_joiners(view).first().and_then(|number| view.observed.pods.get(number));
    has_room && etcd_accepts_learner(view) && next.is_some_and(MemberPod::is_ready_to_join)
}

/// The waiting pods that may join before the present learners are promoted.
///
/// That delays the promotion, which is harmless only with an odd number of voters: a fourth voter tolerates no more
/// failures than three. The learners must have started recently, so that a pod that fails to join cannot delay them for
/// long.
fn parallel_joiners(view: &ClusterView<'_>) -> BTreeSet<u32> {
    let is_new = |learner: &Member| match view.pod(learner).map(|pod| &pod.state) {
        // The node's clock may be ahead.
        Some(PodState::Running { since, .. }) => {
            view.now.duration_since(*since).abs() < PARALLEL_JOIN_WINDOW
        }
        _ => false,
    };
    // A learner that has not started cannot be promoted, so it has no promotion to delay.
    let mut started = view.learners().filter(|learner| learner.started).peekable();
    let are_learners_new = started.peek().is_some() && started.all(is_new);
    let is_odd = view.voters().count() % 2 == 1;
    if are_learners_new && is_odd && may_grow(view) { waiting(view) } else { BTreeSet::new() }
}

/// The members that a new pod will find when it joins: all but a voter that is removed once that pod has started.
fn staying(view: &ClusterView<'_>) -> BTreeSet<u32> {
    let overdue = view.overdue().and_then(|voter| voter.number);
    view.numbers().into_iter().filter(|number| Some(*number) != overdue).collect()
}

fn missing(view: &ClusterView<'_>) -> usize {
    let overdue = usize::from(view.overdue().is_some());
    wanted_members(view).saturating_add(overdue).saturating_sub(view.count())
}

/// Whether a member is missing, and none was added by hand. A new pod's `--initial-cluster` cannot name such a member,
/// and etcd refuses to start with an incomplete list. It does name the old members of an etcd that is being adopted.
fn may_grow(view: &ClusterView<'_>) -> bool {
    // The waiting pods are not made for a membership with an overdue voter.
    view.count() < wanted_members(view)
        && view.overdue().is_none()
        && view.all().all(|member| member.number.is_some() || view.is_old(member))
}

/// Adds the first waiting pod as a learner, if the pod and etcd are ready for that.
fn add_learner(view: &ClusterView<'_>, waiting: &BTreeSet<u32>) -> Option<PlannedStep> {
    let learners = view.learners().count();
    // A new member reads the membership when its etcd starts, so no other member may be added until then.
    if learners >= view.members.learner_limit || view.all().any(|member| !member.started) {
        return None;
    }
    let number = *waiting.first()?;
    view.observed.pods.get(&number).filter(|pod| pod.is_ready_to_join())?;
    if !etcd_accepts_learner(view) {
        return None;
    }
    let why = format!("adding {} as a learner", view.desired.cluster.member(number));
    Some((Step::AddLearner { number }, why))
}

/// etcd's own rule: the connected voters must be a quorum of a membership in which the new member is down.
/// (`isConnectedToQuorumAfterAddingNewMemberSince` of 3.5.35, 3.6.16 and 3.7.3 in `etcdserver/util.go`. Older versions
/// want every voter connected.)
fn etcd_accepts_learner(view: &ClusterView<'_>) -> bool {
    let voters = view.voters().count();
    // A single voter is exempt, or the cluster could never grow.
    voters == 1 || view.healthy_voters() >= quorum(voters + 1)
}

/// Creates one more waiting pod, if one is needed. It will join after those that are `waiting` already.
pub(crate) fn create_pod(view: &ClusterView<'_>, waiting: BTreeSet<u32>) -> Option<PlannedStep> {
    let max_waiting = view.members.learner_limit.max(MAX_WAITING_PODS);
    if waiting.len() >= max_waiting || waiting.len() >= missing(view) {
        return None;
    }
    let number = view.observed.next_number()?;
    let mut initial = staying(view);
    initial.extend(waiting);
    initial.insert(number);
    // Only a pod beyond the spec's size is a successor. The others fill gaps.
    let is_one_more = initial.len() > view.desired.size;
    // A member needs a successor if its pod is shutting down, for a rollout, or to move to another node.
    let replaced = view.overdue().or_else(|| waits_for_successor(view).filter(|_| is_one_more));
    let instead_of = replaced.and_then(|member| member.number);
    let mut why = format!("creating pod {}", view.desired.cluster.member(number));
    if let Some(replaced) = replaced {
        why = format!("{why} to replace {}", view.name(replaced));
    }
    Some((Step::CreatePod { number, data: PodData::Members { initial, instead_of } }, why))
}

/// The pods that wait to join. Each one's `--initial-cluster` is the membership that it will find: the current members,
/// the pods before it, and itself. Other pods that are not members can never join.
pub(crate) fn waiting(view: &ClusterView<'_>) -> BTreeSet<u32> {
    let mut expected = staying(view);
    let wanted = missing(view);
    let members = view.numbers();
    let mut waiting = BTreeSet::new();
    for (number, pod) in &view.observed.pods {
        // Recreating an outdated pod is cheap now, but needs a rollout once its member has joined.
        let is_outdated = differs_from_new_pods(view, *number);
        if members.contains(number)
            || waiting.len() >= wanted
            || is_outdated
            || !can_join(view, *number, pod)
        {
            continue;
        }
        let PodRole::Joiner(initial) = &pod.role else { continue };
        let mut with_pod = expected.clone();
        with_pod.insert(*number);
        if *initial == with_pod {
            expected = with_pod;
            waiting.insert(*number);
        }
    }
    waiting
}

/// Whether etcd can still start in this pod. A pod that does not start still counts for a while. That delays its
/// deletion by `replace::leftover_pod`, since the next pod may fail for the same reason.
fn can_join(view: &ClusterView<'_>, number: u32, pod: &MemberPod) -> bool {
    let is_kept = view.keeps_waiting_pod(number);
    let waits = match &pod.state {
        PodState::Pending(_) | PodState::Gated | PodState::CrashLooping(_) => {
            pod.is_ready_to_join() || is_kept || !view.is_start_overdue(number)
        }
        PodState::Failed(since) => view.now.duration_since(*since) < FAILED_POD_DELAY,
        // In the first three states, the pod has an old template, has lost its data, or could not restore its backup.
        // In the others etcd already runs, so the pod is not waiting to join.
        PodState::Outdated
        | PodState::DataLost
        | PodState::RestoreRefused(_)
        | PodState::AuthRequired { .. }
        | PodState::Unlabelled
        | PodState::Corrupt
        | PodState::Running { .. } => false,
    };
    // A learner that was removed because it did not start still has its gated pod.
    let has_failed = view.healing.failed_joins.contains(&number);
    pod.node.works() && waits && !pod.is_about_to_end() && !pod.marked && !has_failed
}

fn message(view: &ClusterView<'_>, number: u32) -> Option<String> {
    let name = view.desired.cluster.member(number);
    let pod = view.observed.pods.get(&number)?;
    let message = match &pod.state {
        PodState::Pending(why) => format!("waiting for pod {name}: {why}"),
        PodState::Failed(_) => format!("pod {name} failed before it joined and is being recreated"),
        PodState::CrashLooping(_) => {
            format!("pod {name} is crash-looping and has not joined; see its log")
        }
        _ if !pod.published => format!("waiting for the DNS record of {name}"),
        _ => format!("{name} is waiting for its turn to join"),
    };
    let is_given_up = view.is_last_attempt(number) && view.is_start_overdue(number);
    Some(if is_given_up { format!("{message}; {}", last_attempt(view, number)) } else { message })
}
