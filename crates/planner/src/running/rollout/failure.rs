//! What fails when a member does not start with its new revision, and after which time.
//!
//! | seen | after | what has failed |
//! |---|---|---|
//! | the image cannot be pulled, or etcd ends with a new image | at once | the image |
//! | etcd reports another version than the new image should have | at once | the image |
//! | the member does not answer with a new image | `replaceAfter` | the image |
//! | the same, and the spec no longer asks for this image | 15 seconds | the image |
//! | etcd ends with an image that has run before | at once | the template |
//! | the container cannot be created | 1 minute | the template |
//! | no node takes the pod | `replaceAfter` | the template |
//! | the API server refuses the pod of a missing member | at once | the template |
//!
//! `replaceAfter` is [`Desired::replace_after`]. If both are new, the image is blamed first and rolled back in the same
//! pod. If the pod still fails, the template is blamed.

use jiff::{SignedDuration, Timestamp};

use crate::members::authentication;
use crate::members::cluster_view::{ClusterView, template_for_new_pods};
use crate::members::revisions::is_interrupted;
use crate::running::rollout::target;
use crate::values::desired::Desired;
use crate::values::observed::{MemberPod, MemberVolume, Observed, PodState};
use crate::values::revision::{ImageChange, ImageFailure, MemberRevision, Rollout, Unschedulable};
use crate::values::version::Version;

/// Time for a member to start with an image that the spec no longer asks for. etcd takes a few seconds.
const UNWANTED_AFTER: SignedDuration = SignedDuration::from_secs(15);
/// Time for a container to be created: a Secret may be created a moment later, or a registry may be down.
const NOT_CREATED_AFTER: SignedDuration = SignedDuration::from_mins(1);
/// After this time without a node for a new pod, the status says so.
const UNSCHEDULABLE_AFTER: SignedDuration = SignedDuration::from_secs(10);
/// Replaces [`UNSCHEDULABLE_AFTER`] if anti-affinity keeps the pod off a node, because another member's pod may soon
/// make room.
const ANTI_AFFINITY_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// Since when a new member has waited for the old pods' room. `None` once a member has left to make room: if that was
/// in vain, the template has failed, and no other member follows.
pub(super) fn kept_out_since(view: &ClusterView<'_>) -> Option<Timestamp> {
    let recreating = view.observed.record.rollout.as_ref().and_then(|rollout| rollout.recreating);
    view.input.kept_out_since.filter(|_| recreating.is_none_or(|it| view.numbers().contains(&it)))
}

/// Whether it has waited for longer than a deleted pod needs to free its room.
pub(super) fn is_kept_out(view: &ClusterView<'_>) -> bool {
    kept_out_since(view).is_some_and(|it| view.now.duration_since(it) >= UNSCHEDULABLE_AFTER * 2)
}

/// A member whose image was changed and which has not come back.
pub(super) struct ChangedMember<'a> {
    pub(super) rollout: &'a Rollout,
    pub(super) number: u32,
    pub(super) change: &'a ImageChange,
    /// When the member could have come back: after the change, and after its container last started.
    since: Timestamp,
    /// The member reports the version of its new image.
    pub(super) answers: bool,
    /// The member reports another version, with its new image.
    other_version: Option<&'a Version>,
    /// The spec no longer asks for this image.
    pub(super) is_unwanted: bool,
}

impl<'a> ChangedMember<'a> {
    /// Returns the member if it has yet to show that its new image works.
    ///
    /// `None` if the image was not changed, or was rolled back to one that can still run. Also `None` if the member's
    /// silence has another cause: its pod is missing, interrupted or unschedulable, or etcd refuses the operator's
    /// login.
    pub(super) fn of(
        desired: &Desired,
        observed: &'a Observed,
        number: u32,
        revision: &'a MemberRevision,
    ) -> Option<Self> {
        let rollout = observed.record.rollout.as_ref()?;
        let pod = observed.pods.get(&number)?;
        if authentication::is_required(observed, number)
            || is_interrupted(pod)
            || revision.unschedulable.is_some()
        {
            return None;
        }
        let change = revision.change.as_ref().filter(|change| {
            change.from != revision.image
                && (!change.back || is_invalid_downgrade(change, revision))
        })?;
        let since = match pod.state {
            PodState::Running { since, .. } => change.since.max(since),
            _ => change.since,
        };
        let reports = revision.reports.as_ref();
        // An answer before the restart, or with the old version, may come from the previous container.
        let is_other = |version: &&Version| {
            change.started
                && !version.is_of(&revision.image.version)
                && !version.is_of(&change.from.version)
        };
        Some(Self {
            rollout,
            number,
            change,
            since,
            answers: reports.is_some_and(|version| version.is_of(&revision.image.version)),
            other_version: reports.filter(is_other),
            // Either the spec has moved on from the rollout's new image, `to`, or the member has another image than
            // that.
            is_unwanted: target::spec_wants_other_image(desired, rollout)
                || revision.image != rollout.to,
        })
    }

    /// Returns why the image has failed, or `None` while the member still has time to start. The timeout applies even
    /// if the member `answers`, because it may never become healthy. So the caller must leave out a member that serves
    /// with the image, or that may only be waiting for a quorum.
    pub(super) fn failure(&self, desired: &Desired, now: Timestamp) -> Option<ImageFailure> {
        let longest = desired.replace_after;
        let limit = if self.is_unwanted { longest.min(UNWANTED_AFTER) } else { longest };
        let has_timed_out = now.duration_since(self.since) >= limit;
        let late = || ImageFailure { why: format!("not ready after {limit:#}"), ended: false };
        let other = |version: &Version| ImageFailure {
            why: format!("its etcd reports version {version}"),
            ended: false,
        };
        let failure = self.change.failure.clone().or_else(|| self.other_version.map(other));
        failure.or_else(|| has_timed_out.then(late))
    }
}

