//! Members whose pod is deleted, or whose node shuts down, while their etcd still runs.
//!
//! The pod's `preStop` hook lets etcd run until the operator lets it end, or until the grace period is over. Without a
//! volume the data goes with the pod. So a new member joins first and takes the place of the old one, which is then
//! removed. A member with a volume returns on it. It ends as soon as the others hold a quorum without it, so several
//! pods that are deleted together end one after the other.
//!
//! Such a member is [leaving](crate#terms), and still counts as healthy.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use crate::members::cluster_view::{ClusterView, has_volume, is_leaving};
use crate::members::revisions::has_caught_up;
use crate::running::{rollout, spread};
use crate::values::input::Input;
use crate::values::observed::{Member, quorum};
use crate::values::plan::{PlannedStep, Step};
use crate::values::record::RestoreStage;

/// How long a leaving member waits for a successor that cannot be scheduled, if the others hold a quorum.
const SCHEDULING_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
enum DataLocation {
    Pod,
    Volume,
}

/// The member that stays until a successor has taken its place: because it is leaving, for a rollout, or to move to
/// another node. Meanwhile the cluster has one extra member.
pub(crate) fn waits_for_successor<'a>(view: &ClusterView<'a>) -> Option<&'a Member> {
    // A missing member is replaced first.
    let has_full_size = view.voters_toward_size() >= view.desired.size;
    // `pod_refusal` is set if the API server has recently refused a pod, so that no successor can be created.
    let is_possible = has_full_size && view.observed.pod_refusal.is_none();
    let leaving = leaving_voters(view, DataLocation::Pod).first().copied().filter(|_| is_possible);
    // A leaving member comes first, because only it has a deadline: the end of its pod's grace period.
    leaving.or_else(|| rollout::being_replaced(view)).or_else(|| spread::being_replaced(view))
}

/// Lets one member end that the others no longer need.
pub(crate) fn step(view: &ClusterView<'_>) -> Option<PlannedStep> {
    remove_member_without_volume(view).or_else(|| stop_member_on_volume(view))
}

/// Removes a leaving member without a volume from etcd, once its successor votes, or cannot be created or scheduled.
/// Without a successor, only a cluster that has its full size and at least three voters gives up a member. Three is the
/// smallest number of voters that has a quorum without one of them.
///
/// The others need only be a quorum of the membership after the removal. The pod ends anyway, and a dead member that
/// stays listed would only raise the quorum: two healthy voters are a quorum of three, but not of four.
fn remove_member_without_volume(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let voters = view.voters_toward_size();
    let has_full_size = voters >= view.desired.size;
    let why = if voters > view.desired.size {
        "the others can do without it"
    } else if voters < 3 || !has_full_size {
        return None;
    } else if view.observed.pod_refusal.is_some() {
        "Kubernetes refuses the pod of its successor while it exists"
    } else if is_successor_unschedulable(view) {
        "the others keep the quorum until its replacement finds a node"
    } else {
        return None;
    };
    // The healthy voters that stay must have caught up with the leader. The old members of an adopted etcd do not stay.
    let stays =
        |other: &Member| !view.is_old(other) && view.is_healthy(other) && !is_leaving(view, other);
    let member = leaving_voters(view, DataLocation::Pod).into_iter().find(|member| {
        let mut others = view.voters().filter(|other| other.id != member.id && stays(other));
        view.keeps_quorum_without(member) && others.all(|other| has_caught_up(view, other))
    })?;
    // For the leader, the step hands over leadership instead. `None` if nobody can take over, or the leader is unknown.
    view.remove(member, &format!("its pod is being deleted, and {why}"))
}

/// Stops a leaving member that returns on its volume. Even if its pod is deleted already, `RecreatePod` deletes it
/// again and tells its etcd to end, so that the `preStop` hook no longer holds it.
fn stop_member_on_volume(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let member = leaving_voters(view, DataLocation::Volume)
        .into_iter()
        .find(|member| may_stop(view, member))?;
    let why = format!(
        "stopping {}, whose pod is being deleted: it will return on its volume",
        view.name(member)
    );
    // Without an `image`, the member keeps its present one.
    Some((Step::RecreatePod { number: member.number?, image: None }, why))
}

/// Whether the other voters hold a quorum, or are all healthy, so that waiting gains nothing, as in a cluster of one or
/// two.
fn may_stop(view: &ClusterView<'_>, member: &Member) -> bool {
    let mut others = view.voters().filter(|other| other.id != member.id);
    others_have_quorum(view, member) || others.all(|other| view.is_healthy(other))
}

