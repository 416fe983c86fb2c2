//! Clusters that hibernate: no member ends while its data may be the last copy.

use std::collections::BTreeSet;

use planner::{Archive, Hibernation, MemberVolume, Membership, OrderState, RecordChange, Step};
use proptest::collection::btree_set;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{TestCaseResult, TestRunner};

use crate::input::Input;
use crate::plausible::{backup, plausible};
use crate::rules::{Planned, Rule, rules};

/// The last revision of the clusters.
const REVISION: i64 = 100;

/// A cluster whose spec says hibernated, at any point on the way, with a last backup that may lack something.
pub(crate) fn hibernating() -> BoxedStrategy<Input> {
    let flags = (any::<[bool; 4]>(), prop::bool::weighted(0.8), prop::bool::weighted(0.8));
    let frozen =
        prop_oneof![2 => Just((0..9).collect::<BTreeSet<u32>>()), 1 => btree_set(0..9u32, 0..9)];
    (plausible(), flags, frozen, REVISION - 1..=REVISION)
        .prop_map(|(mut input, (flags, is_stored, answers), frozen, revision)| {
            let [has_begun, ending, has_volumes, is_ordered] = flags;
            let stored = backup(revision);
            input.desired.hibernated = true;
            let began = input.now;
            let observed = &mut input.observed;
            observed.space.revision = REVISION;
            observed.space.frozen = frozen;
            observed.space.auth_revision = Some(1);
            let backups = if is_stored { vec![stored.clone()] } else { Vec::new() };
            let order = if is_ordered && is_stored {
                OrderState::Stored(stored.clone())
            } else {
                OrderState::None
            };
            observed.archive = Archive::Known { backups, unusable: Vec::new(), order };
            if has_volumes {
                let holds = observed.record.cluster_id;
                let volume =
                    MemberVolume { terminating: false, holds, node_away: None, is_closed: false };
                // One of them is being deleted.
                let one = |&number: &u32| {
                    (number, MemberVolume { terminating: number == 2, ..volume.clone() })
                };
                observed.volumes = observed.record.members.keys().map(one).collect();
            }
            let backup = (ending && !has_volumes).then_some(stored);
            let hibernation = Hibernation { began, order: 0, ending, backup, auth_revision: None };
            observed.record.hibernation = has_begun.then_some(hibernation);
            if !answers {
                observed.membership = Membership::Unknown;
            }
            input
        })
        .boxed()
}

pub(crate) const RULES: &[Rule] =
    rules![a_hibernating_member_ends_only_if_its_data_is_stored_or_on_a_volume,];

/// Rule 3.
fn a_hibernating_member_ends_only_if_its_data_is_stored_or_on_a_volume(
    input: &Planned,
) -> TestCaseResult {
    let observed = &input.observed;
    let is_ending = observed.record.hibernation.as_ref().filter(|it| it.ending);
    let Some(hibernation) = is_ending.filter(|_| !input.desired.paused) else { return Ok(()) };
    match input.step() {
        Some(Step::DeletePod { .. }) => {
            let backup = hibernation.backup.as_ref().expect("a backup");
            prop_assert!(observed.archive.backups().contains(backup));
            if input.members().is_some() {
                prop_assert!(backup.revision >= REVISION);
                let answer = |number: u32| observed.space.frozen.contains(&number);
                let mut voters = input.voters().into_iter().filter(|voter| voter.healthy);
                prop_assert!(voters.all(|voter| voter.number.is_some_and(answer)));
            }
        }
        Some(Step::RecreatePod { number, .. }) => {
            let volume = observed.volumes.get(&number).expect("a volume");
            prop_assert!(!volume.terminating);
        }
        step => {
            let is_record =
                matches!(step, None | Some(Step::SaveRecord(RecordChange::Hibernation(_))));
            prop_assert!(is_record, "{step:?}");
        }
    }
    Ok(())
}

#[test]
fn every_step_of_a_hibernation_is_planned_in_many_cases() {
    let mut runner = TestRunner::deterministic();
    let mut planned = [0; 5];
    for _ in 0..5_000 {
        let input = hibernating().new_tree(&mut runner).expect("a case").current();
        let kind = match input.step() {
            Some(Step::SetFrozen(true)) => 0,
            Some(Step::OrderBackup { member: None, .. }) => 1,
            Some(Step::SaveRecord(RecordChange::Hibernation(_))) => 2,
            Some(Step::DeletePod { .. }) => 3,
            Some(Step::RecreatePod { .. }) => 4,
            _ => continue,
        };
        planned[kind] += 1;
    }
    assert!(planned.iter().all(|&times| times >= 10), "{planned:?}");
}
