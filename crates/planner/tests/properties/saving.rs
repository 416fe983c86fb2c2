//! When a recovery may count data as stored.

use planner::{Archive, OrderState, RecordChange, RestoreStage, Step};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::recovery::is_in;
use crate::rules::{Planned, Rule, rules};

pub(crate) const RULES: &[Rule] =
    rules![a_survivor_counts_as_saved_only_once_all_its_data_is_stored,];

/// Rule 5: the sidecar must report the backup as stored, and it must have all data that the survivor reports.
fn a_survivor_counts_as_saved_only_once_all_its_data_is_stored(input: &Planned) -> TestCaseResult {
    let Some(Step::SaveRecord(RecordChange::Restore(restore))) = input.step() else {
        return Ok(());
    };
    let RestoreStage::Restoring { saved: Some(saved), .. } = restore.stage else { return Ok(()) };
    let before = input.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(RestoreStage::Saving { survivor, .. }) = before else { return Ok(()) };
    let held = input.observed.leaderless.get(survivor);
    prop_assert!(held.is_none_or(|held| is_in(*held, &saved)), "it holds more by now");
    let Archive::Known { order: OrderState::Stored(stored), .. } = &input.observed.archive else {
        return Err(TestCaseError::fail("nothing is stored"));
    };
    prop_assert_eq!(stored, &saved);
    Ok(())
}
