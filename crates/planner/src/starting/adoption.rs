//! Takes over a running etcd cluster: new members join it, then the old ones are removed.
//!
//! The old members are voters without a pod. They count for the quorum and not for the size, so the usual rules add the
//! new members beside them. The operator otherwise never removes a member that it did not add, but `spec.adopt` permits
//! it for these. The new members are the `managed` ones, and during an adoption every other member counts as old.
//! If the user removes `spec.adopt` meanwhile, none counts as old, so none is removed.

use jiff::SignedDuration;

use crate::members::cluster_view::ClusterView;
use crate::members::revisions::has_caught_up;
use crate::values::desired::OldMembers;
use crate::values::input::Input;
use crate::values::observed::{Member, MemberPod, PodState, quorum};
use crate::values::plan::{Decision, Phase, Plan, RecordChange, Requeue, Step};
use crate::values::question::resolve_command;

/// How long a learner may take to start before the status gives advice. That is enough for a small database, even if
/// etcd first runs into its request timeout of seven seconds.
const STARTS_WITHIN: SignedDuration = SignedDuration::from_secs(20);

/// Records the running etcd cluster as this Cluster's, or waits until it answers. Nothing in that etcd is changed
/// earlier.
pub(crate) fn begin(input: &Input) -> Plan {
    match &input.running {
        None => {
            let message =
                "waiting for the running etcd cluster to answer before anything is created";
            Plan::wait(Phase::Creating, Requeue::Later, message)
        }
        Some(Err(why)) => {
            let message = format!("the running etcd cluster cannot be taken over: {why}");
            Plan::wait(Phase::Failed, Requeue::Later, message)
        }
        Some(Ok(running)) => {
            let names = running.members.values().cloned().collect::<Vec<_>>().join(", ");
            let why = format!("taking over etcd cluster {:x} ({names})", running.cluster_id);
            let step = Step::SaveRecord(RecordChange::Adoption(running.clone()));
            Plan::act(Phase::Creating, step, why)
        }
    }
}

/// Removes the old members one by one when all new ones vote and have caught up.
pub(crate) fn next(view: &ClusterView<'_>) -> Decision {
    if !view.is_adopting() {
        return Ok(None);
    }
    if view.all().all(|member| member.number.is_some()) {
        let why = "the adopted etcd cluster now has only new members";
        return Ok(Some((Step::SaveRecord(RecordChange::AdoptionFinished), why.to_owned())));
    }
    let mut old: Vec<&Member> = view.all().filter(|member| view.is_old(member)).collect();
    if !are_new_members_ready(view) {
        return quorum_warning(view).map_or(Ok(None), Err);
    }
    // An old member that does not answer is removed first, because that costs no healthy vote.
    old.sort_by_key(|member| (member.healthy, member.id));
    let (Some(member), Some(leader)) = (old.first(), view.members.leader) else { return Ok(None) };
    if view.desired.adopts == Some(OldMembers::Stay) {
        return Err(advice_while_old_members_stay(view, &old));
    }
    // An old leader hands over before any removal, so that no write waits for an election.
    if let Some(old_leader) = old.iter().find(|member| member.id == leader) {
        let Some((next, number)) = view.next_leader(old_leader) else { return Ok(None) };
        let why =
            format!("moving leadership from {} to {}", view.name(old_leader), view.name(next));
        return Ok(Some((Step::MoveLeader { to: next.id, number }, why)));
    }
    let name = view.name(member);
    if !view.keeps_quorum_without(member) {
        return Err(format!("{name} will be removed as soon as the others have a healthy quorum"));
    }
    let why = format!("removing {name}: all new members are voting");
    Ok(Some((Step::RemoveOldMember { id: member.id }, why)))
}

/// Warns if the new members have no quorum without the old ones, because the user may be about to delete those. If the
/// old etcd is a Helm subchart, even the upgrade that moves the clients deletes them.
pub(crate) fn quorum_warning(view: &ClusterView<'_>) -> Option<String> {
    let new = view.managed().filter(|member| !member.learner && view.is_healthy(member)).count();
    let are_needed =
        view.all().any(|member| view.is_old(member)) && new < quorum(view.voters().count());
    are_needed.then(|| "the old members are needed for a quorum: keep them running".to_owned())
}

/// Tells the user how to finish the adoption once all new members vote.
fn advice_while_old_members_stay(view: &ClusterView<'_>, old: &[&Member]) -> String {
    let size = view.desired.size;
    let old_voters = || old.iter().filter(|member| !member.learner);
    let new = if size == 1 { "the new member is" } else { &format!("all {size} new members are") };
    let removal = format!("run {} to remove the old ones", resolve_command(&view.desired.cluster));
    match quorum_warning(view) {
        // Raising the size helps, because more new voters than old ones would be a quorum by themselves.
        Some(warning) => format!(
            "{warning} (a spec.size above {} would end that need); once your clients have moved, {removal}",
            old_voters().count()
        ),
        // The user stops the old members first, because one that restarts after its removal can form an empty etcd.
        None if old_voters().any(|member| member.healthy) => {
            format!("{new} voting: move your clients, stop the old members, and then {removal}")
        }
        None => format!("{new} voting: {removal}"),
    }
}

/// Whether the adoption has reached the step at which the user stops the old members.
pub(crate) fn old_members_may_stop(view: &ClusterView<'_>) -> bool {
    view.desired.adopts == Some(OldMembers::Stay)
        && are_new_members_ready(view)
        && quorum_warning(view).is_none()
}

/// Returns advice, as the end of a message, for a learner that is slow to start during an adoption.
///
/// The old leader sends its snapshot to the learner's host name, and may be unable to reach it. etcd has no call to
/// test that in advance. The attempt is harmless, because a learner does not count for the quorum. The mode `Copy`
/// needs no connection between old and new members.
pub(crate) fn advice_for_learner(view: &ClusterView<'_>, learner: &Member) -> Option<String> {
    let PodState::Running { since, .. } = view.pod(learner)?.state else { return None };
    let host = view.desired.cluster.host(learner.number?);
    (view.is_adopting() && view.now.duration_since(since) >= STARTS_WITHIN).then(|| {
        format!(
            ": the old members must resolve {host} and reach its port 2380; if they cannot, delete this Cluster and \
             create it with spec.adopt.mode: Copy"
        )
    })
}

/// Whether all new members vote and have caught up, so that the old ones can be removed. `has_caught_up` also requires
/// that the member is ready, runs its pod's image and has no known problem.
///
/// No pod may still be waiting to join, because its etcd starts only with the membership that it was created for, and a
/// removal changes that. A pod that is `marked` as having held data has joined already, and one that is being deleted or
/// has foreign data never will.
fn are_new_members_ready(view: &ClusterView<'_>) -> bool {
    let numbers = view.numbers();
    let is_waiting = |(number, pod): (&u32, &MemberPod)| {
        let never_joins = pod.is_about_to_end()
            || pod.shutting_down
            || view.healing.foreign_data.contains(number);
        !pod.marked && !numbers.contains(number) && !never_joins
    };
    view.managed().count() >= view.desired.size
        && view.managed().all(|member| !member.learner && has_caught_up(view, member))
        && !view.observed.pods.iter().any(is_waiting)
}
