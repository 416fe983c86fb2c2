//! Adds members: first a pod that waits, then a learner, then a voter.
//!
//! The pod's name must be published before etcd knows the member. The leader connects to a new member at once, and a name
//! that does not resolve stays so for as long as DNS caches that (`docs/architecture.md`).

use std::collections::BTreeSet;

use jiff::SignedDuration;

use crate::members::cluster_view::{ClusterView, differs_from_new_pods};
use crate::members::health::FAILED_FOR;
use crate::running::rollout;
use crate::running::shutdown::{waits_for_successor, wanted_members};
use crate::values::node::NodeState;
use crate::values::observed::{Member, MemberPod, PodRole, PodState, quorum};
use crate::values::plan::{Decision, PlannedStep, PodData, Step};

/// How many pods are created ahead of their turn, so that scheduling and pulling an image take no extra time. Each one
/// more would be created again when the membership changes.
const PREPARED: usize = 2;

/// A learner that runs for longer gets its vote before another learner joins.
const BESIDE_WITHIN: SignedDuration = SignedDuration::from_secs(10);

/// Adds the next waiting pod to the membership, or creates another pod.
pub(crate) fn next(view: &ClusterView<'_>) -> Decision {
    let waiting = waiting(view);
    let step = if may_grow(view) {
        add(view, &waiting).or_else(|| prepare(view, waiting.clone()))
    } else {
        None
    };
    // The rollout reports a new member that replaces another one.
    let is_replacing = rollout::being_replaced(view).is_some();
    match waiting.first().filter(|_| step.is_none() && !is_replacing) {
        Some(number) => message(view, *number).map_or(Ok(None), Err),
        None => Ok(step),
    }
}

/// Adds another learner before the first one gets its vote. etcd refuses new learners for five seconds after a promotion
/// (`unhealthy cluster`), since the new voter was not connected for long enough.
pub(crate) fn beside(view: &ClusterView<'_>) -> Option<PlannedStep> {
    add(view, &followers(view))
}

/// Whether a promotion now would delay a learner that can join in a moment.
pub(crate) fn delays_votes(view: &ClusterView<'_>) -> bool {
    let has_room = view.learners().count() < view.members.learner_limit;
    let next = followers(view).first().and_then(|number| view.observed.pods.get(number));
    has_room && admits(view) && next.is_some_and(is_ready)
}

/// The pods that may join while other learners have no vote yet.
///
/// The number of voters must be odd, since a fourth voter tolerates no more failures than three. The learners must be new:
/// one that does not start must not delay the votes of others.
fn followers(view: &ClusterView<'_>) -> BTreeSet<u32> {
    let is_new = |learner: &Member| match view.pod(learner).map(|pod| &pod.state) {
        // The node's clock may be ahead.
        Some(PodState::Running { since, .. }) => {
            view.now.duration_since(*since).abs() < BESIDE_WITHIN
        }
        _ => false,
    };
    let mut started = view.learners().filter(|learner| learner.started).peekable();
    let joins = started.peek().is_some() && started.all(is_new);
    let is_odd = view.voters().count() % 2 == 1;
    if joins && is_odd && may_grow(view) { waiting(view) } else { BTreeSet::new() }
}

fn may_grow(view: &ClusterView<'_>) -> bool {
    view.count() < wanted_members(view)
        && view.all().all(|member| member.number.is_some() || view.is_old(member))
}

fn add(view: &ClusterView<'_>, waiting: &BTreeSet<u32>) -> Option<PlannedStep> {
    let learners = view.learners().count();
    // A member reads the membership when it starts, so that must not change before.
    if learners >= view.members.learner_limit || view.all().any(|member| !member.started) {
        return None;
    }
    let number = *waiting.first()?;
    view.observed.pods.get(&number).filter(|pod| is_ready(pod))?;
    if !admits(view) {
        return None;
    }
    let why = format!("adding {} as a learner", view.desired.cluster.member(number));
    Some((Step::AddLearner { number }, why))
}

