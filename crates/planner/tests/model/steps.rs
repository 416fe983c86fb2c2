//! What the operator's steps change in Kubernetes, etcd and the sidecar.

use std::collections::BTreeMap;
use std::sync::Arc;

use planner::{PodData, PodRole, RecordChange, RestoreCause, Step};

use crate::etcd::{Etcd, Refused};
use crate::history::{Breach, Event};
use crate::modes::Mode;
use crate::operator::{Intent, Operator, Report};
use crate::world::{Node, Pod, Stage, Status, World};

impl World {
    /// Makes the change, or the first of its two calls.
    pub(crate) fn step(&mut self, intent: Intent) -> Operator {
        if self.annotate_volume(&intent) {
            return Operator::Decided(Arc::new(intent));
        }
        let Intent { step, from, pod, volume, mode, report, faults } = intent;
        let rules = self.rules;
        match step {
            Step::CreatePod { number, data } => {
                let mode = mode.expect("the mode of a new pod");
                let role = match data {
                    PodData::Empty => PodRole::Seed,
                    PodData::Backup(backup) => PodRole::Restored(backup.id),
                    PodData::Members { initial, .. } => {
                        PodRole::Joiner(&initial | &report.old_members())
                    }
                    PodData::Volume { initial, marked } => {
                        let pod = Pod { marked, ..self.new_pod(PodRole::Joiner(initial), mode) };
                        self.pods.entry(number).or_insert(pod);
                        return Operator::Done(report);
                    }
                };
                return self.reserve(number, role, mode, report);
            }
            Step::MarkHasData { number } => self.mark(number, pod.as_ref(), from),
            #[expect(clippy::match_same_arms, reason = "all other records are kept")]
            Step::SaveRecord(RecordChange::FailedTemplate(_)) => self.history.note(Event::Refused),
            Step::SaveRecord(_) | Step::FinishRestore { .. } => {
                self.save_record(step, &report.seen);
                return Operator::Idle;
            }
            Step::OrderBackup { id, member: Some(number) } => self.archive.order(id, number),
            Step::DeletePod { number } => {
                self.delete(number, pod.as_ref(), &report.seen, faults);
                if volume.is_some() && self.pods.get(&number).is_none_or(|pod| pod.terminating) {
                    let step = Step::DeleteVolume { number };
                    let next = Intent { step, from, pod: None, volume, mode, report, faults };
                    return Operator::Decided(Arc::new(next));
                }
            }
            Step::RecreatePod { number, .. } if self.is_on_volume(number) => {
                self.change(number, pod.as_ref(), terminate);
            }
            Step::RecreatePod { number, .. } => {
                self.delete(number, pod.as_ref(), &report.seen, faults);
            }
            Step::DeleteVolume { number } => self.delete_volume(number, volume, faults),
            Step::AddLearner { number } => {
                self.ask(from, faults, |etcd, pods| etcd.add_learner(number, rules, pods));
            }
            Step::PromoteLearner { id, number } => {
                let was_staying = pod.is_some_and(|seen| seen.shutting_down.is_none());
                let is_let_go =
                    self.pods.get(&number).is_some_and(|it| it.shutting_down == Some(false));
                if was_staying && is_let_go {
                    self.history.promoted_late |= 1 << number;
                }
                self.ask(from, faults, |etcd, pods| etcd.promote(id, rules, pods));
            }
            Step::RemoveMember { id, .. } => {
                self.history.note(Event::Replaced);
                self.ask(from, faults, |etcd, pods| etcd.remove(id, rules, pods));
            }
            Step::RemoveOldMember { id } => {
                self.ask(from, faults, |etcd, pods| etcd.remove(id, rules, pods));
            }
            Step::MoveLeader { to, .. } => {
                self.ask(from, faults, |etcd, pods| etcd.move_leader(to, pods));
            }
            Step::SetFrozen(is_frozen) => {
                if !is_frozen {
                    self.history.note(Event::Unfrozen);
                }
                self.ask(from, faults, |etcd, pods| etcd.set_frozen(is_frozen, pods));
            }
            Step::OrderBackup { id, member: None } => self.order_backup(id),
            Step::SetSourceFrozen(is_frozen) if self.status == report.seen => {
                self.status.is_source_frozen = is_frozen;
                return Operator::Idle;
            }
            Step::SetSourceFrozen(_) => self.history.note(Event::Conflict),
            // In this model all members run one version, and databases stay small.
            Step::SetImage { .. }
            | Step::ConfirmImage { .. }
            | Step::Compact { .. }
            | Step::Defragment { .. }
            | Step::ClearAlarm(_) => self.history.note(Event::Refused),
        }
        Operator::Done(report)
    }

