//! The observations that the planner gets.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use planner::names::ClusterName;
use planner::{
    Archive, AutoCompaction, BackupRef, DataPosition, DatabaseState, Desired, Image, InPlace,
    InPlaceRestore, InTheWay, Input, Member, MemberRevision, MemberVolume, Members, Membership,
    NodeState, Observed, OldMembers, OrderState, Outage, PodRole, PodState, Preflight,
    QuorumLossPolicy, Record, RecordedMember, RestoreSource, RunningCluster, Sharing,
    Unschedulable, UnusableCertificates,
};

use crate::action::Unanswered;
use crate::archive::{Backup, State};
use crate::etcd::{Etcd, Pods, is_alive};
use crate::volumes::{Content, Volume};
use crate::world::{Node, Pod, Spec, Stage, Status, Trouble, UNMANAGED, World, is_unmanaged};

pub(crate) const REPLACE_AFTER: SignedDuration = SignedDuration::from_mins(5);

/// What an operator read from Kubernetes. It may be out of date.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct View {
    pub(crate) spec: Spec,
    pub(crate) approved: Option<String>,
    pub(crate) status: Status,
    pub(crate) pods: Pods,
    pub(crate) volumes: BTreeMap<u32, Volume>,
    /// The nodes of pods that vanished while their processes may still run.
    still_running: BTreeMap<u32, Node>,
    trouble: Option<Trouble>,
    pub(crate) stuck: Option<u32>,
    moving: Option<u32>,
    is_quota_full: bool,
    has_free_node: bool,
    late: bool,
}

/// The time of every decision. All other times are either recent or long ago.
pub(crate) fn now() -> Timestamp {
    Timestamp::from_second(1_795_000_000).expect("a time")
}

fn recently() -> Timestamp {
    now() - SignedDuration::from_secs(1)
}

fn long_ago() -> Timestamp {
    now() - REPLACE_AFTER
}

impl View {
    pub(crate) fn of(world: &World) -> Self {
        let World {
            spec, approved, status, mut pods, volumes, still_running, trouble, late, ..
        } = world.clone();
        pods.retain(|number, _| !is_unmanaged(*number));
        let is_quota_full = world.is_quota_full();
        let has_free_node = world.has_free_node();
        Self {
            spec,
            approved,
            status,
            pods,
            volumes,
            still_running,
            trouble,
            stuck: world.stuck,
            moving: world.moving,
            is_quota_full,
            has_free_node,
            late,
        }
    }

    pub(crate) fn desired(&self) -> Desired {
        let is_manual = self.spec.is_manual;
        Desired {
            cluster: ClusterName { namespace: "prod".into(), name: "orders".into() },
            size: self.spec.size,
            paused: false,
            hibernated: self.spec.hibernated,
            replace_after: REPLACE_AFTER,
            from_backup: self.spec.source.is_some() || self.status.undone.is_some(),
            adopts: self.spec.adopts().then_some(OldMembers::Leave),
            quorum_loss: if is_manual {
                QuorumLossPolicy::Manual
            } else {
                QuorumLossPolicy::Automatic
            },
            approved: self.approved.clone(),
            image: None,
            auto_compaction: AutoCompaction::Off,
            template: self.spec.template.to_string(),
            client_secret: None,
        }
    }

    pub(crate) fn input(&self, world: &World, observed: Observed) -> Input {
        let mut all = Input {
            desired: self.desired(),
            observed,
            now: now(),
            source: self.source(world),
            running: self.running(world),
            sharing: Sharing { moves: self.moving, message: None },
            in_place: self.in_place(),
            preflight: self.preflight(),
            modes: self.modes(),
            ..Input::default()
        };
        let outage = Outage {
            since: long_ago(),
            restarted_at: None,
            running_since: None,
            moving_since: None,
            is_replicated: false,
        };
        let is_overdue = |number: &u32| {
            let pod = self.pods.get(number);
            let node = pod.map(|pod| pod.node).or_else(|| self.still_running.get(number).copied());
            self.stuck == Some(*number)
                || node == Some(Node::Away { long: true })
                || pod.is_some_and(|pod| pod.stage == Stage::Crashing)
        };
        for number in self
            .pods
            .keys()
            .chain(self.still_running.keys())
            .chain(&self.stuck)
            .copied()
            .filter(is_overdue)
        {
            all.healing.outages.insert(number, outage);
            all.healing.in_the_way.insert(number, InTheWay::Pod(recently()));
        }
        all.healing.moves_by_replacement = self.moving.is_some();
        if self.trouble == Some(Trouble::Certificates) {
            all.certificates = Some(UnusableCertificates::OfMembers("they have expired".into()));
        }
        all
    }

