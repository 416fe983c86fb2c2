//! Explains why a rollout is stuck, and whether only a person can help.

use jiff::Timestamp;

use crate::members::cluster_view::{has_volume, template_for_new_pods};
use crate::running::rollout::failure::blocked_by;
use crate::running::rollout::prepare::pull_problem;
use crate::running::rollout::refusal::{Refused, refusal_needs_user};
use crate::running::rollout::target::target;
use crate::values::desired::Desired;
use crate::values::observed::Observed;
use crate::values::plan::StoppedRollout;

/// Why the members do not get the spec's image or template.
pub(crate) fn stopped(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<StoppedRollout> {
    let why = problem(desired, observed, now).or_else(|| failed_template(desired, observed))?;
    Some(StoppedRollout { why, needs_user: needs_user(desired, observed, now) })
}

/// Whether the problem stays until a person acts: the image or the template has failed, or a policy refuses
/// the new pod.
///
/// Waiting for a node, a volume or an image does not count. Nor does a stopped rollout whose spec has changed since,
/// because it is about to start over.
fn needs_user(desired: &Desired, observed: &Observed, now: Timestamp) -> bool {
    // A `None` counts as unchanged: `target(..).to` is `None` if the wanted version is unknown, and `rollout.template`
    // is `None` in records of earlier releases.
    let has_stopped = observed.record.rollout.as_ref().is_some_and(|rollout| {
        rollout.stopped.is_some()
            && target(desired, observed).to.is_none_or(|to| to == rollout.to)
            && rollout.template.as_ref().is_none_or(|template| *template == desired.template)
    });
    let is_refused =
        observed.pod_refusal.as_ref().is_some_and(|it| refusal_needs_user(&it.message))
            && blocked_by(desired, observed, now).is_some();
    has_stopped || is_refused || failed_template(desired, observed).is_some()
}

/// Why new pods do not get the spec's template.
fn failed_template(desired: &Desired, observed: &Observed) -> Option<String> {
    let failed = observed.record.failed_template.as_ref();
    let failed = failed.filter(|_| template_for_new_pods(desired, observed) != desired.template)?;
    Some(format!(
        "the last change to spec.pod or spec.etcd failed, so new pods do not get it: {}; correct it, or to retry, \
         revert it and apply it again",
        failed.why
    ))
}

pub(super) fn problem(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<String> {
    let rollout = observed.record.rollout.as_ref()?;
    let name = rollout.name();
    if let Some(why) = &rollout.stopped {
        return Some(format!(
            "{name} stopped: {why}; set another version, or to retry, set {} and then this version again",
            rollout.from.version
        ));
    }
    if let Some((number, why)) = blocked_by(desired, observed, now) {
        return Some(format!("{name} is waiting: {}", advice(desired, observed, number, &why)));
    }
    let consequence =
        if rollout.rolling { "it is not changed until then" } else { "no member was changed" };
    let why = pull_problem(desired, observed, now)?;
    Some(format!("{name} is waiting: {why}; {consequence}"))
}

/// What a person can do when the new pod with this number does not start.
fn advice(desired: &Desired, observed: &Observed, number: u32, why: &str) -> String {
    let new = desired.cluster.member(number);
    // After a refusal there is no new pod, and `number` is the member whose turn it is.
    if let Some(refusal) = &observed.pod_refusal {
        return format!("{new} keeps its current pod ({why}): {}", Refused::of(refusal).remedy());
    }
    // `recreating` is the member whose turn it is. If that is another member with a pod, the new pod is meant to
    // replace it. Otherwise a member is down.
    let recreating = observed.record.rollout.as_ref().and_then(|rollout| rollout.recreating);
    let is_other_with_pod = |old: &u32| *old != number && observed.pods.contains_key(old);
    let Some(old) = recreating.filter(is_other_with_pod) else {
        return format!("{new} is down ({why}) and no other member is changed: correct spec.pod");
    };
    let unschedulable =
        observed.revisions.get(&number).and_then(|revision| revision.unschedulable.as_ref());
    let remedy = if !has_volume(observed, number) {
        // The old member has no volume either, because `spec.storage` cannot be removed once a volume holds data. If
        // only anti-affinity is in the way, the operator removes such a member first to free its node. With fewer than
        // three voters it cannot, and the user must make room.
        "correct spec.pod, or make room for one more pod"
    } else if unschedulable.is_some_and(|pending| pending.kept_apart_from > 0) {
        "add a node, or set spec.pod.antiAffinity to false"
    } else {
        "correct spec.storage or spec.pod, or make room for one more pod"
    };
    let old = desired.cluster.member(old);
    format!("{new} is meant to replace {old} ({why}): {remedy}")
}