/// Whether the other voters hold a healthy quorum of the current membership.
fn others_have_quorum(view: &ClusterView<'_>, member: &Member) -> bool {
    let others = view.voters().filter(|other| other.id != member.id && view.is_healthy(other));
    others.count() >= quorum(view.voters().count())
}

/// Whether a new member has waited too long for a node.
fn is_successor_unschedulable(view: &ClusterView<'_>) -> bool {
    let members = view.numbers();
    // A new pod is one that etcd does not list as a member yet.
    let mut new = view.observed.revisions.iter().filter(|(number, _)| !members.contains(number));
    new.any(|(_, revision)| {
        let unschedulable = revision.unschedulable.as_ref();
        unschedulable
            .is_some_and(|pending| view.now.duration_since(pending.since) >= SCHEDULING_TIMEOUT)
    })
}

/// The leaving voters that keep their data in this `location`. The leader comes last, so that leadership does not pass
/// to a member that is about to leave too.
fn leaving_voters<'a>(view: &ClusterView<'a>, location: DataLocation) -> Vec<&'a Member> {
    let on_volume = location == DataLocation::Volume;
    let is_selected = |member: &&Member| {
        let number = member.number.filter(|_| !member.learner && is_leaving(view, member));
        number.is_some_and(|number| has_volume(view.observed, number) == on_volume)
    };
    let mut leaving: Vec<&Member> = view.managed().filter(is_selected).collect();
    leaving.sort_by_key(|member| (view.members.leader == Some(member.id), member.number));
    leaving
}

/// Returns the numbers of the leaving members that their `preStop` hook must keep running for now. The operator
/// tells every other member whose pod is `shutting_down` to end.
///
/// With a quorum, all voters stay to preserve it, except the one whose turn it is. Without a quorum, only members
/// without a volume stay, because they may hold the only copy of some data.
///
/// In a recovery, survivors stay until their data is stored. The restored member (from `restore.first` on) always
/// stays, because the new cluster starts from it. A hibernation keeps none once the data is safe and it is `ending` the
/// members. If the cluster is to resume, the usual rules apply again.
pub(crate) fn must_keep_running(input: &Input) -> BTreeSet<u32> {
    let (desired, observed) = (input.in_place.desired(&input.desired), &input.observed);
    // The operator never reports a pod as both. If another caller does, it is about to end, as in `is_leaving`.
    let pods = observed.pods.iter().filter(|(_, pod)| pod.shutting_down && !pod.is_about_to_end());
    let leaving = pods.map(|(number, _)| *number);
    // A cluster that has never served clients has no data to protect.
    if !observed.has_served() {
        return BTreeSet::new();
    }
    if let Some(restore) = &observed.record.restore {
        let is_saving = matches!(restore.stage, RestoreStage::Saving { .. });
        return leaving.filter(|number| is_saving || *number >= restore.first).collect();
    }
    let hibernation = observed.record.hibernation.as_ref();
    if desired.hibernated && hibernation.is_some_and(|hibernation| hibernation.ending) {
        return BTreeSet::new();
    }
    let is_on_volume = |number: &u32| has_volume(observed, *number);
    // This fails if no quorum answers, or if the answer may be from another etcd cluster.
    let Ok(members) = observed.trusted_membership() else {
        return leaving.filter(|number| !is_on_volume(number)).collect();
    };
    let view = ClusterView::of(input, members);
    let mut next = leaving_voters(&view, DataLocation::Volume)
        .into_iter()
        .find(|member| may_stop(&view, member));
    // In a paused cluster no successor joins, so a member without a volume ends if the others hold a quorum.
    // `may_stop` would also end one in a cluster of one or two, which is safe only if it returns on its volume.
    if next.is_none() && desired.paused {
        next = leaving_voters(&view, DataLocation::Pod)
            .into_iter()
            .find(|member| others_have_quorum(&view, member));
    }
    let is_voter = |number: &u32| view.voters().any(|member| member.number == Some(*number));
    let is_next = |number: &u32| next.is_some_and(|member| member.number == Some(*number));
    leaving.filter(|number| is_voter(number) && !is_next(number)).collect()
}

/// The wanted number of members: one more than the size while a member waits for the one that takes its place.
pub(crate) fn wanted_members(view: &ClusterView<'_>) -> usize {
    view.desired.size.saturating_add(usize::from(waits_for_successor(view).is_some()))
}