    /// When something began that is still going on.
    fn since(&self) -> Timestamp {
        if self.late { long_ago() } else { recently() }
    }

    fn preflight(&self) -> Preflight {
        let mut preflight = Preflight {
            no_room_since: self.is_quota_full.then(|| self.since()),
            ..Preflight::default()
        };
        let first = self.status.restore.as_ref().map_or(u32::MAX, |restore| restore.first);
        let mut new = self.volumes.range(first..);
        if self.late && new.any(|(_, volume)| volume.content == Content::Unbound) {
            preflight.unbound = Some("its PVC is pending".into());
        }
        preflight
    }

    fn in_place(&self) -> InPlace {
        let mut all = InPlace::default();
        let request = self.spec.request.filter(|_| !self.status.is_request_done);
        all.requested = request.map(|it| InPlaceRestore::new("r".into(), it.reference(), now()));
        all.recorded.clone_from(&self.status.in_place);
        if self.late
            && let Some(recorded) = &mut all.recorded
        {
            recorded.began = long_ago();
        }
        all
    }

    /// The members that the status names. A vote also counts if a survivor knows of it.
    fn recorded_members(
        &self,
        world: &World,
        unanswered: Option<Unanswered>,
    ) -> BTreeMap<u32, bool> {
        let survivors = self.leaderless(world, unanswered);
        let homes = world.etcd.values().filter(|etcd| etcd.leader.is_none());
        let with_survivors =
            homes.filter(|etcd| etcd.numbers().iter().any(|n| survivors.contains_key(n)));
        let votes: Vec<u32> =
            with_survivors.flat_map(Etcd::voters).map(|voter| voter.number).collect();
        let with = |(&n, &voter): (&u32, &bool)| (n, voter || votes.contains(&n));
        self.status.members.iter().map(with).collect()
    }

    /// The names of the voters whose data is lost.
    pub(crate) fn gone(&self, world: &World) -> Vec<String> {
        let is_gone = |number: &u32| match self.pods.get(number) {
            Some(pod) => pod.node == Node::Gone || pod.stage == Stage::DataLost,
            None => !self.still_running.contains_key(number),
        };
        let all = self.recorded_members(world, None);
        let voters = all.iter().filter(|(_, voter)| **voter);
        voters.filter(|(n, _)| is_gone(n)).map(|(n, _)| format!("orders-{n:04}")).collect()
    }

    /// The old observations of Kubernetes with the current answers of etcd and the sidecar. The membership is read from
    /// the etcd cluster with this first member.
    pub(crate) fn observed(
        &self,
        world: &World,
        from: Option<u32>,
        unanswered: Option<Unanswered>,
    ) -> Observed {
        let read = from.and_then(|seed| Some((seed, world.etcd.get(&seed)?)));
        let record = self.record(self.recorded_members(world, unanswered));
        let archive = match unanswered {
            _ if !self.spec.has_backups => Archive::NoPolicy,
            _ if self.trouble == Some(Trouble::Sidecar) => Archive::Unknown("it is down".into()),
            Some(Unanswered::Sidecar) => Archive::Unknown("it does not answer".into()),
            _ => archive(world, record.order_id().as_deref())
                .after(self.status.undone.as_ref().map(|(_, revision)| *revision)),
        };
        Observed {
            record,
            pods: self.pods.iter().map(|(&number, pod)| (number, self.pod(number, pod))).collect(),
            membership: read.map_or(Membership::Unknown, |(seed, etcd)| {
                Membership::Known(self.members(world, seed, etcd, unanswered))
            }),
            leaderless: self.leaderless(world, unanswered),
            volumes: self.volumes.iter().map(|(&number, it)| (number, volume(*it))).collect(),
            still_running: [].into(),
            has_traces: false,
            archive,
            revisions: self.revisions(world, unanswered),
            space: self.databases(world, from, unanswered),
            pod_refusal: None,
            pull_refusal: None,
        }
    }

