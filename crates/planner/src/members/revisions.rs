//! Compares what a member runs with what it should run.

use crate::members::cluster_view::{ClusterView, is_outdated};
use crate::members::health::MemberHealth;
use crate::values::node::NodeState;
use crate::values::observed::{Member, MemberPod, PodState};
use crate::values::revision::{Image, MemberRevision};
use crate::values::version::Version;

/// A member has caught up if it is at most this many Raft entries behind the leader. It is not zero, because writes
/// arrive between the members' answers.
pub const MAX_LAG: u64 = 500;

/// The member's observed revision, if any. A member that the operator did not add has no number, and so no revision.
pub(crate) fn revision<'a>(view: &ClusterView<'a>, member: &Member) -> Option<&'a MemberRevision> {
    view.observed.revisions.get(&member.number?)
}

/// Whether the image of any member is being changed. Pods of removed members do not count: on a node that is down, they
/// can show a change indefinitely.
pub(crate) fn is_changing(view: &ClusterView<'_>) -> bool {
    view.managed()
        .any(|member| revision(view, member).is_some_and(|revision| revision.change.is_some()))
}

/// Whether the member has another image than `image`, or is outdated: a rollout must give it a new pod or replace it,
/// as for a new template. With `None`, images are not compared.
pub(crate) fn needs_change(view: &ClusterView<'_>, member: &Member, image: Option<&Image>) -> bool {
    image.is_some_and(|image| has_other_image(view, member, image))
        || member.number.is_some_and(|number| is_outdated(view, number))
}

pub(crate) fn has_other_image(view: &ClusterView<'_>, member: &Member, image: &Image) -> bool {
    revision(view, member).is_some_and(|revision| revision.image.reference != image.reference)
}

/// Whether the member is ready and has caught up with the leader, and `health` finds no problem with its data, volume,
/// node or pod. It must also report the patch version of its image's tag, which is stricter than `runs_its_image`.
pub(crate) fn has_caught_up(view: &ClusterView<'_>, member: &Member) -> bool {
    let is_ready = |pod: &MemberPod| matches!(pod.state, PodState::Running { ready: true, .. });
    serves_with_image(view, member)
        && view.health(member) == MemberHealth::Healthy
        && view.pod(member).is_some_and(is_ready)
        && revision(view, member)
            .and_then(|revision| revision.lag)
            .is_some_and(|lag| lag <= MAX_LAG)
}

/// Whether the member answers from the image that its pod names. After a change, the container must have restarted,
/// because the previous image may report the same version.
/// `is_of` compares two versions, but accepts a suffix that only the image's tag has, as in `3.6.16-r1`.
pub(crate) fn serves_with_image(view: &ClusterView<'_>, member: &Member) -> bool {
    revision(view, member).is_some_and(|revision| {
        // Unlike `health`, `is_healthy` says only that etcd answers and that its pod is not about to end.
        revision.change.as_ref().is_none_or(|change| change.started)
            && view.is_healthy(member)
            && revision
                .reports
                .as_ref()
                .is_some_and(|version| version.is_of(&revision.image.version))
    })
}

/// Whether the pod is about to end or its node is not ready. If its etcd then stops answering, a new image or template
/// is not to blame. An `Unknown` node does not count, because it only means that the operator may not read nodes.
pub(crate) fn is_interrupted(pod: &MemberPod) -> bool {
    pod.is_about_to_end() || !matches!(pod.node, NodeState::Ready | NodeState::Unknown)
}

/// Whether the member reports the version of its image's tag, which a rollout requires before it changes the member.
/// Unlike `serves_with_image`, this checks only the version. Unless the image is being changed, the minor version is
/// enough: an image may hold another patch version than its tag says, and that must not block an upgrade.
pub(crate) fn runs_its_image(view: &ClusterView<'_>, member: &Member) -> bool {
    let reports = |revision: &MemberRevision| {
        let expected = &revision.image.version;
        let minor = |version: &Version| (version.major, version.minor);
        // During a change the patch version matters, because the previous image may have the same minor version.
        let is_expected = |version: &Version| {
            version.is_of(expected)
                || revision.change.is_none() && minor(version) == minor(expected)
        };
        revision.reports.as_ref().is_some_and(is_expected)
    };
    revision(view, member).is_some_and(reports)
}
