//! Decides from evidence whether the quorum is lost for good.
//!
//! A voter that does not answer is not gone. It is gone when its pod is deleted and its node is ready, when its node is
//! gone, or when its guard found no data. It is never gone while its etcd answers without a pod, or while its PVC
//! exists, even an empty one: a person may still put the data back. Every other pod or volume that may hold data is a
//! survivor. That includes learners and those that the record does not know, since it may be a few steps behind.

use std::cmp::Reverse;

use crate::members::descriptions::few;
use crate::members::unmanaged::UnmanagedMembers;
use crate::values::backups::DataPosition;
use crate::values::desired::Desired;
use crate::values::node::NodeState;
use crate::values::observed::{MemberPod, MemberVolume, Observed, PodState, quorum};

/// The value of `first_restored` when no restore is under way. It is above all member numbers, so no member counts as
/// created by a restore.
pub(crate) const NO_RESTORE: u32 = u32::MAX;

/// The voters and the survivors of a cluster whose quorum does not answer.
pub(crate) struct QuorumLoss {
    /// The number of voters in the last confirmed membership.
    pub(crate) voters: usize,
    /// The numbers of the managed voters whose data is gone.
    pub(crate) gone: Vec<u32>,
    /// The numbers of the managed voters that may still have their data.
    pub(crate) left: Vec<u32>,
    /// At least one voter is only presumed gone: its pod is deleted, but the operator has no right to read its node.
    /// It counts among the `gone`, but a recovery then needs a person's approval.
    pub(crate) is_presumed: bool,
    /// The managed members that may hold data. Unlike `left`, this includes learners and unrecorded members.
    pub(crate) survivors: Vec<Survivor>,
    /// Each may hold data until a person declares it lost.
    pub(crate) unmanaged: UnmanagedMembers,
}

/// A member that may hold data.
#[derive(Clone, Copy)]
pub(crate) struct Survivor {
    pub(crate) number: u32,
    /// How far its data goes, by revision and then by Raft index. `None` if it does not answer, or still sees a leader.
    pub(crate) position: Option<DataPosition>,
    /// It was a voter.
    is_voter: bool,
}

#[derive(PartialEq, Eq)]
enum DataState {
    MayExist,
    Gone,
    /// The pod is gone, and its node cannot be read.
    PresumedGone,
}

impl QuorumLoss {
    /// Assesses the recorded members, and the unrecorded pods and volumes with numbers below `first_restored`. Those
    /// from that number on were created by the running restore. Without a restore, pass [`NO_RESTORE`].
    pub(crate) fn of(desired: &Desired, observed: &Observed, first_restored: u32) -> Self {
        Self::with_unmanaged(
            UnmanagedMembers::of(desired, &observed.record),
            observed,
            first_restored,
        )
    }

    fn with_unmanaged(
        unmanaged: UnmanagedMembers,
        observed: &Observed,
        first_restored: u32,
    ) -> Self {
        let mut loss = Self {
            voters: unmanaged.voters(),
            gone: Vec::new(),
            left: Vec::new(),
            is_presumed: false,
            survivors: Vec::new(),
            unmanaged,
        };
        for (&number, recorded) in &observed.record.members {
            let pod = observed.pods.get(&number);
            let volume = observed.volumes.get(&number);
            let still_runs = observed.still_running.contains(&number);
            let state = data_state(pod, volume, &recorded.node, still_runs);
            if recorded.voter {
                loss.voters += 1;
                loss.is_presumed |= state == DataState::PresumedGone;
                let list =
                    if state == DataState::MayExist { &mut loss.left } else { &mut loss.gone };
                list.push(number);
            }
            // A voter has always run. A learner may never have started etcd, but only its pod can show that.
            let has_run = recorded.voter || pod.is_none_or(|pod| may_hold_data(pod, volume));
            if state == DataState::MayExist && has_run {
                loss.add_survivor(observed, number, recorded.voter);
            }
        }
        // Only the record shows who votes, so the remaining survivors do not count as voters.
        let is_voter = false;
        // Pods that the record does not know yet.
        let is_unrecorded = |number: &u32| !observed.record.members.contains_key(number);
        for (&number, pod) in
            observed.pods.range(..first_restored).filter(|(number, _)| is_unrecorded(number))
        {
            if may_hold_data(pod, observed.volumes.get(&number)) {
                loss.add_survivor(observed, number, is_voter);
            }
        }
        // Volumes with this cluster's data that have neither a pod nor an entry in the record.
        let is_orphaned =
            |number: &u32| is_unrecorded(number) && !observed.pods.contains_key(number);
        for (&number, volume) in
            observed.volumes.range(..first_restored).filter(|(number, _)| is_orphaned(number))
        {
            if volume.holds.is_some() && volume.holds == observed.record.cluster_id {
                loss.add_survivor(observed, number, is_voter);
            }
        }
        loss
    }

    fn add_survivor(&mut self, observed: &Observed, number: u32, is_voter: bool) {
        // `leaderless` omits a member that sees a leader, since a quorum may be serving that the operator cannot reach.
        let position = observed.leaderless.get(&number).copied();
        self.survivors.push(Survivor { number, position, is_voter });
    }

