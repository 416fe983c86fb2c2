//! Which members may be removed, and which one leads afterwards.

use crate::members::cluster_view::ClusterView;
use crate::members::health::MemberHealth;
use crate::values::observed::{Member, quorum};
use crate::values::plan::{PlannedStep, Step};

impl<'a> ClusterView<'a> {
    /// Whether this member may be removed for what is wrong with it.
    ///
    /// A voter that still answers goes only if the membership is full, every other voter is healthy, and those without
    /// any problem hold the quorum. Otherwise kubelets that stop reporting for one reason, while etcd runs on, would
    /// cost one voter after another.
    pub(crate) fn can_replace(&self, member: &Member) -> bool {
        if member.learner || !self.is_healthy(member) {
            return self.keeps_quorum_without(member);
        }
        let voters = self.voters().count();
        let sound = |voter: &&Member| voter.id != member.id && self.is_sound(voter);
        self.lasting_voters() >= self.desired.size
            && self.healthy_voters() == voters
            && self.voters().filter(sound).count() >= quorum(voters)
    }

    /// Whether the member is healthy and its pod and node have no problem.
    fn is_sound(&self, member: &Member) -> bool {
        let sound = matches!(self.health(member), MemberHealth::Healthy | MemberHealth::Unmanaged);
        sound && self.is_healthy(member)
    }

    /// Removes the member. A leader hands over leadership first, so that no write waits for an election. No voter is
    /// removed while the leader is unknown.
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
        Some((step, format!("moving leadership from {name} to {}: {why}", self.name(next))))
    }

    /// The voter that should lead instead: a managed, healthy one, if possible without any problem.
    pub(crate) fn next_leader(&self, leader: &Member) -> Option<(&'a Member, u32)> {
        let able = self.voters().filter(|voter| voter.id != leader.id && self.is_healthy(voter));
        able.filter_map(|voter| Some((voter, voter.number?)))
            .min_by_key(|(voter, number)| (!self.is_sound(voter), *number))
    }
}
