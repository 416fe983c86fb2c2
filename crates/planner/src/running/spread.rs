//! Moves a member to another node if it shares its node and another one has room.
//!
//! After nodes were drained one after the other, one node often runs most members. If that node fails, the quorum is
//! lost.
//!
//! The operator picks the member when it observes the nodes (`sharing.moves`). A member whose volume can follow it
//! moves by getting a new pod. Any other is replaced by a new member. No step here names a node: the anti-affinity of the
//! new pod steers the scheduler to a node without a member.

use crate::members::cluster_view::{ClusterView, has_volume};
use crate::members::health::MemberHealth;
use crate::members::revisions::has_caught_up;
use crate::values::observed::Member;
use crate::values::plan::{PlannedStep, Step};

/// The moving member, if no volume follows it and Kubernetes accepts new pods. `scale_up` then adds its replacement.
pub(crate) fn being_replaced<'a>(view: &ClusterView<'a>) -> Option<&'a Member> {
    moving(view).filter(|member| !keeps_volume(view, member) && view.observed.pod_refusal.is_none())
}

/// Takes the next step of a move: removes a member whose replacement votes, or deletes the pod of a member with a
/// volume. `is_healthy` says that the cluster has its full size and every member is healthy.
/// A leader hands over its leadership first.
pub(crate) fn step(view: &ClusterView<'_>, is_healthy: bool) -> Option<PlannedStep> {
    let member = moving(view)?;
    let voters = view.voters().count();
    if !keeps_volume(view, member) {
        let has_data = |other: &Member| other.id == member.id || has_caught_up(view, other);
        // An extra voter is the replacement, or remains after `spec.size` was lowered. Either way this member can go.
        let is_replaced = voters > view.desired.size && view.keeps_quorum_without(member);
        if !is_replaced || !view.voters().all(has_data) {
            return None;
        }
        return view.remove(member, "a new member on another node has taken its place");
    }
    // With fewer than three voters, restarting one would cost the quorum.
    if !is_healthy || voters < 3 {
        return None;
    }
    if view.members.leader == Some(member.id) {
        let (successor, number) = view.next_leader(member)?;
        let why = format!(
            "moving leadership to {}: {} is moving",
            view.name(successor),
            view.name(member)
        );
        return Some((Step::MoveLeader { to: successor.id, number }, why));
    }
    let why = format!(
        "moving {} to another node: it shares its node with another member",
        view.name(member)
    );
    // With `image: None`, the member returns with its present image.
    Some((Step::RecreatePod { number: member.number?, image: None }, why))
}

/// The member that moves. It moves only at full size, while all voters are healthy and no rollout is under way.
/// A move is optional and disturbs a member, so it must not add to another disturbance.
fn moving<'a>(view: &ClusterView<'a>) -> Option<&'a Member> {
    let number = view.input.sharing.moves?;
    // An old member of an adopted etcd is `Unmanaged`, never `Healthy`, so nothing moves while one votes.
    let is_healthy = |member: &Member| view.health(member) == MemberHealth::Healthy;
    let is_full_and_healthy =
        view.voters().count() >= view.desired.size && view.voters().all(is_healthy);
    let may_move = view.observed.record.rollout.is_none() && is_full_and_healthy;
    view.voters().find(|member| may_move && member.number == Some(number))
}

/// Whether the member has a volume that follows it to the other node.
fn keeps_volume(view: &ClusterView<'_>, member: &Member) -> bool {
    !view.healing.moves_by_replacement
        && member.number.is_some_and(|number| has_volume(view.observed, number))
}
