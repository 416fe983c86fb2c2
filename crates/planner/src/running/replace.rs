//! Removes the members that `members/deadline.rs` gives up, and deletes pods and volumes that no member uses.
//!
//! Only managed members are replaced.

use crate::members::cluster_view::{ClusterView, differs_from_new_pods};
use crate::running::scale_up;
use crate::values::node::NodeState;
use crate::values::observed::{MemberPod, PodRole, PodState};
use crate::values::plan::{PlannedStep, Step};
use crate::values::prospect::Prospect;

const OUTDATED: &str = "it was created from an earlier spec";

/// Removes one member that does not come back, if the others keep a quorum. Then a new one joins.
pub(crate) fn step(view: &ClusterView<'_>) -> Option<PlannedStep> {
    view.managed().find_map(|member| {
        view.prospect(member).filter(|prospect| *prospect == Prospect::Removed)?;
        // A voter that still answers is removed only if the cluster has its full size and every voter is healthy.
        // Otherwise an outage of the kubelets, during which etcd runs on, would cost one voter after another.
        if !view.can_replace(member) {
            return None;
        }
        // For the leader, this step moves the leadership first.
        view.remove(
            member,
            &format!("it is down and being replaced ({})", view.health(member).why()?),
        )
    })
}

/// Deletes one pod that is not a member and is not waiting to join. The step `DeletePod` also deletes its PVC. That is
/// safe because the healthy quorum holds all data.
///
/// While a running etcd is being adopted, a pod with data stays. If that etcd was restarted empty, it has the same
/// cluster and member IDs as before, so its quorum does not prove that the data exists. Nor does it say anything about
/// somebody else's data on a new volume.
pub(crate) fn leftover_pod(view: &ClusterView<'_>) -> Option<PlannedStep> {
    if !view.has_healthy_quorum() {
        return None;
    }
    let members = view.numbers();
    let waiting = scale_up::waiting(view);
    let (number, pod) = view.observed.pods.iter().find(|(number, pod)| {
        let may_be_last_copy =
            pod.marked && view.is_adopting() || view.healing.foreign_data.contains(number);
        let is_needed = members.contains(number) || waiting.contains(number) || may_be_last_copy;
        !pod.is_about_to_end() && !is_needed
    })?;
    // This compares the pod with one that would be created now, whatever `PodState` it is in.
    let is_outdated = !pod.marked && differs_from_new_pods(view, *number);
    let reason = if is_outdated {
        OUTDATED
    } else if !pod.marked && view.is_start_overdue(*number) {
        "it has not started in time"
    } else {
        reason(pod)
    };
    let why = format!("deleting pod {}: {reason}", view.desired.cluster.member(*number));
    Some((Step::DeletePod { number: *number }, why))
}

/// Deletes one PVC that neither a member nor a pod uses, with the same exception as [`leftover_pod`].
pub(crate) fn leftover_volume(view: &ClusterView<'_>) -> Option<PlannedStep> {
    if !view.has_healthy_quorum() {
        return None;
    }
    let members = view.numbers();
    let (&number, _) = view.observed.volumes.iter().find(|(number, volume)| {
        let may_be_last_copy = volume.holds.is_some() && view.is_adopting()
            || view.healing.foreign_data.contains(number);
        let is_used = members.contains(number) || view.observed.pods.contains_key(number);
        let is_needed = is_used || may_be_last_copy;
        !volume.terminating && !is_needed
    })?;
    let name = view.desired.cluster.member(number);
    let why = format!("deleting the volume of {name}, which is no longer a member");
    Some((Step::DeleteVolume { number }, why))
}

/// Explains, for the status, why a pod that is not a member is deleted.
fn reason(pod: &MemberPod) -> &'static str {
    match (&pod.role, &pod.state, &pod.node) {
        _ if pod.marked => "it is no longer a member",
        (_, PodState::Failed(_), _) => "it failed before it joined",
        (_, PodState::Outdated, _) => OUTDATED,
        (_, PodState::CrashLooping(_), _) => "it is crash-looping and has not joined",
        (_, _, NodeState::Away(_) | NodeState::Gone) => {
            "its node is unreachable and it has not joined"
        }
        // Such a pod would normally be waiting to join, unless its `--initial-cluster` no longer matches the
        // membership.
        (PodRole::Joiner(_), PodState::Pending(_) | PodState::Gated, _) => {
            "it has not joined yet, and its --initial-cluster flag is out of date"
        }
        // These pods were created as the first member, empty or from a backup.
        (PodRole::Seed | PodRole::Restored(_), _, _) => "the cluster already has its first member",
        _ => "it is no longer a member",
    }
}
