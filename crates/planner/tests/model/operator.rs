//! The operator reads, decides, acts and writes the status. It may be killed between any two calls, and anything may
//! happen between reading and acting.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use planner::{Observed, Phase, Plan, PodData, PodRole, Step};

use crate::action::{Action, Unanswered};
use crate::etcd::{Etcd, is_alive};
use crate::mode_record::ModeUpdate;
use crate::modes::Mode;
use crate::view::View;
use crate::volumes::Volume;
use crate::world::{Pod, Spec, Status, UNMANAGED, World, is_unmanaged};

impl Report {
    /// The old members of an adopted etcd, as they were read.
    pub(crate) fn old_members(&self) -> BTreeSet<u32> {
        let unmanaged = self.members.iter().flat_map(|[_, unmanaged]| unmanaged.keys().copied());
        unmanaged.filter(|_| self.seen.has_old).collect()
    }
}

/// The progress of an operator in its reconcile.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Operator {
    Idle,
    /// It has read Kubernetes. The number is how many faults could still happen then.
    HasRead(Arc<View>, u8),
    /// It is about to update the modes of the Cluster that had this spec and status.
    Updating {
        update: ModeUpdate,
        spec: Spec,
        status: Status,
        /// The step that it takes if it misses the update.
        step: Option<Arc<Intent>>,
    },
    /// It has decided on a step.
    Decided(Arc<Intent>),
    /// It has recorded the number of a pod and is about to create it.
    Reserved {
        number: u32,
        role: PodRole,
        mode: Mode,
        report: Report,
    },
    /// It has confirmed that the status is unchanged, and is about to end the freeze.
    Confirmed(Arc<Intent>),
    /// It has made its change and is about to write the status.
    Done(Report),
}

/// A step with the observations behind it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Intent {
    pub(crate) step: Step,
    /// The etcd cluster whose membership was read.
    pub(crate) from: Option<u32>,
    /// The pod that is to be changed, as it was read.
    pub(crate) pod: Option<Pod>,
    /// The same for its PVC.
    pub(crate) volume: Option<Volume>,
    /// The mode of the pod that is to be created.
    pub(crate) mode: Option<Mode>,
    pub(crate) report: Report,
    /// How many faults could still happen when the operator read Kubernetes.
    pub(crate) faults: u8,
}

impl Intent {
    fn new(step: Step, view: &View, from: Option<u32>, report: Report, faults: u8) -> Self {
        let pod = match &step {
            Step::DeletePod { number }
            | Step::RecreatePod { number, .. }
            | Step::MarkHasData { number }
            | Step::PromoteLearner { number, .. } => view.pods.get(number).cloned(),
            _ => None,
        };
        let volume = match &step {
            Step::DeletePod { number } | Step::DeleteVolume { number } => {
                view.volumes.get(number).copied()
            }
            _ => None,
        };
        let mode = match &step {
            Step::CreatePod { number, data: PodData::Volume { .. } } => {
                Some(view.returning_mode(*number))
            }
            Step::CreatePod { .. } => Some(view.new_mode()),
            _ => None,
        };
        Self { step, from, pod, volume, mode, report, faults }
    }
}

/// What is written into the status after the step, unless the status was changed since.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Report {
    pub(crate) seen: Status,
    members: Option<[BTreeMap<u32, bool>; 2]>,
    reached_size: Option<usize>,
}

impl World {
    pub(crate) fn operator_actions(&self, index: usize, actions: &mut Vec<Action>) {
        match &self.operators[index] {
            Operator::Idle if index == 0 || self.budget.second_reads > 0 => {
                actions.push(Action::ReadKubernetes(index));
            }
            Operator::Idle => {}
            Operator::HasRead(view, _) => {
                for unanswered in self.may_not_answer(view) {
                    actions.extend(self.answers(view).into_iter().map(|from| Action::Decide {
                        operator: index,
                        from,
                        unanswered,
                    }));
                }
                actions.push(Action::Crash(index));
            }
            Operator::Decided(_) | Operator::Confirmed(_) | Operator::Done(_) => {
                actions.extend([Action::Act(index), Action::Crash(index)]);
            }
            Operator::Updating { step, .. } => {
                actions.extend([Action::Act(index), Action::Crash(index)]);
                if step.is_some() {
                    actions.push(Action::SkipUpdate(index));
                }
            }
            Operator::Reserved { .. } => {
                actions.push(Action::Act(index));
                if self.budget.crashes > 0 {
                    actions.push(Action::Crash(index));
                }
            }
        }
    }

