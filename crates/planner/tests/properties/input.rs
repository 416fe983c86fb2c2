//! The input of a decision, and what follows from it without the planner's functions.

use std::collections::BTreeSet;

use jiff::Timestamp;
use planner::{
    Archive, Desired, Member, MemberPod, Members, Membership, NodeState, Observed, Plan, PodState,
    Step,
};

#[derive(Clone, Debug)]
pub(crate) struct Input(pub(crate) planner::Input);

impl std::ops::Deref for Input {
    type Target = planner::Input;

    fn deref(&self) -> &planner::Input {
        &self.0
    }
}

impl std::ops::DerefMut for Input {
    fn deref_mut(&mut self) -> &mut planner::Input {
        &mut self.0
    }
}

impl Input {
    pub(crate) fn new(desired: Desired, observed: Observed, now: Timestamp) -> Self {
        Self(planner::Input { desired, observed, now, ..planner::Input::default() })
    }

    pub(crate) fn plan(&self) -> Plan {
        planner::plan(self)
    }

    pub(crate) fn step(&self) -> Option<Step> {
        self.plan().step
    }

    pub(crate) fn members(&self) -> Option<&Members> {
        match &self.observed.membership {
            Membership::Known(members) => Some(members),
            Membership::Unknown => None,
        }
    }

    pub(crate) fn numbers(&self) -> BTreeSet<u32> {
        self.members().map_or_default(Members::numbers)
    }

    pub(crate) fn member(&self, id: u64) -> Option<&Member> {
        self.members()?.members.iter().find(|member| member.id == id)
    }

    pub(crate) fn pod_of(&self, member: &Member) -> Option<&MemberPod> {
        self.observed.pods.get(&member.number?)
    }

    /// The member answers, and its pod is not being deleted.
    pub(crate) fn is_healthy(&self, member: &Member) -> bool {
        member.healthy && !self.pod_of(member).is_some_and(|pod| pod.terminating)
    }

    pub(crate) fn voters(&self) -> Vec<&Member> {
        let all = self.members().into_iter().flat_map(|members| &members.members);
        all.filter(|member| !member.learner).collect()
    }

    /// The number of voters without the old ones of an adopted etcd cluster.
    pub(crate) fn lasting_voters(&self) -> usize {
        self.voters().into_iter().filter(|voter| !self.is_old(voter)).count()
    }

    /// The spec adopts the etcd cluster that this member belongs to.
    pub(crate) fn is_old(&self, member: &Member) -> bool {
        let is_adopting = !self.observed.record.old_members.is_empty();
        self.desired.adopts.is_some() && member.number.is_none() && is_adopting
    }

    pub(crate) fn healthy_voters(&self) -> usize {
        self.voters().into_iter().filter(|voter| self.is_healthy(voter)).count()
    }

    /// The member answers, and its pod shuts down.
    pub(crate) fn is_leaving(&self, member: &Member) -> bool {
        self.is_healthy(member) && self.pod_of(member).is_some_and(|pod| pod.shutting_down)
    }

    /// The other voters are all healthy, or hold a healthy quorum of the current membership.
    pub(crate) fn keeps_quorum_without(&self, member: &Member) -> bool {
        let others = self.voters().len() - 1;
        let healthy = self.healthy_voters() - usize::from(self.is_healthy(member));
        healthy == others || healthy >= majority(others + 1)
    }

    /// How many members there may be: one more than desired while a member that keeps no volume waits for its successor.
    pub(crate) fn max_members(&self) -> usize {
        let volumes = &self.observed.volumes;
        let has_no_volume =
            |number: &u32| volumes.get(number).is_none_or(|volume| volume.terminating);
        let is_voter = |number: &u32| self.voters().iter().any(|it| it.number == Some(*number));
        let rollout = self.observed.record.rollout.as_ref().filter(|it| it.rolling);
        let leaving = self.voters().into_iter().filter(|voter| self.is_leaving(voter));
        let leaving = leaving.filter_map(|voter| voter.number);
        let others = [rollout.and_then(|it| it.recreating), self.sharing.moves];
        let mut replaced = leaving.chain(others.into_iter().flatten());
        let is_replaced = replaced.any(|number| has_no_volume(&number) && is_voter(&number));
        let moving = self.sharing.moves.filter(|_| self.healing.moves_by_replacement);
        let is_replaced = is_replaced || moving.is_some_and(|number| is_voter(&number));
        let is_whole = self.lasting_voters() >= self.desired.size;
        self.desired.size + usize::from(is_replaced && is_whole)
    }

    /// Whether there is a sign that the cluster may hold data.
    pub(crate) fn may_hold_data(&self) -> bool {
        let record = &self.observed.record;
        let marked = self.observed.pods.values().any(|pod| pod.marked)
            || self.observed.volumes.values().any(|volume| volume.holds.is_some());
        let is_stored =
            matches!(&self.observed.archive, Archive::Known { backups, .. } if !backups.is_empty());
        let is_stored = is_stored || self.observed.has_traces;
        record.served || record.cluster_id.is_some() || marked || is_stored
    }

    /// The lowest number of a first member of the restore that is under way.
    pub(crate) fn first(&self) -> u32 {
        self.observed.record.restore.as_ref().map_or(u32::MAX, |restore| restore.first)
    }

    /// Whether this pod may hold the last copy of data: etcd ran in it, and there is no evidence that its data is gone.
    pub(crate) fn holds_data(&self, number: u32) -> bool {
        let Some(pod) = self.observed.pods.get(&number) else { return false };
        let has_volume = self.observed.volumes.contains_key(&number);
        let is_lost = pod.node == NodeState::Gone || pod.state == PodState::DataLost;
        let is_gone = is_lost && !has_volume || matches!(pod.state, PodState::RestoreRefused(_));
        let ran = pod.marked
            || !matches!(pod.state, PodState::Pending(_) | PodState::Outdated | PodState::Gated);
        ran && !is_gone
    }

    /// Every number that is in use or was recorded.
    pub(crate) fn used(&self) -> BTreeSet<u32> {
        let mut used = self.numbers();
        used.extend(self.observed.pods.keys());
        used.extend(self.observed.record.members.keys());
        used.extend(self.observed.volumes.keys());
        used
    }
}

pub(crate) fn majority(voters: usize) -> usize {
    (0..=voters + 1).find(|agree| agree * 2 > voters).unwrap_or_default()
}
