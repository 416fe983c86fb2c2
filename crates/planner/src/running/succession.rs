//! Replaces a voter whose deadline has passed for a cause that the operator does not know.
//!
//! Its data may be sound, so it stays until its successor has a place. etcd accepts no learner beside a voter that is
//! down, so only the successor's pod comes first. That pod is made for the membership without the voter.

use std::ops::Range;

use jiff::SignedDuration;

use crate::members::cluster_view::{ClusterView, has_volume};
use crate::members::deadline::Prospect;
use crate::members::removal::UNSCHEDULABLE_AFTER;
use crate::running::scale_up;
use crate::values::observed::{Member, PodState};
use crate::values::plan::{PlannedStep, Step};

/// While a successor that needs the voter's node has waited for this long, the voter has no pod. If that has not helped
/// by the end, the voter returns on its volume. The scheduler may miss that the node is free, but retries every pod after
/// five minutes.
const YIELDING: Range<SignedDuration> = UNSCHEDULABLE_AFTER..SignedDuration::from_mins(7);

/// Creates the successor's pod, makes room for it, or removes the voter.
pub(crate) fn step(view: &ClusterView<'_>) -> Option<PlannedStep> {
    // `replace` removes a voter that need not wait for its successor.
    let voter = view.overdue().filter(|voter| view.prospect(voter) != Some(Prospect::Removed))?;
    let waiting = scale_up::waiting(view);
    let Some(successor) = waiting.first().and_then(|number| view.observed.pods.get(number)) else {
        // A refusal expires after a minute, and the pod is then tried again.
        return scale_up::create_pod(view, waiting).filter(|_| view.observed.pod_refusal.is_none());
    };
    // A running guard shows that the pod has its node, its volume and its Secrets.
    if successor.state == PodState::Gated {
        return remove(
            view,
            voter,
            "it has not recovered, and the pod of its successor has started",
        );
    }
    let number = voter.number?;
    if !has_volume(view.observed, number) {
        let why = "it has not recovered, and its successor cannot be scheduled on another node";
        return view.waited_for_node_of_member().and_then(|_| remove(view, voter, why));
    }
    let revision = view.observed.revisions.get(&number);
    let has_node = revision.is_some_and(|revision| revision.unschedulable.is_none());
    let has_pod = view.pod(voter).is_some_and(|pod| !pod.is_about_to_end());
    let name = view.name(voter);
    let why = format!("deleting pod {name}, whose successor needs its node; its volume stays");
    let step = Step::RecreatePod { number, image: None };
    (has_pod && has_node && yields_its_node(view, voter)).then_some((step, why))
}

/// Whether this member stays without a pod for now, so that its successor can be scheduled.
pub(crate) fn yields_its_node(view: &ClusterView<'_>, member: &Member) -> bool {
    view.overdue().is_some_and(|voter| voter.id == member.id)
        && view.waited_for_node_of_member().is_some_and(|waited| YIELDING.contains(&waited))
}

fn remove(view: &ClusterView<'_>, voter: &Member, why: &str) -> Option<PlannedStep> {
    view.can_replace(voter).then(|| view.remove(voter, why))?
}
