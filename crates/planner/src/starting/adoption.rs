//! Takes over a running etcd cluster: new members join it, then the old ones are removed.
//!
//! The old members are voters without a pod. They count for the quorum and not for the size, so the usual rules add the
//! new members beside them. They are removed only because the spec names their cluster.

use jiff::SignedDuration;

use crate::members::cluster_view::ClusterView;
use crate::members::revisions::has_caught_up;
use crate::values::desired::OldMembers;
use crate::values::observed::{Member, Observed, PodState, quorum};
use crate::values::plan::{Decision, Phase, Plan, RecordChange, Requeue, Step};

/// A learner with a small database has started by then, also if etcd has waited for one timeout of seven seconds.
const STARTS_WITHIN: SignedDuration = SignedDuration::from_secs(20);

/// Records that the running cluster is the Cluster's own. Nothing is changed in it before.
pub(crate) fn begin(observed: &Observed) -> Plan {
    match &observed.running {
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
    if !is_complete(view) {
        return quorum_warning(view, &old).map_or(Ok(None), Err);
    }
    // One that does not answer is the first to go.
    old.sort_by_key(|member| (member.healthy, member.id));
    let (Some(member), Some(leader)) = (old.first(), view.members.leader) else { return Ok(None) };
    if view.desired.adopts == Some(OldMembers::Stay) {
        return Err(advice_while_old_members_stay(view, &old));
    }
    if let Some(leads) = old.iter().find(|member| member.id == leader) {
        let Some((next, number)) = view.next_leader(leads) else { return Ok(None) };
        let why = format!("moving leadership from {} to {}", view.name(leads), view.name(next));
        return Ok(Some((Step::MoveLeader { to: next.id, number }, why)));
    }
    let name = view.name(member);
    if !view.keeps_quorum_without(member) {
        return Err(format!("{name} will be removed as soon as the others have a healthy quorum"));
    }
    let why = format!("removing {name}: all new members are voting");
    Ok(Some((Step::RemoveOldMember { id: member.id }, why)))
}

/// Warns if the new members have no quorum on their own. A chart may delete the old ones when its clients move.
fn quorum_warning(view: &ClusterView<'_>, old: &[&Member]) -> Option<String> {
    let voters = view.voters().count();
    let new = view.managed().filter(|member| !member.learner && view.is_healthy(member)).count();
    (!old.is_empty() && new < quorum(voters)).then(|| {
        format!(
            "the old members are needed for a quorum, because healthy new members have {new} of {voters} votes: keep \
             the old ones running"
        )
    })
}

/// What the user can do once all new members vote.
fn advice_while_old_members_stay(view: &ClusterView<'_>, old: &[&Member]) -> String {
    let size = view.desired.size;
    let names = old.iter().map(|member| view.name(member)).collect::<Vec<_>>().join(", ");
    let old_voters = old.iter().filter(|member| !member.learner).count();
    let healthy = old.iter().filter(|member| !member.learner && member.healthy).count();
    // Otherwise the new members may hold the only copy of the data.
    let way_back = if healthy >= quorum(old_voters) {
        "; to go back instead, delete this Cluster while the old members still run"
    } else {
        ""
    };
    let voting = format!("all {size} new members are voting alongside {names}");
    let removal =
        format!("set spec.adopt.removeOldMembers to true to remove the old ones{way_back}");
    match quorum_warning(view, old) {
        Some(warning) => {
            format!("{warning}, or first raise spec.size above {old_voters}; {voting}: {removal}")
        }
        // An old member that restarts after its removal can form an empty etcd.
        None if healthy > 0 => {
            format!("{voting}: move your clients, stop the old members, and then {removal}")
        }
        None => format!("{voting}: {removal}"),
    }
}

/// Whether the migration has reached the step at which the user stops the old members.
pub(crate) fn old_members_may_stop(view: &ClusterView<'_>) -> bool {
    let old: Vec<&Member> = view.all().filter(|member| view.is_old(member)).collect();
    view.desired.adopts == Some(OldMembers::Stay)
        && is_complete(view)
        && quorum_warning(view, &old).is_none()
}

/// What to check if a learner gets no data from old members. The leader sends its snapshot to the learner's name, and
/// etcd has no call that tries a name before a member bears it. A learner does not count for the quorum.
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

/// Whether the new members can do without the old ones. A pod that waits to join was made for the current membership.
fn is_complete(view: &ClusterView<'_>) -> bool {
    let numbers = view.numbers();
    view.managed().count() >= view.desired.size
        && view.managed().all(|member| !member.learner && has_caught_up(view, member))
        && view.observed.pods.iter().all(|(number, pod)| pod.marked || numbers.contains(number))
}
