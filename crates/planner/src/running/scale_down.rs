//! Removes members when the spec asks for fewer.

use std::cmp::Reverse;

use crate::members::cluster_view::{ClusterView, is_leaving, is_outdated};
use crate::members::health::MemberHealth;
use crate::running::shutdown::wanted_members;
use crate::values::observed::Member;
use crate::values::plan::Decision;

/// The order in which members are removed, the least useful first. A learner goes before a voter in the same state,
/// because it does not count toward the quorum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RemovalRank {
    DownForGood,
    DownLearner,
    DownVoter,
    /// It still answers, but must be replaced anyway.
    DueForReplacement,
    /// Its pod is shutting down while a `preStop` hook keeps etcd running, or its node is not ready.
    MayLeaveSoon,
    Learner,
    Follower,
}

/// Removes one member while there are too many.
pub(crate) fn next(view: &ClusterView<'_>) -> Decision {
    let why = format!("spec.size is {}", view.desired.size);
    let candidates = candidates(view);
    // A voter can only go if the healthy voters are a quorum both before and after its removal. If that rules out the
    // first candidate, another one may go.
    let mut removable = candidates.iter().filter(|member| view.keeps_quorum_without(member));
    // `remove` only plans a step, which for a leader is to hand over leadership. It returns `None` if that is
    // impossible, or for a voter while the leader is unknown.
    match (removable.find_map(|member| view.remove(member, &why)), candidates.first()) {
        (None, Some(member)) => Err(format!(
            "{} will be removed to reach size {} as soon as the others have a healthy quorum",
            view.name(member),
            view.desired.size
        )),
        (step, _) => Ok(step),
    }
}

/// The members that may be removed, in the order of [`RemovalRank`]. Within a rank, members that a rollout would
/// give a new pod anyway go first, and then the newest member, as in a `StatefulSet`.
fn candidates<'a>(view: &ClusterView<'a>) -> Vec<&'a Member> {
    if !is_too_many(view) {
        return Vec::new();
    }
    let mut ranked: Vec<_> =
        view.managed().filter_map(|member| Some((rank(view, member)?, member))).collect();
    let is_up_to_date =
        |member: &Member| member.number.is_none_or(|number| !is_outdated(view, number));
    ranked.sort_by_key(|(rank, member)| (*rank, is_up_to_date(member), Reverse(member.number)));
    ranked.into_iter().map(|(_, member)| member).collect()
}

/// Whether there are more members than `spec.size`, plus one while a member is being replaced. Members that the
/// operator did not add are not counted.
pub(crate) fn is_too_many(view: &ClusterView<'_>) -> bool {
    view.managed().count() > wanted_members(view)
}

/// Ranks a member for removal. `None` for a healthy leader that is expected to stay, since a follower can go instead.
fn rank(view: &ClusterView<'_>, member: &Member) -> Option<RemovalRank> {
    let is_healthy = view.is_healthy(member);
    match view.health(member) {
        MemberHealth::Lost(_) if !is_healthy => Some(RemovalRank::DownForGood),
        _ if !is_healthy && member.learner => Some(RemovalRank::DownLearner),
        _ if !is_healthy => Some(RemovalRank::DownVoter),
        MemberHealth::Lost(_) => Some(RemovalRank::DueForReplacement),
        _ if is_leaving(view, member) || view.pod(member).is_some_and(|pod| !pod.node.works()) => {
            Some(RemovalRank::MayLeaveSoon)
        }
        _ if member.learner => Some(RemovalRank::Learner),
        _ => (Some(member.id) != view.members.leader).then_some(RemovalRank::Follower),
    }
}