    /// The revision of the etcd cluster with this first member, and who has applied a freeze. Members report both
    /// without a quorum, too.
    fn databases(
        &self,
        world: &World,
        from: Option<u32>,
        unanswered: Option<Unanswered>,
    ) -> DatabaseState {
        let Some(etcd) = from.or(self.status.served).and_then(|seed| world.etcd.get(&seed)) else {
            return DatabaseState::default();
        };
        let answering = || {
            let answers =
                |member: &&crate::etcd::Member| self.answers(world, member.number, unanswered);
            etcd.members.iter().filter(answers)
        };
        let has_applied =
            |member: &&crate::etcd::Member| etcd.is_frozen && member.revision == etcd.committed;
        DatabaseState {
            revision: answering().map(|member| member.revision.into()).max().unwrap_or_default(),
            frozen: answering().filter(has_applied).map(|member| member.number).collect(),
            auth_revision: from.map(|_| 1),
            ..DatabaseState::default()
        }
    }

    /// All members run the same image. Only their templates differ.
    fn revisions(
        &self,
        world: &World,
        unanswered: Option<Unanswered>,
    ) -> BTreeMap<u32, MemberRevision> {
        let one = |(&number, pod): (&u32, &Pod)| {
            let says = self.answers(world, number, unanswered).then(|| image().version);
            let runs = MemberRevision {
                image: image(),
                lag: says.as_ref().map(|_| 0),
                reports: says,
                storage_version: None,
                change: None,
                pull: None,
                template: Some(pod.template.to_string()),
                must_recreate: false,
                unschedulable: self.unschedulable(pod),
                failure: None,
            };
            (number, runs)
        };
        self.pods.iter().map(one).collect()
    }

    /// A pod without a node has waited so long that a member might make room for it.
    fn unschedulable(&self, pod: &Pod) -> Option<Unschedulable> {
        (pod.stage == Stage::Pending && !self.has_free_node).then(|| Unschedulable {
            why: "each node has a member".into(),
            since: now() - SignedDuration::from_mins(1),
            kept_apart_from: self.spec.size,
        })
    }

    /// Another cluster's backup is the source until the cluster has a backup of its own.
    fn source(&self, world: &World) -> RestoreSource {
        let is_recorded = self.status.restore.is_some();
        if let Some((backup, _)) = self.status.undone.clone().filter(|_| !is_recorded) {
            return RestoreSource::Found { backup };
        }
        if self.spec.source.is_none() || is_recorded || !world.archive.backups.is_empty() {
            return RestoreSource::None;
        }
        let is_copy = self.spec.source == Some(crate::world::Source::Copy);
        if is_copy && !world.status.is_source_frozen {
            return RestoreSource::ToFreeze(true);
        }
        let other = Backup { number: 0, cluster: 99, revision: 1, is_damaged: false };
        let id = crate::world::Source::ID.to_owned();
        RestoreSource::Found { backup: BackupRef { id, ..other.reference() } }
    }

    /// The members of an adopted etcd, by their IDs.
    fn old_members(&self) -> BTreeMap<u64, String> {
        (0..self.spec.old_members).map(|index| (index.into(), format!("old-{index}"))).collect()
    }

    /// The etcd that is to be taken over.
    fn running(&self, world: &World) -> Option<Result<RunningCluster, String>> {
        let etcd = world.etcd.get(&UNMANAGED).filter(|etcd| etcd.has_quorum(&world.pods));
        let running = RunningCluster {
            cluster_id: UNMANAGED.into(),
            version: image().version,
            members: self.old_members(),
        };
        self.spec.adopts().then(|| etcd.map(|_| running).ok_or_else(|| "it does not answer".into()))
    }

    /// The revisions of the members that answer and see no leader. etcd serves no client before it has published its
    /// name (`ReadyNotify` in `server/embed/serve.go`), so a joiner without data never answers.
    fn leaderless(
        &self,
        world: &World,
        unanswered: Option<Unanswered>,
    ) -> BTreeMap<u32, DataPosition> {
        let is_ours = |seed: &u32| self.status.served.is_none_or(|served| served == *seed);
        let lost = world.etcd.iter().filter(|(seed, etcd)| is_ours(seed) && etcd.leader.is_none());
        let members = lost.flat_map(|(_, etcd)| &etcd.members);
        members
            .filter(|member| member.started && self.answers(world, member.number, unanswered))
            .map(|member| {
                (member.number, DataPosition { revision: member.revision.into(), applied: 0 })
            })
            .collect()
    }

    /// Whether the member answers. The operator only knows the pods that it has read.
    fn answers(&self, world: &World, number: u32, unanswered: Option<Unanswered>) -> bool {
        let is_asked =
            self.pods.contains_key(&number) && unanswered != Some(Unanswered::Member(number));
        is_asked && is_alive(&world.pods, number)
    }

