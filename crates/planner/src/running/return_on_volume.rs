//! Members whose pod is gone and whose volume is there return on the volume.
//!
//! For etcd such a member was only down. So the membership does not change and no quorum is needed. Only pods that have
//! ended are deleted. The guard refuses a volume that should hold data and is empty. A pod that may still run on a node
//! that is away is not started elsewhere.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::members::cluster_view::ClusterView;
use crate::members::health::{MemberHealth, ReturnStep, return_step};
use crate::values::desired::Desired;
use crate::values::observed::{Member, MemberVolume, Observed, PodState};
use crate::values::plan::{Phase, Plan, PlannedStep, PodData, Step};

/// Lets one member return while a quorum answers.
pub(crate) fn step(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let is_to_return = |member: &&Member| matches!(view.health(member), MemberHealth::Return(_));
    let member = view.managed().find(is_to_return)?;
    let number = member.number?;
    let volume = view.observed.volumes.get(&number)?;
    let mut initial = view.numbers();
    initial.insert(number);
    let due = return_step(view.observed, number, view.now)?;
    let marked = member.started || volume.holds.is_some();
    Some(planned(view.desired, view.observed, due, number, initial, marked))
}

/// Lets one member with a number below `first` return while no quorum answers. The record names it, or its volume holds
/// this cluster's data.
pub(crate) fn without_quorum(
    desired: &Desired,
    observed: &Observed,
    first: u32,
    now: Timestamp,
) -> Option<Plan> {
    let record = &observed.record;
    let mut volumes = observed
        .volumes
        .range(..first)
        .filter(|(number, volume)| is_of(observed, **number, volume));
    let (number, volume, due) = volumes.find_map(|(&number, volume)| {
        Some((number, volume, return_step(observed, number, now)?))
    })?;
    let mut initial: BTreeSet<u32> = record.members.keys().copied().collect();
    initial.insert(number);
    let is_voter = record.members.get(&number).is_some_and(|seen| seen.voter);
    let marked = is_voter || volume.holds.is_some();
    let (step, why) = planned(desired, observed, due, number, initial, marked);
    let phase = if record.restore.is_some() { Phase::Recovering } else { Phase::NoQuorum };
    Some(Plan::act(phase, step, why))
}

/// Whether the volume belongs to the recorded cluster.
fn is_of(observed: &Observed, number: u32, volume: &MemberVolume) -> bool {
    let record = &observed.record;
    match volume.holds {
        Some(_) => volume.holds == record.cluster_id,
        None => record.members.contains_key(&number),
    }
}

fn planned(
    desired: &Desired,
    observed: &Observed,
    due: ReturnStep,
    number: u32,
    initial: BTreeSet<u32>,
    marked: bool,
) -> PlannedStep {
    let name = desired.cluster.member(number);
    match due {
        ReturnStep::CreatePod => {
            let why = format!("creating pod {name} on its volume");
            (Step::CreatePod { number, data: PodData::Volume { initial, marked } }, why)
        }
        ReturnStep::DeletePod => {
            let is_outdated =
                observed.pods.get(&number).is_some_and(|pod| pod.state == PodState::Outdated);
            let what = if is_outdated { "was created from an earlier spec" } else { "has ended" };
            let why = format!("deleting pod {name}, which {what}; it will return on its volume");
            (Step::RecreatePod { number, image: None }, why)
        }
    }
}