    /// The members and the sidecar, each of which may not answer in time.
    fn may_not_answer(&self, view: &View) -> Vec<Option<Unanswered>> {
        let sidecar = self.spec.has_backups.then_some(Unanswered::Sidecar);
        let members = view.pods.keys().copied().map(Unanswered::Member);
        let any = members.chain(sidecar).filter(|_| self.budget.timeouts > 0);
        any.map(Some).chain([None]).collect()
    }

    /// The value with which a person approves the recovery.
    pub(crate) fn approval(&self) -> Option<String> {
        let view = View::of(self);
        let from = self.answers(&view).first().copied().flatten();
        planner::approval(&view.desired(), &view.observed(self, from, None))
    }

    pub(crate) fn read_kubernetes(&mut self, index: usize) {
        if index > 0 {
            self.budget.second_reads -= 1;
        }
        let view = Arc::new(View::of(self));
        self.operators[index] = Operator::HasRead(view, self.budget.faults());
    }

    /// The etcd clusters that may answer: the recorded one if possible, else those with marked pods, else any.
    pub(crate) fn answers(&self, view: &View) -> Vec<Option<u32>> {
        let able: Vec<(u32, &Etcd)> = self
            .etcd
            .iter()
            .filter(|(_, etcd)| self.can_answer(etcd, view))
            .map(|(&seed, etcd)| (seed, etcd))
            .collect();
        let marked = |number: &u32| view.pods.get(number).is_some_and(|pod| pod.marked);
        let known = |seed| view.status.served == Some(seed);
        let best =
            able.iter().map(|&(seed, etcd)| (known(seed), etcd.numbers().iter().any(marked))).max();
        let Some(best) = best else { return vec![None] };
        able.iter()
            .filter(|&&(seed, etcd)| (known(seed), etcd.numbers().iter().any(marked)) == best)
            .map(|&(seed, _)| Some(seed))
            .collect()
    }

    fn can_answer(&self, etcd: &Etcd, view: &View) -> bool {
        let is_known =
            |number| view.pods.contains_key(&number) || view.spec.adopts() && is_unmanaged(number);
        let reads = |number| is_known(number) && is_alive(&self.pods, number);
        etcd.has_quorum(&self.pods) && etcd.voters().any(|voter| reads(voter.number))
    }

    /// Reads the membership and decides.
    pub(crate) fn decide(
        &mut self,
        index: usize,
        from: Option<u32>,
        unanswered: Option<Unanswered>,
    ) {
        self.budget.timeouts -= u8::from(unanswered.is_some());
        let idle = std::mem::replace(&mut self.operators[index], Operator::Idle);
        let Operator::HasRead(view, faults) = idle else { return };
        self.add_service_labels(&view);
        let input = view.input(self, view.observed(self, from, unanswered));
        let plan = planner::plan(&input);
        let observed = input.observed;
        self.check_decision(&view, &plan);
        self.check_removal(&view, &plan);
        self.keep_running(&view, &plan.must_stay);
        if self.pods.values().any(|pod| pod.shutting_down == Some(false)) {
            self.history.faults_when_let_go = faults;
        }
        self.follow(index, &view, from, faults, &observed, plan);
    }

