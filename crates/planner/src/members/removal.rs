//! Decides whether a member may be removed from etcd, and which member leads afterwards.
//!
//! A healthy member may still have a problem, such as a node that is not Ready, or a deleted pod whose `preStop` hook
//! keeps etcd running.

use jiff::SignedDuration;

use crate::members::cluster_view::ClusterView;
use crate::members::health::MemberHealth;
use crate::values::observed::{Member, quorum};
use crate::values::plan::{PlannedStep, Step};

/// After this time without a node for a successor, the old member makes room if it can.
pub(crate) const UNSCHEDULABLE_AFTER: SignedDuration = SignedDuration::from_secs(10);

impl<'a> ClusterView<'a> {
    /// How long a successor has waited that can be scheduled only on a node that a member frees. `None` before
    /// [`UNSCHEDULABLE_AFTER`].
    ///
    /// Anti-affinity must be the only obstacle on as many nodes as there are voters. Otherwise the node that becomes
    /// free may be unfit for another reason.
    pub(crate) fn waited_for_node_of_member(&self) -> Option<SignedDuration> {
        let members = self.numbers();
        let new = self.observed.revisions.iter().filter(|(number, _)| !members.contains(number));
        new.filter_map(|(_, revision)| revision.unschedulable.as_ref())
            .filter(|pending| pending.kept_apart_from >= self.voters().count())
            .map(|pending| self.now.duration_since(pending.since))
            .find(|waited| *waited >= UNSCHEDULABLE_AFTER)
    }

    /// Whether a member that needs replacing may be removed now.
    ///
    /// A learner may always go, and an unhealthy voter if the healthy ones are a quorum of the present membership. A
    /// healthy voter goes only if the cluster has its full size, every voter is healthy, and the others without any
    /// problem are a quorum. Otherwise an outage of the kubelets, during which etcd runs on, would cost one voter after
    /// another.
    pub(crate) fn can_replace(&self, member: &Member) -> bool {
        if member.learner || !self.is_healthy(member) {
            return self.keeps_quorum_without(member);
        }
        let voters = self.voters().count();
        let is_fine = |voter: &&Member| voter.id != member.id && self.has_no_problem(voter);
        // `voters_toward_size` leaves out the old members of an etcd that the operator is taking over. The other counts
        // include them, because they vote.
        self.voters_toward_size() >= self.desired.size
            && self.healthy_voters() == voters
            && self.voters().filter(is_fine).count() >= quorum(voters)
    }

    /// Whether the member is healthy and its pod and node have no problem. An unmanaged member only needs to be
    /// healthy.
    fn has_no_problem(&self, member: &Member) -> bool {
        let is_fine =
            matches!(self.health(member), MemberHealth::Healthy | MemberHealth::Unmanaged);
        is_fine && self.is_healthy(member)
    }

    /// Removes the member. A leader hands over leadership first, so that no write waits for an election. `None` for a
    /// leader if nobody can take over, and for any voter while the leader is unknown, since that voter may lead. Also
    /// `None` for an unmanaged member that does not lead, because `RemoveMember` needs a number.
    pub(crate) fn remove(&self, member: &Member, why: &str) -> Option<PlannedStep> {
        let name = self.name(member);
        let leader = self.members.leader;
        if leader.is_none() && !member.learner {
            return None;
        }
        if leader != Some(member.id) {
            let step = Step::RemoveMember { id: member.id, number: member.number? };
            return Some((step, format!("removing {name}: {why}")));
        }
        let (next, number) = self.next_leader(member)?;
        let step = Step::MoveLeader { to: next.id, number };
        Some((
            step,
            format!("making {} the leader before {name} is removed: {why}", self.name(next)),
        ))
    }

    /// Chooses the next leader, and returns it with its number: a healthy voter that the operator added, if possible
    /// without any problem. The lowest number breaks a tie, so that the choice is repeatable.
    pub(crate) fn next_leader(&self, leader: &Member) -> Option<(&'a Member, u32)> {
        let candidates =
            self.voters().filter(|voter| voter.id != leader.id && self.is_healthy(voter));
        candidates
            .filter_map(|voter| Some((voter, voter.number?)))
            .min_by_key(|(voter, number)| (!self.has_no_problem(voter), *number))
    }
}
