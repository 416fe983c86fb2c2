//! Clusters to plan for. Names and numbers differ from the defaults.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use planner::names::ClusterName;
use planner::{
    AutoCompaction, Desired, Input, Member, MemberPod, Members, Membership, NodeState, Phase, Plan,
    PodRole, PodState, QuorumLossPolicy, Record, RecordedMember, Step,
};

use crate::words::{most_words, own_words};

pub(crate) const REPLACE_AFTER: SignedDuration = SignedDuration::from_mins(7);
/// The etcd cluster ID.
pub(crate) const CLUSTER_ID: u64 = 0xc1a5;
/// The number of the first member.
pub(crate) const FIRST: u32 = 4;

/// The time of the decision.
pub(crate) fn now() -> Timestamp {
    Timestamp::from_second(1_795_000_000).unwrap()
}

/// The time this long before the decision.
pub(crate) fn ago(duration: SignedDuration) -> Timestamp {
    now() - duration
}

/// A little less than the time after which a member is replaced.
pub(crate) fn recently() -> Timestamp {
    ago(REPLACE_AFTER - SignedDuration::from_secs(1))
}

/// Exactly the time after which a member is replaced.
pub(crate) fn long_ago() -> Timestamp {
    ago(REPLACE_AFTER)
}

/// The etcd member ID of the member with this number.
pub(crate) fn id(number: u32) -> u64 {
    0xe000 + u64::from(number)
}

pub(crate) fn running() -> PodState {
    PodState::Running { ready: true, restarts: 0, since: ago(SignedDuration::from_hours(1)) }
}

/// A healthy cluster with members from [`FIRST`] on.
pub(crate) fn cluster(members: u32) -> Cluster {
    let mut cluster = unserved();
    cluster.desired.size = members as usize;
    cluster.observed.membership = Membership::Known(Members {
        cluster_id: CLUSTER_ID,
        leader: Some(id(FIRST)),
        learner_limit: 1,
        members: Vec::new(),
    });
    cluster.observed.record = Record {
        next_number: 0,
        served: true,
        cluster_id: Some(CLUSTER_ID),
        reached_size: members as usize,
        ..Record::default()
    };
    for number in FIRST..FIRST + members {
        cluster = cluster.member(number, false);
    }
    if let Some(pod) = cluster.observed.pods.get_mut(&FIRST) {
        pod.role = PodRole::Seed;
    }
    cluster
}

/// A new cluster for which nothing was done yet.
pub(crate) fn unserved() -> Cluster {
    let name = ClusterName { namespace: "prod".into(), name: "orders".into() };
    Cluster(Box::new(Input {
        desired: Desired {
            cluster: name,
            size: 3,
            paused: false,
            hibernated: false,
            replace_after: REPLACE_AFTER,
            from_backup: false,
            adopts: None,
            quorum_loss: QuorumLossPolicy::Automatic,
            approved: None,
            image: None,
            auto_compaction: AutoCompaction::Off,
            template: String::new(),
            client_secret: None,
        },
        now: now(),
        ..Input::default()
    }))
}

/// The input of a decision.
#[derive(Clone, Debug)]
pub(crate) struct Cluster(pub(crate) Box<Input>);

impl std::ops::Deref for Cluster {
    type Target = planner::Input;

    fn deref(&self) -> &planner::Input {
        &self.0
    }
}

impl std::ops::DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut planner::Input {
        &mut self.0
    }
}

impl Cluster {
    pub(crate) fn plan(&self) -> Plan {
        let plan = planner::plan(self);
        assert!(!plan.message.is_empty());
        assert!(own_words(&plan.message) <= most_words(self, &plan), "too long: {}", plan.message);
        plan
    }

    /// The question that the plan waits on. Its message must name the command that shows it.
    pub(crate) fn question(&self) -> planner::Question {
        let plan = self.plan();
        assert!(plan.message.contains("`kubectl etcd resolve orders -n prod`"), "{}", plan.message);
        plan.question.unwrap()
    }

    pub(crate) fn step(&self) -> Option<Step> {
        self.plan().step
    }

    /// The message of a plan without a step.
    pub(crate) fn waits(&self) -> String {
        let plan = self.plan();
        assert_eq!(plan.step, None, "{}", plan.message);
        plan.message
    }

    pub(crate) fn phase(&self) -> Phase {
        self.plan().phase
    }

    pub(crate) fn size(mut self, size: usize) -> Self {
        self.desired.size = size;
        self
    }

    pub(crate) fn paused(mut self) -> Self {
        self.desired.paused = true;
        self
    }

    pub(crate) fn learner_limit(mut self, limit: usize) -> Self {
        self.members_mut().learner_limit = limit;
        self
    }

    pub(crate) fn leader(mut self, number: u32) -> Self {
        self.members_mut().leader = Some(id(number));
        self
    }

    pub(crate) fn leader_unknown(mut self) -> Self {
        self.members_mut().leader = None;
        self
    }

    /// No member gives a linearizable answer.
    pub(crate) fn no_quorum(mut self) -> Self {
        self.observed.membership = Membership::Unknown;
        self
    }

    /// A started, healthy member with its pod.
    pub(crate) fn member(mut self, number: u32, learner: bool) -> Self {
        let healthy =
            Member { id: id(number), number: Some(number), started: true, learner, healthy: true };
        self.members_mut().members.push(healthy);
        let initial = self.numbers();
        self.observed.pods.insert(number, joiner(initial, running()));
        self.edit_pod(number, |pod| pod.marked = true).add_to_record(number)
    }