    /// Prepares the calls that this plan needs, or writes the status if it needs none.
    pub(crate) fn follow(
        &mut self,
        index: usize,
        view: &View,
        from: Option<u32>,
        faults: u8,
        observed: &Observed,
        plan: Plan,
    ) {
        let report = Report {
            members: members(observed),
            reached_size: (plan.phase == Phase::Running).then_some(view.spec.size),
            seen: view.status.clone(),
        };
        let intent = |step, report| Arc::new(Intent::new(step, view, from, report, faults));
        if let Some(update) = view.mode_update(observed) {
            let step =
                plan.step.filter(|_| self.budget.late_records > 0).map(|step| intent(step, report));
            self.operators[index] =
                Operator::Updating { update, spec: view.spec, status: view.status.clone(), step };
            return;
        }
        let Some(step) = plan.step else { return self.report(report) };
        self.operators[index] = Operator::Decided(intent(step, report));
    }

    pub(crate) fn skip_update(&mut self, index: usize) {
        if let Operator::Updating { step: Some(intent), .. } = &self.operators[index] {
            self.budget.late_records -= 1;
            self.operators[index] = Operator::Decided(Arc::clone(intent));
        }
    }

    /// Keeps these members running although their pods shut down, and no others.
    pub(crate) fn keep_running(&mut self, view: &View, stay: &BTreeSet<u32>) {
        for number in view.pods.iter().filter(|(_, pod)| pod.shutting_down.is_some()).map(|it| it.0)
        {
            if let Some(shutting_down) =
                self.pods.get_mut(number).and_then(|pod| pod.shutting_down.as_mut())
            {
                *shutting_down = stay.contains(number);
            }
        }
    }

    /// The client service selects a restored member once the status names it.
    fn add_service_labels(&mut self, view: &View) {
        if view.status.restore.is_some() {
            return;
        }
        for number in view.status.members.keys() {
            if let Some(pod) = self.pods.get_mut(number) {
                pod.has_service_labels = true;
            }
        }
    }

    /// Only a crash after a number was recorded changes the state, so only that is limited. It leaves a PVC without a
    /// pod.
    pub(crate) fn crash(&mut self, index: usize) {
        if let Operator::Reserved { number, mode, .. } = self.operators[index] {
            self.budget.crashes -= 1;
            self.create_volume(number, mode);
        }
        self.operators[index] = Operator::Idle;
    }

    pub(crate) fn act(&mut self, index: usize) {
        match std::mem::replace(&mut self.operators[index], Operator::Idle) {
            Operator::Decided(intent) if intent.step == Step::SetFrozen(false) => {
                if self.status == intent.report.seen {
                    self.operators[index] = Operator::Confirmed(intent);
                }
            }
            Operator::Decided(intent) | Operator::Confirmed(intent) => {
                self.operators[index] = self.step(Arc::unwrap_or_clone(intent));
            }
            Operator::Reserved { number, role, mode, report } => {
                self.create(number, role, mode);
                self.operators[index] = Operator::Done(report);
            }
            Operator::Updating { update, spec, status, .. } => {
                self.update_modes(update, spec, &status);
            }
            Operator::Done(report) => self.report(report),
            other => self.operators[index] = other,
        }
    }

    fn report(&mut self, report: Report) {
        if self.status != report.seen {
            return;
        }
        if let Some(members) = report.members {
            [self.status.members, self.status.unmanaged] = members;
        }
        if let Some(reached) = report.reached_size {
            self.status.reached_size = reached;
        }
    }
}

/// The managed and the unmanaged members of a trusted membership.
fn members(observed: &Observed) -> Option<[BTreeMap<u32, bool>; 2]> {
    let all = &observed.trusted_membership().ok()?.members;
    let managed = all.iter().filter_map(|member| Some((member.number?, !member.learner)));
    let unmanaged = all.iter().filter(|member| member.number.is_none());
    // Old members have the first IDs. Of other unmanaged members the model has at most one.
    let is_old = |id| observed.record.old_members.contains_key(&id);
    let index = |id| if is_old(id) { u32::try_from(id).expect("a small ID") } else { 0 };
    let unmanaged = unmanaged.map(|member| (UNMANAGED + index(member.id), !member.learner));
    Some([managed.collect(), unmanaged.collect()])
}
