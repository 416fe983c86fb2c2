//! An etcd cluster: its membership, the requests that it refuses, and the revision of each member.
//!
//! Sources are named as file and function of etcd 3.6.16, `server/etcdserver/`.

use std::collections::{BTreeMap, BTreeSet};

use planner::{TlsMode, quorum};

use crate::world::{Node, Pod, Stage};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Etcd {
    pub(crate) leader: Option<u32>,
    pub(crate) members: Vec<Member>,
    /// The next member ID. etcd makes it from the peer URL and the time, so a peer URL that is added again is another
    /// member (`api/membership/member.go`, `computeMemberID`).
    next_id: u64,
    /// The last revision that was acknowledged to a client.
    pub(crate) committed: u8,
    /// It refuses writes.
    pub(crate) is_frozen: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) number: u32,
    pub(crate) started: bool,
    pub(crate) learner: bool,
    /// The revision of its data.
    pub(crate) revision: u8,
    /// The mode of its last pod.
    pub(crate) tls: Option<TlsMode>,
}

/// The flags of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Rules {
    /// `--max-learners`.
    pub(crate) learner_limit: usize,
    /// `--strict-reconfig-check`. It is on by default; without it the operator alone keeps the quorum.
    pub(crate) strict: bool,
}

/// etcd refuses the request.
#[derive(Debug)]
pub(crate) struct Refused;

pub(crate) type Pods = BTreeMap<u32, Pod>;

/// Whether etcd runs in this pod and can be reached.
pub(crate) fn is_alive(pods: &Pods, number: u32) -> bool {
    pods.get(&number).is_some_and(|pod| pod.stage == Stage::Running && pod.node == Node::Ready)
}

impl Etcd {
    /// A cluster of one member that started with data up to this revision.
    pub(crate) fn seeded(number: u32, revision: u8) -> Self {
        let first = Member { id: 0, number, started: true, learner: false, revision, tls: None };
        Self {
            leader: Some(number),
            members: vec![first],
            next_id: 1,
            committed: revision,
            is_frozen: false,
        }
    }

    /// A person adds a member by hand. It has all data.
    pub(crate) fn add_unmanaged(&mut self, number: u32) {
        let (id, revision) = (self.next_id, self.committed);
        self.members.push(Member {
            id,
            number,
            started: true,
            learner: false,
            revision,
            tls: None,
        });
        self.next_id += 1;
    }

    pub(crate) fn numbers(&self) -> BTreeSet<u32> {
        self.members.iter().map(|member| member.number).collect()
    }