    /// The PVC gets the mode of a returning member before the pod is created. Returns whether that took a call.
    fn annotate_volume(&mut self, intent: &Intent) -> bool {
        let Step::CreatePod { number, data: PodData::Volume { .. } } = &intent.step else {
            return false;
        };
        let Some((volume, mode)) = self.volumes.get_mut(number).zip(intent.mode) else {
            return false;
        };
        std::mem::replace(&mut volume.mode.tls, mode.tls) != mode.tls
    }

    /// The sidecar may read the member that holds least.
    fn order_backup(&mut self, id: String) {
        let held = |number: &u32| {
            let members = self.home().and_then(|home| home.member(*number));
            members.map(|member| member.revision)
        };
        match self.sources().into_iter().min_by_key(held) {
            Some(number) => self.archive.order(id, number),
            None => self.history.note(Event::Refused),
        }
    }

    /// Marks the pod, and then its PVC with the etcd cluster that has answered.
    fn mark(&mut self, number: u32, seen: Option<&Pod>, from: Option<u32>) {
        self.change(number, seen, |pod| pod.marked = true);
        let is_marked = seen.is_none() || self.pods.get(&number).is_some_and(|pod| pod.marked);
        if is_marked && let Some(volume) = self.volumes.get_mut(&number) {
            volume.holds = from;
        }
    }

    /// Writes the record, unless the status was changed since it was read.
    fn save_record(&mut self, step: Step, seen: &Status) {
        if self.status != *seen {
            return self.history.note(Event::Conflict);
        }
        match step {
            Step::SaveRecord(RecordChange::Served(cluster_id)) => {
                self.status.served = seed(cluster_id);
            }
            Step::SaveRecord(RecordChange::Adoption(running)) => {
                self.status.served = seed(running.cluster_id);
                self.status.has_old = true;
            }
            Step::SaveRecord(RecordChange::AdoptionFinished) => {
                self.history.note(Event::Adopted);
                self.status.has_old = false;
            }
            Step::SaveRecord(RecordChange::Restore(restore)) => {
                if let RestoreCause::Recovery(recovery) = restore.cause {
                    self.status.recoveries = recovery;
                }
                self.status.restore = Some(restore);
            }
            Step::FinishRestore { cluster_id, number } => {
                self.history.note(Event::Restored);
                self.check_old_volumes();
                self.status.served = seed(cluster_id);
                self.status.members = BTreeMap::from([(number, true)]);
                self.status.unmanaged.clear();
                self.status.restore = None;
                self.finish_in_place();
                self.status.hibernation = None;
            }
            Step::SaveRecord(RecordChange::Hibernation(hibernation)) => {
                self.status.hibernation = hibernation;
            }
            Step::SaveRecord(RecordChange::InPlace(None)) => self.finish_in_place(),
            Step::SaveRecord(RecordChange::InPlace(record)) => self.status.in_place = record,
            Step::SaveRecord(RecordChange::Rollout(rollout)) => self.status.rollout = Some(rollout),
            Step::SaveRecord(RecordChange::RolloutFinished(_)) => {
                self.history.note(Event::TemplateRolledOut);
                self.status.rollout = None;
            }
            _ => self.status.restore = None,
        }
    }

