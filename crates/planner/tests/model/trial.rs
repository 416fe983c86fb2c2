//! Runs a cluster with a stuck member against a clock, and gives the planner what the operator would observe of it.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use planner::{
    Alarm, AlarmKind, Clock, Healing, InTheWay, Input, Membership, Observed, Phase, PodData,
    PodState, Prospect, Step, Unschedulable,
};

use crate::action::{Action, Unanswered};
use crate::convergence::{STAGES, end_released_pods, finish_reconcile, other_work};
use crate::symptoms::Symptom;
use crate::view::{REPLACE_AFTER, View, now};
use crate::volumes::Content;
use crate::world::{Stage, Trouble, World, is_unmanaged};

/// How long the operator remembers that Kubernetes has refused a pod.
const REFUSAL_TIME: SignedDuration = SignedDuration::from_mins(1);

/// The longest time between two reconciles of an operator that runs.
const RECONCILE_INTERVAL: SignedDuration = SignedDuration::from_mins(1);
/// An operator that is absent misses every deadline.
const ABSENCE: SignedDuration = SignedDuration::from_hours(1);
/// A disturbance comes in every fourth round, until this many have passed.
const DISTURBED_ROUNDS: usize = 80;

/// One member gets stuck in a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) number: u32,
    pub(crate) symptom: Symptom,
    pub(crate) lasting: Lasting,
    pub(crate) room: Room,
    pub(crate) data: Data,
    pub(crate) disturbance: Disturbance,
}

/// What else happens again and again while the member is stuck.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disturbance {
    None,
    /// The operator is absent for a long time, and then continues from the status.
    OperatorAbsent,
    /// Another voter does not answer for a moment, which may cost the quorum.
    SecondMemberFlaps,
}

/// What the symptom outlasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lasting {
    /// It ends with the pod.
    Pod,
    /// The pod and its PVC never finish terminating.
    Undeletable,
    /// Kubernetes refuses another pod for this member.
    Refused,
    /// Each pod on the member's volume gets it.
    Volume,
    /// Every new pod gets it as soon as it has a node.
    EveryPod,
    /// Every new member gets it as soon as etcd lists it.
    EveryLearner,
}

/// Where a new member can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Room {
    SpareNode,
    /// Anti-affinity leaves only the node that another member frees.
    FreedNode,
    NoNode,
    /// Kubernetes refuses its pod.
    Refused,
    /// A quota has room for `spec.size` members. The user answers a question, or never does.
    TightQuota {
        answers: bool,
    },
    /// There are `spec.size` volumes.
    FewVolumes {
        answers: bool,
    },
}

/// What is known about the stuck member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Data {
    Sound,
    /// A CORRUPT alarm names the member.
    Corrupt,
    /// The same, but no majority agrees.
    Disputed,
    /// It is another cluster's.
    Foreign,
}

pub(crate) struct Trial<'a> {
    pub(crate) case: &'a Case,
    pub(crate) world: World,
    pub(crate) now: Timestamp,
    /// Since when each member or pod has had the symptom.
    pub(crate) stuck: BTreeMap<u32, Timestamp>,
    /// All that have had the symptom, in this pod or an earlier one.
    pub(crate) affected: BTreeSet<u32>,
    /// The number of the first pod that is created in this trial.
    pub(crate) first_new: u32,
    /// How long the first stuck member has been so while an operator watched a quorum.
    pub(crate) watched: SignedDuration,
    /// Whether the last plan had a question.
    pub(crate) is_asked: bool,
    /// The last plan's message.
    pub(crate) message: String,
    pub(crate) healing: Healing,
    clock: Clock,
    rounds: usize,
    /// What the last reconcile saw, with the pods that had a node.
    seen: (Observed, BTreeSet<u32>),
    /// Since when each pod has had no node.
    unscheduled: BTreeMap<u32, Timestamp>,
    /// When a pod was refused, and in place of which member it would have fit.
    refused: Option<(Timestamp, Option<u32>)>,
}

impl<'a> Trial<'a> {
    pub(crate) fn new(start: &World, case: &'a Case) -> Self {
        let healing = Healing {
            in_the_way: BTreeMap::new(),
            without_node: BTreeSet::new(),
            volume_given_up: None,
            outages: BTreeMap::new(),
            failed_joins: BTreeSet::new(),
            foreign_data: (case.data == Data::Foreign).then_some(case.number).into_iter().collect(),
            moves_by_replacement: start.moving.is_some(),
        };
        let trouble = (case.room == Room::FreedNode).then_some(Trouble::NoSpareNode);
        let mut trial = Self {
            case,
            world: World { trouble, ..start.clone() },
            now: now(),
            stuck: BTreeMap::new(),
            affected: BTreeSet::new(),
            first_new: start.status.next_number,
            watched: SignedDuration::ZERO,
            is_asked: false,
            message: String::new(),
            healing,
            clock: Clock::default(),
            rounds: 0,
            seen: Default::default(),
            unscheduled: BTreeMap::new(),
            refused: None,
        };
        trial.get_stuck(case.number);
        trial
    }