/// Whether etcd has exited after a rollback to a lower minor version. Any such exit counts as an `invalid downgrade`,
/// so the rollback itself must be undone. That happens in a cluster of one, whose cluster version rises as soon as the
/// member leads with the new image.
fn is_invalid_downgrade(change: &ImageChange, revision: &MemberRevision) -> bool {
    let has_ended = change.failure.as_ref().is_some_and(|failure| failure.ended);
    has_ended && change.from.version.minor > revision.image.version.minor
}

/// Why the template of this member's pod has failed. `None` if nothing has failed yet, or if the cause may lie
/// elsewhere.
pub(super) fn template_failure(
    desired: &Desired,
    observed: &Observed,
    number: u32,
    revision: &MemberRevision,
    now: Timestamp,
) -> Option<String> {
    let pod = observed.pods.get(&number).filter(|pod| !is_interrupted(pod))?;
    if may_be_image_failure(revision, pod) {
        return None;
    }
    let is_over = |since: Timestamp, limit| now.duration_since(since) >= limit;
    // The template is not to blame for an unschedulable pod if the volume's node is down or accepts no pods.
    let is_unavailable = |volume: &MemberVolume| volume.node_away.is_some() || volume.is_closed;
    let is_kept_out = observed.volumes.get(&number).is_some_and(is_unavailable);
    // Let an unschedulable pod wait for a while, because an autoscaler adds a node only for a pending pod.
    let unschedulable = revision.unschedulable.as_ref().filter(|_| !is_kept_out);
    if let Some(pending) =
        unschedulable.filter(|pending| is_over(pending.since, desired.replace_after))
    {
        return Some(format!("it cannot be scheduled: {}", pending.why));
    }
    let failure = revision.failure.as_ref()?;
    (failure.ended || is_over(failure.since, NOT_CREATED_AFTER)).then(|| failure.why.clone())
}

/// Whether a failure may be due to a new image, and so says nothing about the template. The image stays suspect until
/// the container has restarted after a rollback. It is not suspect if the pod is unschedulable or has failed as a
/// whole, because a bad image only makes the container fail.
fn may_be_image_failure(revision: &MemberRevision, pod: &MemberPod) -> bool {
    if revision.unschedulable.is_some() || matches!(pod.state, PodState::Failed(_)) {
        return false;
    }
    let change = revision.change.as_ref().filter(|change| change.from != revision.image);
    change.is_some_and(|change| !change.back || !change.started)
}

/// The numbers and revisions of the pods that have the spec's template. A pod with outdated flags or CAs
/// (`must_recreate`) is left out, because it is one of the old pods that the rollout has yet to replace. So is the pod of
/// a removed member, whose etcd exits whatever its template, and which may never finish terminating.
pub(super) fn with_desired_template<'a>(
    desired: &'a Desired,
    observed: &'a Observed,
) -> impl Iterator<Item = (u32, &'a MemberRevision)> {
    let all = observed.revisions.iter().map(|(&number, revision)| (number, revision));
    all.filter(|(number, revision)| {
        revision.template.as_ref() == Some(&desired.template)
            && !revision.must_recreate
            && !observed.is_leftover(*number)
    })
}

/// Returns the number of the member whose new pod holds up the rollout, and the reason. `None` once the template is
/// recorded as failed, because new pods then get the last good one.
///
/// Unlike `template_failure`, this only pauses the rollout and reports why, so it waits less long or not at all.
pub(super) fn blocked_by(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<(u32, String)> {
    let rollout = observed.record.rollout.as_ref();
    let recreating =
        rollout.filter(|rollout| rollout.rolling && rollout.stopped.is_none())?.recreating?;
    if template_for_new_pods(desired, observed) != desired.template {
        return None;
    }
    if let Some(refusal) = &observed.pod_refusal {
        return Some((recreating, refusal.describe()));
    }
    let why = |number, revision: &MemberRevision| {
        let unschedulable = revision.unschedulable.as_ref().filter(|pending| is_late(pending, now));
        let unschedulable =
            unschedulable.map(|pending| format!("it cannot be scheduled: {}", pending.why));
        let failure = || revision.failure.as_ref().map(|failure| failure.why.clone());
        let state = &observed.pods.get(&number)?.state;
        let crashes =
            || matches!(state, PodState::CrashLooping(_)).then(|| "it is crash-looping".into());
        unschedulable.or_else(failure).or_else(crashes)
    };
    // The new pod may belong to a replacement with another number than `recreating`, so all new pods are checked.
    with_desired_template(desired, observed)
        .find_map(|(number, revision)| Some((number, why(number, revision)?)))
}

/// Whether the pod has been unschedulable for long enough to report it.
fn is_late(unschedulable: &Unschedulable, now: Timestamp) -> bool {
    let is_kept_apart = unschedulable.kept_apart_from > 0;
    let limit = if is_kept_apart { ANTI_AFFINITY_AFTER } else { UNSCHEDULABLE_AFTER };
    now.duration_since(unschedulable.since) >= limit
}