    fn finish_in_place(&mut self) {
        let Some(it) = self.status.in_place.take() else { return };
        self.status.is_request_done = true;
        let saved = self.status.hibernation.as_ref().and_then(|it| it.backup.as_ref());
        match (it.failure, saved) {
            (None, Some(saved)) => self.status.undone = Some((it.target, saved.revision)),
            (None, None) => self.history.breach(Breach::DataDeleted),
            (Some(_), Some(_)) => self.history.note(Event::WentBack),
            (Some(_), None) => {}
        }
    }

    /// Records the number before the pod is created, unless the status was changed since it was read.
    fn reserve(&mut self, number: u32, role: PodRole, mode: Mode, mut report: Report) -> Operator {
        if self.status != report.seen {
            self.history.note(Event::Conflict);
            return Operator::Idle;
        }
        if self.is_quota_full() {
            self.history.note(Event::Refused);
            return Operator::Done(report);
        }
        self.check_first_member(&role);
        self.status.next_number = self.status.next_number.max(number + 1);
        report.seen = self.status.clone();
        Operator::Reserved { number, role, mode, report }
    }

    pub(crate) fn create(&mut self, number: u32, role: PodRole, mode: Mode) {
        if !self.history.use_number(number) {
            self.history.breach(Breach::NumberTwice);
        }
        self.create_volume(number, mode);
        let new = self.new_pod(role, mode);
        self.pods.entry(number).or_insert(new);
    }

    fn new_pod(&self, role: PodRole, mode: Mode) -> Pod {
        let is_restored = matches!(role, PodRole::Restored(_));
        Pod {
            role,
            stage: Stage::Pending,
            marked: false,
            terminating: false,
            shutting_down: None,
            has_service_labels: !is_restored,
            node: Node::Ready,
            template: self.spec.template,
            mode,
        }
    }

    /// A deletion may arrive after another operator has called off the stop of all members. That has the effect of a
    /// lost pod, as `docs/architecture.md` says.
    fn delete(&mut self, number: u32, seen: Option<&Pod>, seen_status: &Status, faults: u8) {
        let stops_all = |status: &Status| status.hibernation.as_ref().is_some_and(|it| it.ending);
        let is_late = stops_all(seen_status) && !stops_all(&self.status);
        let before = self.pods.get(&number).is_some_and(|pod| pod.terminating);
        self.change(number, seen, terminate);
        if !before && !is_late && self.pods.get(&number).is_some_and(|pod| pod.terminating) {
            self.check_deletion(number, faults);
        }
    }

    /// Changes the pod. The API server refuses it if the pod has changed, since its resource version is a precondition.
    fn change(&mut self, number: u32, seen: Option<&Pod>, change: impl FnOnce(&mut Pod)) {
        match self.pods.get_mut(&number) {
            Some(pod) if Some(&*pod) == seen => change(pod),
            Some(_) => self.history.note(Event::Conflict),
            None => {}
        }
    }

    /// Asks etcd for a change. The change must not cost the quorum, unless there was a fault after the operator read
    /// Kubernetes.
    fn ask(
        &mut self,
        from: Option<u32>,
        faults: u8,
        change: impl FnOnce(&mut Etcd, &BTreeMap<u32, Pod>) -> Result<(), Refused>,
    ) {
        let Self { etcd, pods, history, budget, .. } = self;
        let Some(etcd) = from.and_then(|seed| etcd.get_mut(&seed)) else { return };
        let had_quorum = etcd.has_quorum(pods);
        match change(etcd, pods) {
            Ok(()) => etcd.agree(pods),
            Err(Refused) => history.note(Event::Refused),
        }
        if had_quorum && !etcd.has_quorum(pods) && budget.faults() == faults {
            history.breach(Breach::QuorumBroken);
        }
    }
}

fn terminate(pod: &mut Pod) {
    pod.terminating = true;
    pod.shutting_down = None;
}

/// The first member of the etcd cluster with this ID.
fn seed(cluster_id: u64) -> Option<u32> {
    u32::try_from(cluster_id).ok()
}