    /// Lets the kubelets do all they can, and the operator one step. Returns whether the operator reports `Running`
    /// and has nothing to do, or else which rule its step breaks.
    pub(crate) fn round(&mut self) -> Result<bool, String> {
        for number in self.world.pods.keys().copied().collect::<Vec<_>>() {
            self.run_kubelet(number);
        }
        for number in self.world.volumes.keys().copied().collect::<Vec<_>>() {
            if !self.is_undeletable(number) {
                self.world.release(number);
            }
        }
        other_work(&mut self.world);
        self.world.settle();
        let is_at_rest = self.reconcile()?;
        end_released_pods(&mut self.world);
        Ok(is_at_rest)
    }

    /// Lets this time pass before the next round. An operator that runs sees the same meanwhile.
    pub(crate) fn wait(&mut self, mut time: SignedDuration) {
        self.rounds += 1;
        if self.is_disturbed_by(Disturbance::OperatorAbsent) {
            self.clock = Clock::resume(self.clock.downtimes().clone());
            self.now += ABSENCE;
            return;
        }
        let (observed, scheduled) = &self.seen;
        let voters = observed.trusted_membership().into_iter().flat_map(|it| &it.members);
        let voters: Vec<_> = voters.filter(|member| !member.learner).collect();
        let serving = voters.iter().filter(|voter| voter.healthy || voter.number.is_none());
        if serving.count() >= planner::quorum(voters.len()) {
            self.watched += time;
        }
        while time.is_positive() {
            self.now += time.min(RECONCILE_INTERVAL);
            time -= RECONCILE_INTERVAL;
            self.clock.advance(observed, scheduled, self.world.moving, false, self.now);
        }
    }

    /// Whether the disturbance has rounds to come.
    pub(crate) fn is_disturbed(&self) -> bool {
        self.case.disturbance != Disturbance::None && self.rounds < DISTURBED_ROUNDS
    }

    fn is_disturbed_by(&self, disturbance: Disturbance) -> bool {
        self.is_disturbed() && self.case.disturbance == disturbance && self.rounds % 4 == 1
    }

    /// The voter that does not answer in this round.
    pub(crate) fn flapping(&self) -> Option<u32> {
        let home =
            self.world.home().filter(|_| self.is_disturbed_by(Disturbance::SecondMemberFlaps))?;
        let mut voters = home.voters().map(|voter| voter.number);
        voters.find(|number| !self.affected.contains(number) && !is_unmanaged(*number))
    }

    /// How many members have a pod or a volume.
    pub(crate) fn used_room(&self) -> usize {
        let World { pods, volumes, .. } = &self.world;
        let used: BTreeSet<_> = pods.keys().chain(volumes.keys()).collect();
        used.into_iter().filter(|number| !is_unmanaged(**number)).count()
    }

    pub(crate) fn prospects(&mut self) -> Vec<Prospect> {
        let view = View::of(&self.world);
        planner::plan(&self.observe(&view).1).prospects
    }

    pub(crate) fn is_member(&self, number: u32) -> bool {
        self.world.home().is_some_and(|home| home.member(number).is_some())
    }

    pub(crate) fn is_undeletable(&self, number: u32) -> bool {
        self.case.lasting == Lasting::Undeletable && number == self.case.number
    }

    fn get_stuck(&mut self, number: u32) {
        let symptom = &self.case.symptom;
        let is_member = self.is_member(number);
        let has_data = is_member && !symptom.unstarted;
        self.stuck.insert(number, self.now);
        self.affected.insert(number);
        if has_data {
            self.world.etcd.values_mut().for_each(|etcd| etcd.catch_up(number));
        }
        if let Some(volume) = self.world.volumes.get_mut(&number) {
            volume.terminating |= symptom.volume_terminating;
            volume.holds.take_if(|_| symptom.volume_unmarked);
            if has_data {
                volume.content = Content::Data;
            }
        }
        let answers = symptom.answers && is_member;
        if symptom.state.is_none() && !answers {
            self.world.pods.remove(&number);
        } else if let Some(pod) = self.world.pods.get_mut(&number) {
            // An etcd that answers without a pod keeps one in the world, which the operator does not see.
            pod.stage = if answers { Stage::Running } else { Stage::Stuck };
            pod.terminating = symptom.terminating && symptom.state.is_some();
            pod.shutting_down = None;
            pod.marked ^= symptom.flips_mark;
        }
        self.world.settle();
    }