    /// Whether too few voters are left for a quorum. False if the record names no managed voter, because an unknown
    /// membership is no evidence of a loss.
    pub(crate) fn is_lost(&self) -> bool {
        let left = self.left.len() + self.unmanaged.voters_left();
        self.knows_voters() && left < quorum(self.voters)
    }

    /// Whether the record names any managed voter.
    pub(crate) fn knows_voters(&self) -> bool {
        !self.gone.is_empty() || !self.left.is_empty()
    }

    pub(crate) fn has_no_survivor(&self) -> bool {
        self.survivors.is_empty() && !self.unmanaged.are_left()
    }

    /// The survivor with the most data; of equal ones a voter, because a learner serves fewer requests. The lowest
    /// number only makes the choice repeatable. Any survivor that answers ranks above those that do not, so the choice
    /// is certain only after all have answered.
    pub(crate) fn with_most_data(&self) -> Option<&Survivor> {
        self.survivors
            .iter()
            .max_by_key(|survivor| (survivor.position, survivor.is_voter, Reverse(survivor.number)))
    }

    /// The survivors that are not being deleted. For one without a pod, its volume decides.
    pub(crate) fn staying(&self, observed: &Observed) -> impl Iterator<Item = &Survivor> {
        self.survivors.iter().filter(|it| match observed.pods.get(&it.number) {
            Some(pod) => !pod.is_about_to_end(),
            None => observed.volumes.get(&it.number).is_none_or(|volume| !volume.terminating),
        })
    }

    /// The survivors without a known position: they do not answer, or still see a leader.
    pub(crate) fn unreachable(&self) -> impl Iterator<Item = u32> {
        self.survivors
            .iter()
            .filter(|survivor| survivor.position.is_none())
            .map(|survivor| survivor.number)
    }

    /// The value of the annotation with which a person approves a recovery from this loss: the names of the lost
    /// managed voters. Names are never reused, so it approves no later loss.
    pub(crate) fn approval_value(&self, desired: &Desired) -> String {
        let names: Vec<String> =
            self.gone.iter().map(|number| desired.cluster.member(*number)).collect();
        names.join(",")
    }

    /// The first part of every message about this loss.
    pub(crate) fn message(&self, desired: &Desired) -> String {
        let managed = self.gone.iter().map(|number| desired.cluster.member(*number));
        let gone: Vec<String> = managed.chain(self.unmanaged.lost()).collect();
        format!("quorum is lost: the data of {} is gone", few(&gone))
    }
}

/// The value of the annotation [`crate::APPROVAL`] that approves a recovery now. `None` unless the quorum is lost.
pub fn approval(desired: &Desired, observed: &Observed) -> Option<String> {
    let loss = QuorumLoss::of(desired, observed, NO_RESTORE);
    // There is a trusted membership only while a quorum of this cluster answers.
    (observed.trusted_membership().is_err() && loss.is_lost()).then(|| loss.approval_value(desired))
}

/// Whether the quorum is lost and no managed member may hold data. All unmanaged members count as lost here,
/// because the operator uses the answer only to look for a backup. The recovery itself still waits for them.
pub fn is_all_lost(observed: &Observed) -> bool {
    let loss = QuorumLoss::with_unmanaged(
        UnmanagedMembers::all_declared_lost(&observed.record),
        observed,
        NO_RESTORE,
    );
    observed.trusted_membership().is_err() && loss.is_lost() && loss.has_no_survivor()
}

/// Decides whether a recorded member's data still exists. `last_node` is where its pod ran, and `still_runs` says that
/// its etcd answers without a pod.
fn data_state(
    pod: Option<&MemberPod>,
    volume: Option<&MemberVolume>,
    last_node: &NodeState,
    still_runs: bool,
) -> DataState {
    match (pod, last_node) {
        (_, _) if volume.is_some() => DataState::MayExist,
        (None, _) if still_runs => DataState::MayExist,
        (Some(pod), _) if may_hold_data_if_started(pod, volume) => DataState::MayExist,
        (Some(_), _) | (None, NodeState::Ready | NodeState::Gone) => DataState::Gone,
        // A pod that was deleted from a node that is away may still run there.
        (None, NodeState::Away(_)) => DataState::MayExist,
        (None, NodeState::Unknown) => DataState::PresumedGone,
    }
}

/// Whether this pod or its volume may hold data, assuming that etcd has run in it.
fn may_hold_data_if_started(pod: &MemberPod, volume: Option<&MemberVolume>) -> bool {
    // `DataLost`: the guard found no data, or the PVC is gone. `RestoreRefused`: the pod could not restore its backup.
    let is_lost = pod.state == PodState::DataLost || pod.node == NodeState::Gone;
    let never_had_any = matches!(pod.state, PodState::RestoreRefused(_));
    !never_had_any && (volume.is_some() || !is_lost)
}

/// Whether etcd may have run in this pod, and its data may still exist.
fn may_hold_data(pod: &MemberPod, volume: Option<&MemberVolume>) -> bool {
    // etcd does not run in these states: the pod is starting, is down and has an outdated template, or is held by the
    // guard (`Gated`). The mark shows whether etcd has run earlier.
    let never_ran =
        matches!(pod.state, PodState::Pending(_) | PodState::Outdated | PodState::Gated)
            && !pod.marked;
    may_hold_data_if_started(pod, volume) && !never_ran
}
