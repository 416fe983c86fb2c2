//! Tells the status what becomes of the members that are not healthy.

use crate::members::cluster_view::ClusterView;
use crate::running::scale_up;
use crate::values::input::Input;
use crate::values::observed::{MemberPod, PodState};
use crate::values::prospect::{Exception, Prospect};

/// The prospect of each member that is not healthy. If none of them explains a wait, also the exception that may still keep the
/// cluster from its spec. Empty without a quorum.
pub(crate) fn prospects(input: &Input) -> Vec<Prospect> {
    let Ok(members) = input.observed.trusted_membership() else { return Vec::new() };
    let view = ClusterView::of(input, members);
    let mut all: Vec<Prospect> = view.all().filter_map(|member| view.prospect(member)).collect();
    // The removal of a member that answers waits until the cluster has its full size.
    if all.iter().all(|prospect| *prospect == Prospect::Removed) {
        // A leader cannot leave while only the old members of an adopted etcd could take over.
        let waits_for_old = !all.is_empty() && view.is_adopting();
        let exception = hindrance(&view).or(waits_for_old.then_some(Exception::Unmanaged));
        all.extend(exception.map(Prospect::Kept));
    }
    all
}

/// What keeps the cluster from its spec, apart from members that are not healthy.
fn hindrance(view: &ClusterView<'_>) -> Option<Exception> {
    // Such a pod may also be the successor of a healthy member, as in a rollout.
    let is_kept = |number: u32| view.is_start_overdue(number) && view.keeps_waiting_pod(number);
    let is_missing =
        view.count() < view.desired.size || scale_up::waiting(view).into_iter().any(is_kept);
    // A rollout or a move waits until each voter's pod is ready.
    let is_unready = |pod: &MemberPod| matches!(pod.state, PodState::Running { ready: false, .. });
    let has_unready = view.voters().filter_map(|voter| view.pod(voter)).any(is_unready);
    view.obstacle().filter(|_| is_missing).or(has_unready.then_some(Exception::OwnAccess))
}
