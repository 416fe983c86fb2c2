//! Removes members when the spec asks for fewer.

use std::cmp::Reverse;

use crate::members::cluster_view::{ClusterView, is_leaving, is_outdated};
use crate::members::health::MemberHealth;
use crate::running::shutdown::wanted_members;
use crate::values::observed::Member;
use crate::values::plan::Decision;

/// Removes one member while there are too many.
pub(crate) fn next(view: &ClusterView<'_>) -> Decision {
    let why = match view.desired.size {
        1 => "spec.size is 1".to_owned(),
        size => format!("spec.size is {size}"),
    };
    let candidates = candidates(view);
    // If the quorum needs the first candidate, another one may go.
    let mut removable = candidates.iter().filter(|member| view.keeps_quorum_without(member));
    match (removable.find_map(|member| view.remove(member, &why)), candidates.first()) {
        (None, Some(member)) => Err(format!(
            "{} will be removed to reach {} members as soon as the others have a healthy quorum",
            view.name(member),
            view.desired.size
        )),
        (step, _) => Ok(step),
    }
}

/// The members that may go, the least useful first. Of several equal ones, those with an outdated template go first.
fn candidates<'a>(view: &ClusterView<'a>) -> Vec<&'a Member> {
    if !is_too_many(view) {
        return Vec::new();
    }
    let mut ranked: Vec<_> =
        view.managed().filter_map(|member| Some((rank(view, member)?, member))).collect();
    let is_new = |member: &Member| member.number.is_none_or(|it| !is_outdated(view, it));
    ranked.sort_by_key(|(rank, member)| (*rank, is_new(member), Reverse(member.number)));
    ranked.into_iter().map(|(_, member)| member).collect()
}

/// Whether there are too many members. An unmanaged member is no reason to remove a managed one, so it does not count.
pub(crate) fn is_too_many(view: &ClusterView<'_>) -> bool {
    view.managed().count() > wanted_members(view)
}

/// How useful a member is; none for a healthy leader, since a follower can always go instead.
fn rank(view: &ClusterView<'_>, member: &Member) -> Option<u8> {
    let is_healthy = view.is_healthy(member);
    match view.health(member) {
        MemberHealth::Replace(_) if !is_healthy => Some(0),
        _ if !is_healthy && member.learner => Some(1),
        _ if !is_healthy => Some(2),
        MemberHealth::Replace(_) => Some(3),
        MemberHealth::ReplaceAt { .. } => Some(4),
        _ if is_leaving(view, member) => Some(4),
        _ if member.learner => Some(5),
        _ => (Some(member.id) != view.members.leader).then_some(6),
    }
}