    fn run_kubelet(&mut self, number: u32) {
        for _ in 0..STAGES {
            let Some(pod) = self.world.pods.get(&number) else { return };
            if self.stuck.contains_key(&number) {
                let was_removed = self.case.symptom.state.is_none() && !self.is_member(number);
                if was_removed || pod.terminating && !self.is_undeletable(number) {
                    self.world.pods.remove(&number);
                }
                return;
            }
            let is_pending = pod.stage == Stage::Pending;
            if !pod.terminating && is_pending && self.finds_no_node(number) {
                return;
            }
            if !pod.terminating && !is_pending && self.gets_symptom(number) {
                return self.get_stuck(number);
            }
            self.world.take(&Action::Progress(number));
        }
    }

    fn finds_no_node(&self, number: u32) -> bool {
        let is_pending =
            self.world.pods.get(&number).is_some_and(|pod| pod.stage == Stage::Pending);
        let lacks_volume = matches!(self.case.room, Room::FewVolumes { .. })
            && self.world.volumes.range(..=number).count() > self.world.spec.size;
        (self.case.room == Room::NoNode || lacks_volume && is_pending) && number >= self.first_new
    }

    /// Whether this pod, which has a node, gets stuck now.
    fn gets_symptom(&self, number: u32) -> bool {
        let is_first = number == self.case.number;
        // The old members of an adoption have high numbers too.
        let is_new = number >= self.first_new && !is_unmanaged(number);
        match self.case.lasting {
            Lasting::Pod | Lasting::Undeletable | Lasting::Refused => false,
            Lasting::Volume => is_first,
            Lasting::EveryPod => is_first || is_new,
            Lasting::EveryLearner => is_first || is_new && self.is_member(number),
        }
    }

    fn reconcile(&mut self) -> Result<bool, String> {
        let view = View::of(&self.world);
        let (from, input) = self.observe(&view);
        let mut plan = planner::plan(&input);
        let Input { desired, observed, .. } = input;
        let is_at_rest = plan.phase == Phase::Running && plan.step.is_none();
        if plan.phase == Phase::Running {
            self.healing.failed_joins.clear();
        }
        if let Some(step) = plan.step.take_if(|step| self.is_refused(step)) {
            let fits_without = match (step, self.case.room) {
                (
                    Step::CreatePod { data: PodData::Members { instead_of, .. }, .. },
                    Room::TightQuota { .. },
                ) => instead_of.filter(|_| self.used_room() == self.world.spec.size),
                _ => None,
            };
            // The operator decides again at once, which a round that is minutes later would not show.
            if self.refused.is_none() {
                self.refused = Some((self.now, fits_without));
                return self.reconcile();
            }
        }
        self.is_asked = plan.question.is_some();
        self.message.clone_from(&plan.message);
        if let (
            Some(asked),
            Room::TightQuota { answers: true } | Room::FewVolumes { answers: true },
        ) = (&plan.question, self.case.room)
        {
            self.healing.volume_given_up = desired.cluster.number(&asked.approval);
        }
        if let Some(step) = &plan.step {
            self.check_step(step)?;
            self.note_step(step, &observed);
        }
        self.world.keep_running(&view, &plan.must_stay);
        self.world.follow(0, &view, from, 0, &observed, plan);
        finish_reconcile(&mut self.world);
        Ok(is_at_rest)
    }

    fn is_refused(&self, step: &Step) -> bool {
        match step {
            Step::CreatePod { number, data: PodData::Volume { .. } } => {
                self.case.lasting == Lasting::Refused && *number == self.case.number
            }
            Step::CreatePod { .. } if matches!(self.case.room, Room::TightQuota { .. }) => {
                self.used_room() >= self.world.spec.size
            }
            Step::CreatePod { .. } => self.case.room == Room::Refused,
            _ => false,
        }
    }