/// etcd's own rule: the connected voters must be a quorum of a membership in which the new member is down.
/// (`isConnectedToQuorumAfterAddingNewMemberSince` of 3.5.35, 3.6.16 and 3.7.3 in `etcdserver/util.go`. Older versions
/// want every voter connected.)
fn admits(view: &ClusterView<'_>) -> bool {
    let voters = view.voters().count();
    voters == 1 || view.healthy_voters() >= quorum(voters + 1)
}

fn is_ready(pod: &MemberPod) -> bool {
    pod.published && pod.state == PodState::Gated
}

fn prepare(view: &ClusterView<'_>, waiting: BTreeSet<u32>) -> Option<PlannedStep> {
    let prepared = view.members.learner_limit.max(PREPARED);
    if waiting.len() >= prepared || view.count() + waiting.len() >= wanted_members(view) {
        return None;
    }
    let number = view.observed.next_number()?;
    let mut initial = view.numbers();
    initial.extend(waiting);
    initial.insert(number);
    let is_one_more = initial.len() > view.desired.size;
    let replaced = waits_for_successor(view).filter(|_| is_one_more);
    let instead_of = replaced.and_then(|member| member.number);
    let mut why = format!("creating pod {}", view.desired.cluster.member(number));
    if let Some(replaced) = replaced {
        why = format!("{why} to replace {}", view.name(replaced));
    }
    Some((Step::CreatePod { number, data: PodData::Members { initial, instead_of } }, why))
}

/// The pods that wait to join. Each was made for the membership that it will find: the current members and the pods before
/// it. Other pods that are not members can never join.
pub(crate) fn waiting(view: &ClusterView<'_>) -> BTreeSet<u32> {
    let mut expected = view.numbers();
    let wanted = wanted_members(view).saturating_sub(view.count());
    let members = expected.clone();
    let mut waiting = BTreeSet::new();
    for (number, pod) in &view.observed.pods {
        let is_outdated = differs_from_new_pods(view, *number);
        if members.contains(number)
            || waiting.len() >= wanted
            || is_outdated
            || !can_join(view, pod)
        {
            continue;
        }
        let PodRole::Joiner(initial) = &pod.role else { continue };
        let mut with_it = expected.clone();
        with_it.insert(*number);
        if *initial == with_it {
            expected = with_it;
            waiting.insert(*number);
        }
    }
    waiting
}

/// Whether etcd can still start in this pod. A failed pod is kept for a while, since the next one may fail for the same
/// reason.
fn can_join(view: &ClusterView<'_>, pod: &MemberPod) -> bool {
    let within = |since, limit: SignedDuration| view.now.duration_since(since) < limit;
    let waits = match &pod.state {
        PodState::Pending(_) | PodState::Gated => true,
        PodState::Failed(since) => within(*since, FAILED_FOR),
        PodState::CrashLooping(since) => within(*since, view.desired.replace_after),
        PodState::Outdated
        | PodState::DataLost
        | PodState::RestoreRefused(_)
        | PodState::AuthRequired { .. }
        | PodState::Unlabelled
        | PodState::Corrupt
        | PodState::Running { .. } => false,
    };
    let node = matches!(pod.node, NodeState::Ready | NodeState::Unknown);
    node && waits && !pod.terminating && !pod.marked
}

/// What this waiting pod waits for.
fn message(view: &ClusterView<'_>, number: u32) -> Option<String> {
    let name = view.desired.cluster.member(number);
    let pod = view.observed.pods.get(&number)?;
    Some(match &pod.state {
        PodState::Pending(why) => format!("waiting for pod {name}: {why}"),
        PodState::Failed(_) => format!("pod {name} failed before it joined and is being recreated"),
        PodState::CrashLooping(_) => {
            format!("pod {name} is crash-looping and has not joined; see its log")
        }
        _ if !pod.published => format!("waiting for the DNS record of {name}"),
        _ => format!("{name} is waiting for its turn to join"),
    })
}
