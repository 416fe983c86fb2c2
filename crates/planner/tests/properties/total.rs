//! Every input gives a plan with a message, also at the ends of every range.

use jiff::{SignedDuration, Timestamp};
use planner::{NodeState, PodData, PodState, RecordChange, Requeue, Restore, RestoreStage, Step};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{TestCaseResult, TestRunner};

use crate::arbitrary::input;
use crate::config_of_one;
use crate::rules::{Planned, Rule, rules};

/// Times at which arithmetic overflows.
fn extreme_time() -> impl Strategy<Value = Timestamp> {
    prop_oneof![Just(Timestamp::MIN), Just(Timestamp::MAX), Just(Timestamp::UNIX_EPOCH)]
}

fn extreme_duration() -> impl Strategy<Value = SignedDuration> {
    prop_oneof![Just(SignedDuration::MIN), Just(SignedDuration::MAX), Just(SignedDuration::ZERO)]
}

pub(crate) const RULES: &[Rule] = rules![every_plan_has_a_message,];

fn every_plan_has_a_message(input: &Planned) -> TestCaseResult {
    let plan = input.plan();
    prop_assert!(!plan.message.trim().is_empty());
    prop_assert!(plan.step.is_none() || plan.requeue == Requeue::Soon);
    Ok(())
}

proptest! {
    #![proptest_config(config_of_one())]

    #[test]
    fn extreme_inputs_give_a_plan(
        mut input in input(),
        since in extreme_time(),
        now in extreme_time(),
        replace_after in extreme_duration(),
        size in prop_oneof![Just(0), Just(usize::MAX)],
        number in prop_oneof![Just(None), Just(Some(u32::MAX))],
    ) {
        input.now = now;
        input.desired.replace_after = replace_after;
        input.desired.size = size;
        for (index, pod) in input.observed.pods.values_mut().enumerate() {
            pod.state = match index % 3 {
                0 => PodState::Failed(since),
                1 => PodState::CrashLooping(since),
                _ => PodState::Running { ready: false, restarts: 1, since },
            };
            if index % 2 == 0 {
                pod.node = NodeState::Away(since);
            }
        }
        for outage in input.healing.outages.values_mut() {
            outage.since = since;
        }
        if let Some((used, pod)) = number.zip(input.observed.pods.pop_first()) {
            input.observed.pods.insert(used, pod.1);
            input.observed.record.next_number = used;
        }
        prop_assert!(!input.plan().message.is_empty());
    }
}

/// A rule about a step that is hardly ever planned would prove nothing.
#[test]
fn every_step_is_planned_in_many_cases() {
    let mut runner = TestRunner::deterministic();
    let mut planned = [0; 33];
    for _ in 0..40_000 {
        let input = input().new_tree(&mut runner).expect("a case").current();
        planned[kind(input.step().as_ref())] += 1;
    }
    assert!(planned.iter().all(|&times| times >= 10), "{planned:?}");
}

fn kind(step: Option<&Step>) -> usize {
    match step {
        // The spec never says hibernated here: `hibernation` counts these steps.
        None
        | Some(
            Step::SetFrozen(_)
            | Step::SaveRecord(RecordChange::Hibernation(_) | RecordChange::InPlace(_)),
        ) => 0,
        Some(Step::CreatePod { data: PodData::Empty, .. }) => 1,
        Some(Step::CreatePod { data: PodData::Members { instead_of: None, .. }, .. }) => 2,
        Some(Step::CreatePod { data: PodData::Members { instead_of: Some(_), .. }, .. }) => 32,
        Some(Step::MarkHasData { .. }) => 3,
        Some(Step::SaveRecord(RecordChange::Served(_))) => 4,
        Some(Step::DeletePod { .. }) => 5,
        Some(Step::AddLearner { .. }) => 6,
        Some(Step::PromoteLearner { .. }) => 7,
        Some(Step::RemoveMember { .. }) => 8,
        Some(Step::MoveLeader { .. }) => 9,
        Some(Step::CreatePod { data: PodData::Backup(_), .. }) => 10,
        Some(Step::SaveRecord(RecordChange::Restore(Restore {
            stage: RestoreStage::Saving { .. },
            ..
        }))) => 11,
        Some(Step::SaveRecord(RecordChange::Restore(_))) => 12,
        Some(Step::OrderBackup { member: Some(_), .. }) => 13,
        Some(Step::FinishRestore { .. }) => 14,
        Some(Step::SaveRecord(RecordChange::RecoveryCancelled)) => 15,
        Some(Step::SaveRecord(RecordChange::Rollout(_))) => 16,
        Some(Step::OrderBackup { member: None, .. }) => 17,
        Some(Step::SetImage { .. }) => 20,
        Some(Step::ConfirmImage { .. }) => 21,
        Some(Step::SaveRecord(RecordChange::RolloutFinished(_))) => 22,
        Some(Step::CreatePod { data: PodData::Volume { .. }, .. }) => 23,
        Some(Step::RecreatePod { .. }) => 24,
        Some(Step::DeleteVolume { .. }) => 25,
        Some(Step::Compact { .. }) => 26,
        Some(Step::Defragment { .. }) => 27,
        Some(Step::RemoveOldMember { .. }) => 28,
        Some(Step::SaveRecord(RecordChange::Adoption(_))) => 29,
        Some(Step::SaveRecord(RecordChange::AdoptionFinished)) => 30,
        Some(Step::SetSourceFrozen(_)) => 31,
        Some(Step::ClearAlarm(_)) => 18,
        Some(Step::SaveRecord(RecordChange::FailedTemplate(_))) => 19,
    }
}