    /// Records failed joins and moves as the operator does. A member's new pod starts without the symptom.
    fn note_step(&mut self, step: &Step, observed: &Observed) {
        let has_failed = match *step {
            Step::RemoveMember { id, number } => {
                let mut members =
                    observed.trusted_membership().into_iter().flat_map(|it| &it.members);
                members.any(|it| it.id == id && it.learner && !it.healthy).then_some(number)
            }
            Step::DeletePod { number } => {
                let outage = self.healing.outages.get(&number);
                let is_late =
                    outage.is_some_and(|it| self.now.duration_since(it.since) >= REPLACE_AFTER);
                let pod = &observed.pods[&number];
                let is_ready = pod.published && pod.state == PodState::Gated;
                // A move whose successor has failed is not tried again for a long time.
                self.world.moving.take_if(|_| self.stuck.contains_key(&number));
                (is_late && !pod.marked && !is_ready).then_some(number)
            }
            Step::CreatePod { number, .. } => {
                self.stuck.remove(&number);
                None
            }
            _ => None,
        };
        self.healing.failed_joins.extend(has_failed);
    }

    /// The etcd cluster that answers, and the planner's input.
    fn observe(&mut self, view: &View) -> (Option<u32>, Input) {
        let from = self.world.answers(view).first().copied().flatten();
        let mut observed =
            view.observed(&self.world, from, self.flapping().map(Unanswered::Member));
        self.show_symptoms(&mut observed);
        self.show_data(&mut observed);
        self.show_room(&mut observed);
        self.note_outages(&observed);
        let input = view.input(&self.world, observed);
        (from, Input { healing: self.healing.clone(), now: self.now, ..input })
    }

    fn show_symptoms(&self, observed: &mut Observed) {
        let symptom = &self.case.symptom;
        for (&number, &since) in &self.stuck {
            if let Some(pod) = observed.pods.remove(&number).and_then(|it| symptom.pod(it, since)) {
                observed.pods.insert(number, pod);
            } else {
                observed.revisions.remove(&number);
            }
            if let Some(volume) = observed.volumes.get_mut(&number) {
                symptom.show_volume(volume, since);
            }
            if let Some(recorded) = observed.record.members.get_mut(&number) {
                recorded.node = symptom.node(since);
            }
            if let Membership::Known(members) = &mut observed.membership {
                let stuck = members.members.iter_mut().filter(|it| it.number == Some(number));
                stuck.for_each(|member| symptom.show_member(member));
            }
        }
    }

    fn show_data(&self, observed: &mut Observed) {
        let member = self.world.home().and_then(|home| home.member(self.case.number));
        if let (Some(member), Data::Corrupt | Data::Disputed) = (member, self.case.data) {
            observed.space.alarms.insert(Alarm { member: member.id, kind: AlarmKind::Corrupt });
            observed.space.is_disputed = self.case.data == Data::Disputed;
        }
    }

    fn show_room(&mut self, observed: &mut Observed) {
        self.refused.take_if(|(at, _)| self.now.duration_since(*at) >= REFUSAL_TIME);
        observed.pod_refusal = self.refused.map(|(_, fits_without)| planner::PodRefusal {
            fits_without,
            ..planner::PodRefusal::of_pod("exceeded quota")
        });
        let mut unscheduled = BTreeMap::new();
        for (&number, revision) in &mut observed.revisions {
            let since = self.unscheduled.get(&number).copied().unwrap_or(self.now);
            if self.finds_no_node(number) {
                let why = "no node has room".into();
                revision.unschedulable = Some(Unschedulable { why, since, kept_apart_from: 0 });
            }
            if let Some(unschedulable) = &mut revision.unschedulable {
                unschedulable.since = since;
                unscheduled.insert(number, since);
            }
        }
        self.unscheduled = unscheduled;
    }

    /// Reads the clock, and finds what is in a successor's way, as the operator does.
    fn note_outages(&mut self, observed: &Observed) {
        let has_node = |number: &u32| self.world.pods[number].stage != Stage::Pending;
        let scheduled = observed.pods.keys().copied().filter(has_node).collect();
        self.clock.advance(observed, &scheduled, self.world.moving, false, self.now);
        self.seen = (observed.clone(), scheduled);
        let is_replicated =
            |number| self.stuck.contains_key(&number) && self.case.symptom.replicated;
        self.healing.outages = self.clock.outages(is_replicated, self.now);
        let held = match self.case.room {
            Room::FreedNode => self.unscheduled.values().max().map(|since| InTheWay::Pod(*since)),
            Room::FewVolumes { .. } => Some(InTheWay::Volume),
            Room::SpareNode | Room::NoNode | Room::Refused | Room::TightQuota { .. } => None,
        };
        let down = self.healing.outages.keys();
        self.healing.in_the_way = down.filter_map(|number| Some((*number, held?))).collect();
    }
}
