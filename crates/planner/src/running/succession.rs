//! Finds a place for the successor of a voter whose deadline has passed.
//!
//! etcd accepts no learner beside a voter that is down, so only the successor's pod comes first. That pod is made for the
//! membership without the voter. `members/deadline.rs` decides when the voter goes.

use jiff::SignedDuration;

use crate::members::cluster_view::{ClusterView, has_volume};
use crate::running::scale_up;
use crate::values::healing::InTheWay;
use crate::values::observed::Member;
use crate::values::plan::{PlannedStep, Step};
use crate::values::prospect::{Exception, Prospect};
use crate::values::question::{Question, Subject};

/// A voter whose successor needs its node has no pod for this long. If that has not helped,
/// the voter returns on its volume. The scheduler may miss that the node is free, but retries every pod after five minutes.
const YIELDING: SignedDuration = SignedDuration::from_mins(7);

/// Creates the successor's pod, or makes room for it.
pub(crate) fn step(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let is_waiting =
        |voter: &&Member| view.is_due(voter) && view.prospect(voter) != Some(Prospect::Removed);
    let voter = view.overdue().filter(is_waiting)?;
    let waiting = scale_up::waiting(view);
    if waiting.is_empty() {
        // A refusal expires after a minute, and the pod is then tried again.
        return scale_up::create_pod(view, waiting).filter(|_| view.observed.pod_refusal.is_none());
    }
    let number = voter.number.filter(|number| has_volume(view.observed, *number))?;
    // No successor is created while the refusal lasts, so the member's pod comes next.
    let holds_quota = view.observed.pod_refusal.as_ref().and_then(|refusal| refusal.fits_without);
    if let Some(successor) =
        holds_quota.filter(|it| waiting.contains(it) && view.unscheduled_since(voter).is_some())
    {
        let (name, old) = (view.desired.cluster.member(successor), view.name(voter));
        let why = format!(
            "deleting pod {name}, which has no node, and holds the quota that {old} needs to return"
        );
        return Some((Step::DeletePod { number: successor }, why));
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
    let is_recent = |since| view.now.duration_since(since) < YIELDING;
    view.is_due(member)
        && matches!(view.in_the_way(member), Some(InTheWay::Pod(since)) if is_recent(since))
}

/// The voter whose volume [`question`] is about.
pub(crate) fn asked_about<'a>(view: &ClusterView<'a>) -> Option<&'a Member> {
    view.overdue()
        .filter(|voter| view.prospect(voter) == Some(Prospect::Kept(Exception::OwnVolume)))
}

/// Asks whether to delete a volume that is in its successor's way.
pub(crate) fn question(view: &ClusterView<'_>) -> Option<Question> {
    let voter = asked_about(view)?;
    let name = view.name(voter);
    let (lack, otherwise, then) = match &view.observed.pod_refusal {
        Some(refusal) if refusal.fits_without == voter.number => (
            "a ResourceQuota has no room",
            "raise the quota",
            "its successor gets its share of the quota",
        ),
        _ => (
            "no PersistentVolume is available",
            "add one",
            "its successor starts once Kubernetes or you have made the PersistentVolume available again",
        ),
    };
    Some(Question {
        subject: Subject::Volume,
        problem: format!(
            "{name} is down, and {lack} for its successor; to keep its data, repair {name} or {otherwise}"
        ),
        effect: format!("{name} is removed and its PVC data-{name} is deleted; {then}"),
        gives_up: format!(
            "the data of {name}, so it cannot return; the other members have all writes"
        ),
        approval: name,
    })
}
