//! Decides from evidence whether the quorum is lost for good.
//!
//! A voter that does not answer is not gone. It is gone when its pod is deleted and its node is ready or gone, when its
//! node is gone, or when its guard found no data. While its PVC exists, it is never gone. Every other
//! pod that may hold data is a survivor. That includes learners and pods that the record does not know, since the
//! record may be a few steps behind.

use std::cmp::Reverse;

use crate::members::unmanaged::UnmanagedMembers;
use crate::values::backups::DataPosition;
use crate::values::desired::Desired;
use crate::values::node::NodeState;
use crate::values::observed::{MemberPod, MemberVolume, Observed, PodState, quorum};

/// The voters and the survivors of a cluster whose quorum does not answer.
pub(crate) struct QuorumLoss {
    /// The number of voters in the last confirmed membership.
    pub(crate) voters: usize,
    /// The voters whose data is gone.
    pub(crate) gone: Vec<u32>,
    /// The other voters.
    pub(crate) left: Vec<u32>,
    /// A voter counts as gone although its node cannot be read.
    pub(crate) is_presumed: bool,
    /// The managed members that may hold data.
    pub(crate) survivors: Vec<Survivor>,
    /// The unmanaged members.
    pub(crate) unmanaged: UnmanagedMembers,
}

/// A member that may hold data.
#[derive(Clone, Copy)]
pub(crate) struct Survivor {
    pub(crate) number: u32,
    /// How far its data goes; none if it does not answer.
    pub(crate) position: Option<DataPosition>,
    /// It was a voter.
    is_voter: bool,
}

/// The state of a member's data.
#[derive(PartialEq, Eq)]
enum DataState {
    Left,
    Gone,
    /// The pod is gone, and its node cannot be read.
    Presumed,
}

impl QuorumLoss {
    /// Considers the recorded members and all pods below `first`.
    pub(crate) fn of(desired: &Desired, observed: &Observed, first: u32) -> Self {
        Self::with_unmanaged(UnmanagedMembers::of(desired, &observed.record), observed, first)
    }

    fn with_unmanaged(unmanaged: UnmanagedMembers, observed: &Observed, first: u32) -> Self {
        let mut loss = Self {
            voters: unmanaged.voters(),
            gone: Vec::new(),
            left: Vec::new(),
            is_presumed: false,
            survivors: Vec::new(),
            unmanaged,
        };
        for (&number, seen) in &observed.record.members {
            let pod = observed.pods.get(&number);
            let volume = observed.volumes.get(&number);
            let still_runs = observed.still_running.contains(&number);
            let state = data_state(pod, volume, &seen.node, still_runs);
            if seen.voter {
                loss.voters += 1;
                loss.is_presumed |= state == DataState::Presumed;
                let list = if state == DataState::Left { &mut loss.left } else { &mut loss.gone };
                list.push(number);
            }
            // Voters are always marked. A learner without the mark has not started.
            let has_run = seen.voter || pod.is_none_or(|pod| may_hold_data(pod, volume));
            if state == DataState::Left && has_run {
                loss.add_survivor(observed, number, seen.voter);
            }
        }
        let unknown = |number: &u32| !observed.record.members.contains_key(number);
        for (&number, pod) in observed.pods.range(..first).filter(|(number, _)| unknown(number)) {
            if may_hold_data(pod, observed.volumes.get(&number)) {
                loss.add_survivor(observed, number, false);
            }
        }
        let unused = |number: &u32| unknown(number) && !observed.pods.contains_key(number);
        for (&number, volume) in
            observed.volumes.range(..first).filter(|(number, _)| unused(number))
        {
            if volume.holds.is_some() && volume.holds == observed.record.cluster_id {
                loss.add_survivor(observed, number, false);
            }
        }
        loss
    }

    fn add_survivor(&mut self, observed: &Observed, number: u32, is_voter: bool) {
        let extent = observed.leaderless.get(&number).copied();
        self.survivors.push(Survivor { number, position: extent, is_voter });
    }

