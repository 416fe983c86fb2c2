//! Gives a member a new pod on its existing volume, after its pod has ended or was deleted.
//!
//! For etcd such a member was only down, so the membership does not change and no quorum is needed. A pod that may
//! still run on a node that is not Ready is not started elsewhere.

use std::collections::BTreeSet;

use crate::members::cluster_view::ClusterView;
use crate::members::health::{MemberHealth, ReturnStep, return_step};
use crate::running::succession;
use crate::values::desired::Desired;
use crate::values::input::Input;
use crate::values::observed::{Member, MemberVolume, Observed, PodState};
use crate::values::plan::{Phase, Plan, PlannedStep, PodData, Step};
use crate::values::prospect::Prospect;

/// Lets one member return while a quorum answers. A learner whose deadline has passed is left to be removed.
pub(crate) fn step(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let is_to_return = |member: &&Member| {
        matches!(view.health(member), MemberHealth::Return(_))
            && view.prospect(member) != Some(Prospect::Removed)
            && !succession::yields_its_node(view, member)
    };
    let member = view.managed().find(is_to_return)?;
    let number = member.number?;
    let volume = view.observed.volumes.get(&number)?;
    let initial = view.numbers();
    // Never `None`: the health is `Return` only if there is such a step, so `find` has skipped members without one.
    let next_step = return_step(view.observed, number, view.now)?;
    // A member that has ever started has written data, even if its volume does not record that yet.
    let marked = member.started || volume.holds.is_some();
    Some(build_step(view.desired, view.observed, next_step, number, initial, marked))
}

/// Lets one member return while no quorum answers, using the membership that the status records. Members from
/// `first_restored` on were created by a running restore, and are left to it.
pub(crate) fn without_quorum(input: &Input, first_restored: u32) -> Option<Plan> {
    let &Input { ref desired, ref observed, now, .. } = input;
    let record = &observed.record;
    let mut volumes = observed
        .volumes
        .range(..first_restored)
        .filter(|(number, volume)| belongs_to_cluster(observed, **number, volume));
    let (number, volume, next_step) = volumes.find_map(|(&number, volume)| {
        Some((number, volume, return_step(observed, number, now)?))
    })?;
    let mut initial: BTreeSet<u32> = record.members.keys().copied().collect();
    initial.insert(number);
    let is_voter = record.members.get(&number).is_some_and(|recorded| recorded.voter);
    // A voter has had data, even if its volume does not record that yet.
    let marked = is_voter || volume.holds.is_some();
    let (step, why) = build_step(desired, observed, next_step, number, initial, marked);
    let phase = if record.restore.is_some() { Phase::Recovering } else { Phase::NoQuorum };
    Some(Plan::act(phase, step, why))
}

fn belongs_to_cluster(observed: &Observed, number: u32, volume: &MemberVolume) -> bool {
    let record = &observed.record;
    match volume.holds {
        Some(_) => volume.holds == record.cluster_id,
        // The ID is noted only after the member has started, so its volume may have data without it.
        None => record.members.contains_key(&number),
    }
}

/// Builds the step and its message. A new pod gets the member numbers `initial` as its `--initial-cluster`.
/// `RecreatePod` only deletes the pod, and keeps the volume. With `image: None`, the member keeps its image.
fn build_step(
    desired: &Desired,
    observed: &Observed,
    next_step: ReturnStep,
    number: u32,
    initial: BTreeSet<u32>,
    marked: bool,
) -> PlannedStep {
    let name = desired.cluster.member(number);
    match next_step {
        ReturnStep::CreatePod => {
            let why = format!("creating pod {name} on its volume");
            (Step::CreatePod { number, data: PodData::Volume { initial, marked } }, why)
        }
        ReturnStep::RecreatePod => {
            let is_outdated =
                observed.pods.get(&number).is_some_and(|pod| pod.state == PodState::Outdated);
            let what = if is_outdated { "was created from an earlier spec" } else { "has ended" };
            let why = format!("deleting pod {name}, which {what}; it will return on its volume");
            (Step::RecreatePod { number, image: None }, why)
        }
    }
}