    /// A started, healthy learner with its pod.
    pub(crate) fn learner(self, number: u32) -> Self {
        self.member(number, true)
    }

    /// A learner that was just added, with the gated pod that was made for it.
    pub(crate) fn unstarted(mut self, number: u32) -> Self {
        let unstarted = Member {
            id: id(number),
            number: Some(number),
            started: false,
            learner: true,
            healthy: false,
        };
        self.members_mut().members.push(unstarted);
        let initial = self.numbers();
        self.observed.pods.insert(number, joiner(initial, PodState::Gated));
        self.add_to_record(number)
    }

    /// Adds a member that the operator does not manage.
    pub(crate) fn unmanaged(mut self, learner: bool) -> Self {
        let unmanaged = Member { id: 0xf0, number: None, started: true, learner, healthy: true };
        self.members_mut().members.push(unmanaged);
        self
    }

    /// A gated pod whose name is published. Its membership has the members and the pods that wait before it.
    pub(crate) fn waiting(mut self, number: u32) -> Self {
        let mut initial: BTreeSet<u32> = self.observed.pods.keys().copied().collect();
        initial.insert(number);
        self.observed.pods.insert(number, joiner(initial, PodState::Gated));
        self.observed.record.next_number = self.observed.record.next_number.max(number + 1);
        self
    }

    /// The pod of a first member.
    pub(crate) fn seed(mut self, number: u32, state: PodState) -> Self {
        let pod =
            MemberPod { role: PodRole::Seed, published: true, ..joiner(BTreeSet::new(), state) };
        self.observed.pods.insert(number, pod);
        self
    }

    /// The pod of a first member that is restored from this backup.
    pub(crate) fn restored(self, number: u32, backup: &str, state: PodState) -> Self {
        let role = PodRole::Restored(backup.to_owned());
        self.seed(number, state).edit_pod(number, |pod| pod.role = role)
    }

    pub(crate) fn edit_pod(mut self, number: u32, edit: impl FnOnce(&mut MemberPod)) -> Self {
        edit(self.observed.pods.get_mut(&number).expect("a pod of this number"));
        self
    }

    pub(crate) fn edit_member(mut self, number: u32, edit: impl FnOnce(&mut Member)) -> Self {
        let mut members = self.members_mut().members.iter_mut();
        edit(
            members.find(|member| member.number == Some(number)).expect("a member of this number"),
        );
        self
    }

    pub(crate) fn edit_record(mut self, edit: impl FnOnce(&mut Record)) -> Self {
        edit(&mut self.observed.record);
        self
    }

    /// The pod runs, but its member does not answer.
    pub(crate) fn down(self, number: u32) -> Self {
        self.edit_member(number, |member| member.healthy = false)
    }

    /// The member is down and its pod is in this state.
    pub(crate) fn pod_is(self, number: u32, state: PodState) -> Self {
        self.down(number).edit_pod(number, |pod| pod.state = state)
    }

    /// Sets the state of the pod and leaves the membership as it is.
    pub(crate) fn pod_state(self, number: u32, state: PodState) -> Self {
        self.edit_pod(number, |pod| pod.state = state)
    }

    /// The member and its node are down.
    pub(crate) fn node_is(self, number: u32, node: NodeState) -> Self {
        self.down(number).answering_on(number, node)
    }

    /// The node is in this state, but the member answers.
    pub(crate) fn answering_on(self, number: u32, node: NodeState) -> Self {
        let there = node.clone();
        self.edit_pod(number, |pod| pod.node = node).edit_record(|record| {
            record.members.get_mut(&number).expect("a recorded member").node = there;
        })
    }

    pub(crate) fn terminating(self, number: u32) -> Self {
        self.edit_pod(number, |pod| pod.terminating = true)
    }

    /// The pod is being deleted, and its etcd runs until the operator lets it end.
    pub(crate) fn shutting_down(self, number: u32) -> Self {
        self.edit_pod(number, |pod| pod.shutting_down = true)
    }

    pub(crate) fn without_pod(mut self, number: u32) -> Self {
        self.observed.pods.remove(&number);
        if let Membership::Known(members) = &mut self.observed.membership {
            let of_number = members.members.iter_mut().find(|m| m.number == Some(number));
            if let Some(member) = of_number {
                member.healthy = false;
            }
        }
        self
    }

    fn add_to_record(mut self, number: u32) -> Self {
        let record = &mut self.observed.record;
        record.members.insert(number, RecordedMember { voter: true, node: NodeState::Ready });
        record.next_number = record.next_number.max(number + 1);
        self
    }

    fn numbers(&mut self) -> BTreeSet<u32> {
        self.members_mut().numbers()
    }

    fn members_mut(&mut self) -> &mut Members {
        match &mut self.observed.membership {
            Membership::Known(members) => members,
            Membership::Unknown => panic!("this cluster has no membership to change"),
        }
    }
}

fn joiner(initial: BTreeSet<u32>, state: PodState) -> MemberPod {
    MemberPod {
        role: PodRole::Joiner(initial),
        terminating: false,
        shutting_down: false,
        marked: false,
        published: true,
        node: NodeState::Ready,
        state,
    }
}