    /// Whether a majority of the voters is gone.
    pub(crate) fn is_lost(&self) -> bool {
        let left = self.left.len() + self.unmanaged.voters_left();
        self.knows_voters() && left < quorum(self.voters)
    }

    /// Whether the record names any voter.
    pub(crate) fn knows_voters(&self) -> bool {
        !self.gone.is_empty() || !self.left.is_empty()
    }

    /// Whether no member may hold data.
    pub(crate) fn has_no_survivor(&self) -> bool {
        self.survivors.is_empty() && !self.unmanaged.are_left()
    }

    /// The survivor with the most data; of equal ones a voter, then the lowest number. It is certain only after all
    /// have answered.
    pub(crate) fn with_most_data(&self) -> Option<&Survivor> {
        self.survivors.iter().max_by_key(|s| (s.position, s.is_voter, Reverse(s.number)))
    }

    /// The survivors that do not answer.
    pub(crate) fn unreachable(&self) -> impl Iterator<Item = u32> {
        self.survivors.iter().filter(|s| s.position.is_none()).map(|s| s.number)
    }

    /// The value with which a person approves the loss of these members. Numbers are used once, so no later loss has
    /// the same value.
    pub(crate) fn identity(&self, desired: &Desired) -> String {
        let names: Vec<String> = self.gone.iter().map(|n| desired.cluster.member(*n)).collect();
        names.join(",")
    }

    /// The first part of every message about this loss.
    pub(crate) fn message(&self, desired: &Desired) -> String {
        let own = self.gone.iter().map(|number| desired.cluster.member(*number));
        let gone: Vec<String> = own.chain(self.unmanaged.lost()).collect();
        format!(
            "quorum is lost: {} of {} voters are gone with their data ({})",
            gone.len(),
            self.voters,
            gone.join(", ")
        )
    }
}

/// Which value of the annotation [`APPROVAL`] approves a recovery from what was seen; none
/// while there is nothing to recover from.
pub fn approval(desired: &Desired, observed: &Observed) -> Option<String> {
    let loss = QuorumLoss::of(desired, observed, u32::MAX);
    (observed.trusted_membership().is_err() && loss.is_lost()).then(|| loss.identity(desired))
}

/// Whether the quorum is lost and no managed member may hold data.
pub fn is_all_lost(observed: &Observed) -> bool {
    let loss = QuorumLoss::with_unmanaged(
        UnmanagedMembers::all_declared_lost(&observed.record),
        observed,
        u32::MAX,
    );
    observed.trusted_membership().is_err() && loss.is_lost() && loss.has_no_survivor()
}

/// While the PVC exists, its data counts as there.
fn data_state(
    pod: Option<&MemberPod>,
    volume: Option<&MemberVolume>,
    last_node: &NodeState,
    still_runs: bool,
) -> DataState {
    match (pod, last_node) {
        (_, _) if volume.is_some() => DataState::Left,
        (None, _) if still_runs => DataState::Left,
        (Some(pod), _) if may_hold_data_as_member(pod, None) => DataState::Left,
        (Some(_), _) | (None, NodeState::Ready | NodeState::Gone) => DataState::Gone,
        // A pod that was deleted from a node that is away may still run there.
        (None, NodeState::Away(_)) => DataState::Left,
        (None, NodeState::Unknown) => DataState::Presumed,
    }
}

fn may_hold_data_as_member(pod: &MemberPod, volume: Option<&MemberVolume>) -> bool {
    let is_lost = pod.state == PodState::DataLost || pod.node == NodeState::Gone;
    let never_had_any = matches!(pod.state, PodState::RestoreRefused(_));
    !never_had_any && (volume.is_some() || !is_lost)
}

/// Whether etcd has run in this pod, so that its data may be the last copy.
fn may_hold_data(pod: &MemberPod, volume: Option<&MemberVolume>) -> bool {
    let never_ran =
        matches!(pod.state, PodState::Pending(_) | PodState::Outdated | PodState::Gated)
            && !pod.marked;
    may_hold_data_as_member(pod, volume) && !never_ran
}
