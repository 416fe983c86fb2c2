//! What a member runs, compared with what it should run.

use crate::members::cluster_view::{ClusterView, is_outdated};
use crate::members::health::MemberHealth;
use crate::values::node::NodeState;
use crate::values::observed::{Member, MemberPod, PodState};
use crate::values::revision::{Image, MemberRevision};
use crate::values::version::Version;

/// A member has caught up if it lacks at most this many log entries. Some arrive while the members are asked one after
/// the other.
pub(crate) const MAX_LAG: u64 = 500;

pub(crate) fn revision<'a>(view: &ClusterView<'a>, member: &Member) -> Option<&'a MemberRevision> {
    view.observed.revisions.get(&member.number?)
}

/// Whether the image of a member is being changed. The pod of a removed member can say so for as long as its node is
/// away, and does not count.
pub(crate) fn is_changing(view: &ClusterView<'_>) -> bool {
    view.managed().any(|member| revision(view, member).is_some_and(|it| it.change.is_some()))
}

/// Whether the member has another image than this one, if one is given, or an outdated pod template.
pub(crate) fn needs_change(view: &ClusterView<'_>, member: &Member, image: Option<&Image>) -> bool {
    image.is_some_and(|image| has_other_image(view, member, image))
        || member.number.is_some_and(|number| is_outdated(view, number))
}

pub(crate) fn has_other_image(view: &ClusterView<'_>, member: &Member, image: &Image) -> bool {
    revision(view, member).is_some_and(|it| it.image.reference != image.reference)
}

/// Whether the member is ready, runs its image and has caught up with the leader.
pub(crate) fn has_caught_up(view: &ClusterView<'_>, member: &Member) -> bool {
    let is_ready = |pod: &MemberPod| matches!(pod.state, PodState::Running { ready: true, .. });
    serves_with_image(view, member)
        && view.health(member) == MemberHealth::Healthy
        && view.pod(member).is_some_and(is_ready)
        && revision(view, member).and_then(|it| it.lag).is_some_and(|lag| lag <= MAX_LAG)
}

/// Whether the member answers and runs its image. The version alone does not say so: the image before may have the same
/// one.
pub(crate) fn serves_with_image(view: &ClusterView<'_>, member: &Member) -> bool {
    revision(view, member).is_some_and(|it| {
        it.change.as_ref().is_none_or(|change| change.started)
            && view.is_healthy(member)
            && it.reports.as_ref().is_some_and(|version| version.is_of(&it.image.version))
    })
}

/// Whether the pod is deleted or its node is not ready. Then its etcd may end for that reason.
pub(crate) fn is_interrupted(pod: &MemberPod) -> bool {
    pod.terminating || !matches!(pod.node, NodeState::Ready | NodeState::Unknown)
}

/// Whether the member reports the version of its image. For a member at rest the minor version is enough: an image may
/// hold another patch version than its tag says, and must be replaced all the same.
pub(crate) fn runs_its_image(view: &ClusterView<'_>, member: &Member) -> bool {
    let reports = |revision: &MemberRevision| {
        let (expected, minor) = (&revision.image.version, |it: &Version| (it.major, it.minor));
        let is_expected = |version: &Version| {
            version.is_of(expected)
                || revision.change.is_none() && minor(version) == minor(expected)
        };
        revision.reports.as_ref().is_some_and(is_expected)
    };
    revision(view, member).is_some_and(reports)
}