    pub(crate) fn member(&self, number: u32) -> Option<&Member> {
        self.members.iter().find(|member| member.number == number)
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !member.learner)
    }

    pub(crate) fn learners(&self) -> usize {
        self.members.iter().filter(|member| member.learner).count()
    }

    fn active(&self, pods: &Pods) -> usize {
        self.voters().filter(|voter| is_alive(pods, voter.number)).count()
    }

    pub(crate) fn has_quorum(&self, pods: &Pods) -> bool {
        self.active(pods) >= quorum(self.voters().count())
    }

    /// Whether a pod still holds data of this cluster.
    pub(crate) fn is_anywhere(&self, pods: &Pods) -> bool {
        let holds = |pod: &Pod| matches!(pod.stage, Stage::Running | Stage::Crashing);
        self.members.iter().any(|member| pods.get(&member.number).is_some_and(holds))
    }

    /// The leader stays while it is alive and has a quorum.
    pub(crate) fn elect(&mut self, pods: &Pods) {
        let mut alive: Vec<u32> = self.voters().map(|voter| voter.number).collect();
        alive.retain(|&number| is_alive(pods, number));
        let stays = self.leader.filter(|leader| alive.contains(leader));
        let elected = stays.or_else(|| alive.first().copied());
        self.leader = elected.filter(|_| self.has_quorum(pods));
    }

    /// Without a quorum the call hangs until it times out.
    fn answers(&self, pods: &Pods) -> Result<(), Refused> {
        self.has_quorum(pods).then_some(()).ok_or(Refused)
    }

    /// Adds a learner.
    ///
    /// etcd refuses it while any voter is not connected (`unhealthy cluster`: server.go `mayAddMember`; all voters up
    /// to 3.6.8 and before 3.5.35, a quorum since), when the peer URL exists (`Peer URLs already exists`), and at the
    /// limit of learners (`too many learner members in cluster`; both: api/membership/cluster.go
    /// `ValidateConfigurationChange`).
    pub(crate) fn add_learner(
        &mut self,
        number: u32,
        rules: Rules,
        pods: &Pods,
    ) -> Result<(), Refused> {
        self.answers(pods)?;
        let all_connected = self.active(pods) == self.voters().count();
        let is_there = self.member(number).is_some();
        if rules.strict && !all_connected || is_there || self.learners() >= rules.learner_limit {
            return Err(Refused);
        }
        let id = self.next_id;
        self.members.push(Member {
            id,
            number,
            started: false,
            learner: true,
            revision: 0,
            tls: None,
        });
        self.next_id += 1;
        Ok(())
    }

    /// Promotes a learner.
    ///
    /// etcd refuses it for a member that does not exist or is no learner (`ValidateConfigurationChange`), for one that
    /// is not in sync (server.go `isLearnerReady`), and while too few voters have started (`IsReadyToPromoteMember`).
    /// It does not check that the learner is alive: one that was in sync when it died is promoted.
    pub(crate) fn promote(&mut self, id: u64, rules: Rules, pods: &Pods) -> Result<(), Refused> {
        self.answers(pods)?;
        let started = self.voters().filter(|voter| voter.started).count() + 1;
        let voters = self.voters().count() + 1;
        let learner = self.members.iter_mut().find(|member| member.id == id && member.learner);
        let learner = learner.filter(|learner| learner.started).ok_or(Refused)?;
        if rules.strict && started < quorum(voters) {
            return Err(Refused);
        }
        learner.learner = false;
        Ok(())
    }

    /// Removes a member.
    ///
    /// A learner can always be removed. A voter cannot while too few of the others have started
    /// (`IsReadyToRemoveVotingMember`) or, if it is connected itself, while too few are connected (server.go
    /// `mayRemoveMember`, the same arithmetic).
    pub(crate) fn remove(&mut self, id: u64, rules: Rules, pods: &Pods) -> Result<(), Refused> {
        self.answers(pods)?;
        let leaving = self.members.iter().find(|member| member.id == id).ok_or(Refused)?;
        if rules.strict && !leaving.learner && !self.may_lose(leaving, pods) {
            return Err(Refused);
        }
        self.members.retain(|member| member.id != id);
        Ok(())
    }

    fn may_lose(&self, leaving: &Member, pods: &Pods) -> bool {
        let others = self.voters().filter(|voter| voter.id != leaving.id).count();
        let started = self.voters().filter(|v| v.id != leaving.id && v.started).count();
        let connected = is_alive(pods, leaving.number);
        let left = self.active(pods).saturating_sub(1);
        started >= quorum(others) && (!connected || left >= quorum(others))
    }

    /// Moves leadership to a voter (server.go `MoveLeader`). The call times out if that does not answer.
    pub(crate) fn move_leader(&mut self, to: u64, pods: &Pods) -> Result<(), Refused> {
        self.answers(pods)?;
        let next_leader = self.voters().find(|voter| voter.id == to).ok_or(Refused)?.number;
        if !is_alive(pods, next_leader) {
            return Err(Refused);
        }
        self.leader = Some(next_leader);
        Ok(())
    }

    /// Refuses writes from now on, or accepts them again. The alarm for that goes through the log.
    pub(crate) fn set_frozen(&mut self, is_frozen: bool, pods: &Pods) -> Result<(), Refused> {
        self.answers(pods)?;
        self.is_frozen = is_frozen;
        Ok(())
    }

    /// A client writes. Every reachable voter except the laggard receives the write.
    pub(crate) fn write(&mut self, laggard: Option<u32>, pods: &Pods) {
        self.committed += 1;
        for member in self.members.iter_mut().filter(|member| !member.learner) {
            if Some(member.number) != laggard && is_alive(pods, member.number) {
                member.revision = self.committed;
            }
        }
    }

    /// All members hold data up to this revision.
    pub(crate) fn reach(&mut self, revision: u8) {
        self.committed = revision;
        self.members.iter_mut().for_each(|member| member.revision = revision);
    }

    /// A change of the membership comes after all writes in the log, so every reachable voter has them.
    pub(crate) fn agree(&mut self, pods: &Pods) {
        for member in self.members.iter_mut().filter(|member| !member.learner) {
            if is_alive(pods, member.number) {
                member.revision = self.committed;
            }
        }
    }

    /// A member that runs publishes its name through the log, and applies the whole log.
    pub(crate) fn catch_up(&mut self, number: u32) {
        let member = self.members.iter_mut().find(|member| member.number == number);
        if let Some(member) = member {
            member.started = true;
            member.revision = self.committed;
        }
    }
}