    fn pod(&self, number: u32, pod: &Pod) -> planner::MemberPod {
        let since = self.since();
        planner::MemberPod {
            role: match &pod.role {
                // The operator reads the numbers of its own members alone.
                PodRole::Joiner(initial) => {
                    PodRole::Joiner(initial.iter().copied().filter(|n| !is_unmanaged(*n)).collect())
                }
                role => role.clone(),
            },
            terminating: pod.terminating,
            shutting_down: pod.shutting_down.is_some(),
            marked: pod.marked,
            published: pod.stage != Stage::Pending,
            node: of_node(pod.node),
            state: match pod.stage {
                _ if self.has_outdated_mode(number, pod) => PodState::Outdated,
                Stage::Pending => PodState::Pending("pulling".into()),
                Stage::Gated if matches!(pod.role, PodRole::Restored(_)) => {
                    PodState::Pending("its backup is being restored".into())
                }
                Stage::Gated => PodState::Gated,
                Stage::Running => PodState::Running { ready: true, restarts: 0, since },
                Stage::Wedged => PodState::Running { ready: false, restarts: 1, since: long_ago() },
                Stage::Stuck => PodState::Pending("FailedMount".into()),
                Stage::Crashing => PodState::CrashLooping(long_ago()),
                Stage::DataLost => PodState::DataLost,
                Stage::Refused => PodState::RestoreRefused("page 7 is damaged".into()),
            },
        }
    }

    fn record(&self, members: BTreeMap<u32, bool>) -> Record {
        let node = |number: &u32| {
            let node = self.pods.get(number).map(|pod| pod.node);
            let node = node.or_else(|| self.still_running.get(number).copied());
            node.map_or(NodeState::Ready, of_node)
        };
        let seen = |(number, voter)| (number, RecordedMember { voter, node: node(&number) });
        Record {
            next_number: self.status.next_number,
            served: self.status.served.is_some(),
            cluster_id: self.status.served.map(u64::from),
            reached_size: self.status.reached_size,
            members: members.into_iter().map(seen).collect(),
            unmanaged: self.status.unmanaged.iter().map(|(&n, &votes)| (n.into(), votes)).collect(),
            old_members: if self.status.has_old { self.old_members() } else { BTreeMap::new() },
            recoveries: self.status.recoveries,
            restore: self.status.restore.clone(),
            hibernation: self.status.hibernation.clone(),
            version: Some(image().version),
            rollout: self.status.rollout.clone(),
            last_good_template: None,
            failed_template: None,
        }
    }

    fn members(
        &self,
        world: &World,
        seed: u32,
        etcd: &Etcd,
        unanswered: Option<Unanswered>,
    ) -> Members {
        let read = |member: &crate::etcd::Member| Member {
            id: member.id,
            number: (!is_unmanaged(member.number)).then_some(member.number),
            started: member.started,
            learner: member.learner,
            healthy: if is_unmanaged(member.number) {
                self.spec.adopts() && is_alive(&world.pods, member.number)
            } else {
                self.answers(world, member.number, unanswered)
            },
        };
        let leader = etcd.leader.and_then(|number| etcd.member(number)).map(|member| member.id);
        Members {
            cluster_id: u64::from(seed),
            leader,
            learner_limit: world.rules.learner_limit,
            members: etcd.members.iter().map(read).collect(),
        }
    }
}

fn volume(volume: Volume) -> MemberVolume {
    let holds = volume.holds.map(u64::from);
    MemberVolume { terminating: volume.terminating, holds, node_away: None, is_closed: false }
}

fn image() -> Image {
    let version = "3.6.16".parse().expect("a version");
    Image { reference: "r.test/etcd:v3.6.16".into(), version }
}

fn of_node(node: Node) -> NodeState {
    match node {
        Node::Ready => NodeState::Ready,
        Node::Away { long: false } => NodeState::Away(recently()),
        Node::Away { long: true } => NodeState::Away(long_ago()),
        Node::Gone => NodeState::Gone,
    }
}

/// The order is read before the list of backups.
fn archive(world: &World, order: Option<&str>) -> Archive {
    let order = match order.and_then(|id| world.archive.state(id)) {
        None => OrderState::None,
        Some(State::Pending) => OrderState::Pending { why: None },
        Some(State::Uploading { .. }) => OrderState::Uploading,
        Some(State::Stored(backup)) => OrderState::Stored(backup.reference()),
        Some(State::Failed) => {
            OrderState::Failed { why: "the store is full".into(), at: long_ago() }
        }
    };
    let backups = world.archive.backups.iter().map(|backup| backup.reference()).collect();
    Archive::Known { backups, unusable: Vec::new(), order }
}
