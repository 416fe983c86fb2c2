//! Volumes: when a member returns on its volume, and when a volume is deleted.

use planner::{NodeState, PodData, PodState, RecordChange, RestoreCause, Step};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::input::majority;
use crate::rules::{Planned, Rule, rules};

pub(crate) const RULES: &[Rule] = rules![
    a_volume_is_deleted_only_when_it_is_not_needed,
    a_member_returns_only_on_its_own_volume_and_only_if_nothing_runs_on_it,
    only_a_pod_that_ended_or_has_to_change_is_recreated,
    no_recovery_begins_while_a_majority_has_volumes,
];

/// Rule 3: the planner deletes only a volume without a member, and only while the members hold a healthy quorum.
fn a_volume_is_deleted_only_when_it_is_not_needed(input: &Planned) -> TestCaseResult {
    let Some(Step::DeleteVolume { number }) = input.step() else { return Ok(()) };
    let volume = input.observed.volumes.get(&number).expect("a volume");
    prop_assert!(!volume.terminating);
    prop_assert!(!input.observed.pods.contains_key(&number), "a pod uses it");
    if volume.holds.is_some() {
        let members = input.members().expect("a membership, since it holds data");
        prop_assert!(!members.numbers().contains(&number), "a member's volume");
        prop_assert!(input.healthy_voters() >= majority(input.voters().len()));
        prop_assert_eq!(input.observed.record.cluster_id, Some(members.cluster_id));
        prop_assert_eq!(&input.observed.record.restore, &None);
    }
    Ok(())
}

/// A volume is never used by two processes, by another member or by a later cluster.
fn a_member_returns_only_on_its_own_volume_and_only_if_nothing_runs_on_it(
    input: &Planned,
) -> TestCaseResult {
    let Some(Step::CreatePod { number, data: PodData::Volume { initial, marked } }) = input.step()
    else {
        return Ok(());
    };
    let volume = input.observed.volumes.get(&number).expect("a volume");
    prop_assert!(!volume.terminating && !input.observed.pods.contains_key(&number));
    prop_assert!(!input.observed.still_running.contains(&number));
    prop_assert!(initial.contains(&number));
    prop_assert!(marked || volume.holds.is_none(), "an empty volume would pass for a new one");
    let record = &input.observed.record;
    let seen = record.members.get(&number);
    prop_assert!(!seen.is_some_and(|seen| matches!(seen.node, NodeState::Away(_))));
    let is_member = input.members().is_some_and(|members| members.numbers().contains(&number));
    let is_known = seen.is_some() || volume.holds.is_some() && volume.holds == record.cluster_id;
    prop_assert!(is_member || is_known);
    let is_recovery = record.restore.as_ref().is_none_or(|it| it.cause != RestoreCause::Manual);
    prop_assert!(is_recovery && (number < input.first() || record.restore.is_none()));
    Ok(())
}

/// Rule 2: a running member gets another pod only in a rollout, when it shuts down or when it moves. `rollout` has
/// more rules for all three. An overdue member may lose its pod to make room for its successor.
fn only_a_pod_that_ended_or_has_to_change_is_recreated(input: &Planned) -> TestCaseResult {
    let Some(Step::RecreatePod { number, .. }) = input.step() else { return Ok(()) };
    let pod = input.observed.pods.get(&number).expect("a pod");
    let volume = input.observed.volumes.get(&number).expect("a volume");
    prop_assert!(!volume.terminating && !pod.terminating);
    let runs = matches!(pod.state, PodState::Running { .. });
    let recreating = input.observed.record.rollout.as_ref().and_then(|it| it.recreating);
    let is_upgraded = runs && recreating == Some(number);
    let is_moving = runs && input.sharing.moves == Some(number);
    let is_upgraded = is_upgraded || is_moving || pod.shutting_down;
    let has_ended = matches!(pod.state, PodState::Failed(_) | PodState::Outdated);
    prop_assert!(
        pod.node == NodeState::Gone || has_ended || is_upgraded || input.is_overdue(number)
    );
    prop_assert!(!input.observed.leaderless.contains_key(&number) || pod.node != NodeState::Gone);
    Ok(())
}

/// Rule 4.
fn no_recovery_begins_while_a_majority_has_volumes(input: &Planned) -> TestCaseResult {
    let Some(Step::SaveRecord(RecordChange::Restore(restore))) = input.step() else {
        return Ok(());
    };
    // A recovery that is under way continues with its next backup.
    match restore.cause {
        RestoreCause::Recovery(attempt) if attempt > input.observed.record.recoveries => {}
        RestoreCause::Recovery(_) | RestoreCause::Manual => return Ok(()),
    }
    let all = &input.observed.record.members;
    let voters: Vec<u32> = all.iter().filter(|it| it.1.voter).map(|it| *it.0).collect();
    let with_volume = voters.iter().filter(|number| input.observed.volumes.contains_key(number));
    let unmanaged_voters = input.observed.record.unmanaged.values().filter(|voter| **voter).count();
    prop_assert!(with_volume.count() < majority(voters.len() + unmanaged_voters));
    Ok(())
}
