//! The rules of a recovery and of a restore.

use std::collections::BTreeSet;

use planner::{
    Archive, BackupRef, DataPosition, Membership, NodeState, PodData, PodRole, QuorumLossPolicy,
    RecordChange, Restore, RestoreCause, RestoreSource, RestoreStage, Step, UnusableBackup,
};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::arbitrary::input;
use crate::input::{Input, majority};
use crate::quorum_loss::{gone, quorum_lost, unmanaged};
use crate::rules::{Planned, Rule, rules};

/// Any input. Most are clusters that have lost their quorum.
pub(crate) fn any_input() -> BoxedStrategy<Input> {
    prop_oneof![3 => quorum_lost(), 1 => input()].boxed()
}

fn voters(input: &Input) -> BTreeSet<u32> {
    let members = input.observed.record.members.iter();
    members.filter(|(_, seen)| seen.voter).map(|(number, _)| *number).collect()
}

/// Rule 4, by counting voters.
fn is_lost(input: &Input) -> bool {
    let (voters, gone) = (voters(input), gone(input));
    let unmanaged_voters = input.observed.record.unmanaged.values().filter(|voter| **voter).count();
    let unmanaged_left = unmanaged(input).iter().filter(|(_, voter)| *voter).count();
    let left = voters.difference(&gone).count() + unmanaged_left;
    !voters.is_empty() && left < majority(voters.len() + unmanaged_voters)
}

/// Whether this backup has all data of a member. Backups of earlier versions have no index of the log.
pub(crate) fn is_in(held: DataPosition, backup: &BackupRef) -> bool {
    let is_applied = || backup.applied.is_none_or(|applied| held.applied <= applied);
    held.revision < backup.revision || held.revision == backup.revision && is_applied()
}

/// A recovery that the record does not have yet.
fn begun(input: &Planned) -> Option<Restore> {
    let Some(Step::SaveRecord(RecordChange::Restore(restore))) = input.step() else { return None };
    let RestoreCause::Recovery(attempt) = restore.cause else { return None };
    (attempt > input.observed.record.recoveries).then_some(restore)
}

/// Whether it is the backup from which the cluster was created. That counts only while the cluster has no backup of its
/// own.
fn is_origin(input: &Input, backup: &BackupRef) -> bool {
    let known =
        matches!(&input.observed.archive, Archive::Known { backups, .. } if backups.is_empty());
    let found = matches!(&input.source, RestoreSource::Found { backup: it } if it == backup);
    known && found && input.desired.from_backup
}

fn listed(input: &Input) -> &[BackupRef] {
    match &input.observed.archive {
        Archive::Known { backups, .. } => backups,
        _ => &[],
    }
}

/// Backups with a higher revision that cannot be restored.
fn newer_unusable<'a>(
    input: &'a Input,
    than: &'a BackupRef,
) -> impl Iterator<Item = &'a UnusableBackup> {
    let unusable = match &input.observed.archive {
        Archive::Known { unusable, .. } => unusable.as_slice(),
        _ => &[],
    };
    unusable.iter().filter(|one| one.revision > than.revision)
}

/// Pods and members from before this restore that may hold data.
fn survivors(input: &Input) -> BTreeSet<u32> {
    let first = input.first();
    let pods = &input.observed.pods;
    let gone = gone(input);
    let has_run =
        |number: &u32, voter| voter || !pods.contains_key(number) || input.holds_data(*number);
    let recorded = input.observed.record.members.iter().filter_map(|(number, seen)| {
        (!gone.contains(number) && has_run(number, seen.voter)).then_some(*number)
    });
    let others = pods.keys().copied().filter(|number| *number < first && input.holds_data(*number));
    let record = &input.observed.record;
    // Volumes of this cluster without a pod and without a recorded member.
    let volumes = input.observed.volumes.iter().filter_map(|(number, volume)| {
        let is_unused = !record.members.contains_key(number) && !pods.contains_key(number);
        let is_ours = volume.holds.is_some() && volume.holds == record.cluster_id;
        (*number < first && is_unused && is_ours).then_some(*number)
    });
    recorded.chain(others).chain(volumes).collect()
}

/// Whether this backup was read back, and either the store has all data of this survivor or the user has given it up.
fn is_replaced_by(input: &Input, number: u32, backup: &BackupRef) -> bool {
    let Some(read) = input.read_back.as_ref().filter(|read| read.backup == backup.id) else {
        return false;
    };
    let is_stored = input.observed.leaderless.get(&number).is_some_and(|held| {
        let has_users = read.has_users_of.contains(&number)
            || backup.applied.is_some_and(|applied| held.applied <= applied);
        read.is_comparable && held.revision <= read.revision && has_users
    });
    let answer = format!("{}@{}-", input.desired.cluster.member(number), read.revision);
    is_stored || input.desired.approved.as_ref().is_some_and(|it| it.contains(&answer))
}

/// The survivors that are not being deleted already, and that this backup does not replace.
fn irreplaceable(input: &Input, backup: &BackupRef) -> BTreeSet<u32> {
    let observed = &input.observed;
    let is_leaving = |number: &u32| match observed.pods.get(number) {
        Some(pod) => pod.terminating,
        None => observed.volumes.get(number).is_some_and(|volume| volume.terminating),
    };
    let mut all = survivors(input);
    all.retain(|it| {
        input.read_back.is_none() || !is_leaving(it) && !is_replaced_by(input, *it, backup)
    });
    all
}

pub(crate) const RULES: &[Rule] = rules![
    no_recovery_begins_without_evidence,
    a_message_that_asks_has_a_question_which_its_answer_ends,
    a_recovery_that_needs_a_person_begins_only_with_the_approval_of_this_loss,
    nothing_is_deleted_or_restored_while_unmanaged_members_may_hold_data,
    the_fullest_survivor_is_saved,
    no_survivor_is_deleted_before_all_its_data_is_stored,
    no_backup_older_than_the_data_of_a_survivor_is_restored,
    a_first_member_is_restored_from_the_recorded_backup,
    a_restore_ends_only_with_its_own_first_member,
    a_recovery_is_cancelled_only_by_the_quorum_itself,
    a_new_restore_has_a_new_order_id_and_number,
    only_the_recorded_survivor_is_ordered,
    a_restore_is_recorded_before_its_first_step,
];

/// Rule 4.
fn no_recovery_begins_without_evidence(input: &Planned) -> TestCaseResult {
    if begun(input).is_some() {
        prop_assert!(is_lost(input));
        prop_assert!(input.observed.trusted_membership().is_err(), "a quorum answers");
    }
    Ok(())
}

/// Rule 4: a pod that vanished from an unreadable node is no evidence by itself.
fn a_recovery_that_needs_a_person_begins_only_with_the_approval_of_this_loss(
    input: &Planned,
) -> TestCaseResult {
    if begun(input).is_none() {
        return Ok(());
    }
    let record = &input.observed.record;
    let unreadable = voters(input).iter().any(|number| {
        record.members[number].node == NodeState::Unknown
            && !input.observed.pods.contains_key(number)
            && !input.observed.volumes.contains_key(number)
            && !input.observed.still_running.contains(number)
    });
    if input.desired.quorum_loss == QuorumLossPolicy::Manual || unreadable {
        let lost: BTreeSet<u32> = voters(input).intersection(&gone(input)).copied().collect();
        let names: Vec<String> =
            lost.iter().map(|number| input.desired.cluster.member(*number)).collect();
        let approved = input.desired.approved.clone().unwrap_or_default();
        let managed =
            approved.split(',').filter(|name| !name.starts_with("foreign-") && !name.contains('@'));
        prop_assert_eq!(managed.collect::<Vec<_>>().join(","), names.join(","));
    }
    Ok(())
}

/// Rules 4 and 5: unmanaged members vote and may hold the most data, and the operator cannot ask them.
fn nothing_is_deleted_or_restored_while_unmanaged_members_may_hold_data(
    input: &Planned,
) -> TestCaseResult {
    if unmanaged(input).is_empty() || input.observed.trusted_membership().is_ok() {
        return Ok(());
    }
    let restore = input.observed.record.restore.as_ref();
    if restore.is_some_and(|restore| restore.cause == RestoreCause::Manual) {
        return Ok(());
    }
    match input.step() {
        Some(Step::DeletePod { number }) if number < input.first() && input.may_hold_data() => {
            prop_assert!(!survivors(input).contains(&number));
        }
        Some(Step::CreatePod { data, .. }) => prop_assert!(!matches!(data, PodData::Backup(_))),
        Some(Step::SaveRecord(RecordChange::Restore(after))) => {
            let is_saving = matches!(after.stage, RestoreStage::Saving { .. });
            prop_assert!(is_saving || begun(input).is_none());
        }
        _ => {}
    }
    Ok(())
}

/// Rule 5: of the survivors that report their position, the one with the most data is saved. A backup is restored
/// instead only if it replaces all of them.
fn the_fullest_survivor_is_saved(input: &Planned) -> TestCaseResult {
    let Some(restore) = begun(input) else { return Ok(()) };
    let left = survivors(input);
    let positions: Vec<DataPosition> =
        left.iter().filter_map(|number| input.observed.leaderless.get(number).copied()).collect();
    match restore.stage {
        RestoreStage::Saving { survivor, .. } => {
            prop_assert!(left.contains(&survivor));
            prop_assert_eq!(Some(&input.observed.leaderless[&survivor]), positions.iter().max());
        }
        RestoreStage::Restoring { backup, saved } => {
            prop_assert!(irreplaceable(input, &backup).is_empty() && saved.is_none());
            prop_assert!(listed(input).contains(&backup) || is_origin(input, &backup));
        }
    }
    Ok(())
}

/// Rule 5.
fn no_survivor_is_deleted_before_all_its_data_is_stored(input: &Planned) -> TestCaseResult {
    let Some(Step::DeletePod { number }) = input.step() else { return Ok(()) };
    let Some(restore) = &input.observed.record.restore else { return Ok(()) };
    if number >= restore.first || !survivors(input).contains(&number) {
        return Ok(());
    }
    if restore.cause == RestoreCause::Manual {
        prop_assert!(!input.observed.pods[&number].marked);
        return Ok(());
    }
    prop_assert!(is_lost(input), "no evidence");
    prop_assert!(unmanaged(input).is_empty(), "an unmanaged member may hold more");
    if let RestoreStage::Restoring { backup, .. } = &restore.stage
        && listed(input).iter().any(|it| it.id == backup.id && irreplaceable(input, it).is_empty())
    {
        return Ok(());
    }
    let RestoreStage::Restoring { saved: Some(saved), .. } = &restore.stage else {
        return Err(TestCaseError::fail("nothing was saved"));
    };
    // The status of an earlier release has no index of the log, so that alone may differ.
    let without_index = |backup: &BackupRef| BackupRef { applied: None, ..backup.clone() };
    let is_saved = |backup| without_index(backup) == without_index(saved);
    prop_assert!(listed(input).iter().any(is_saved), "not in the archive");
    prop_assert!(is_in(input.observed.leaderless[&number], saved));
    Ok(())
}

/// Rules 5 and 6: which backup is restored, and which one follows a refused backup.
fn no_backup_older_than_the_data_of_a_survivor_is_restored(input: &Planned) -> TestCaseResult {
    let Some(Step::SaveRecord(RecordChange::Restore(restore))) = input.step() else {
        return Ok(());
    };
    let RestoreStage::Restoring { backup, saved } = &restore.stage else { return Ok(()) };
    let is_refused = |backup: &BackupRef| restore.refused.contains(&backup.id);
    // Once all backups were refused, the newest is tried again.
    let is_again = listed(input).iter().all(is_refused);
    prop_assert!(!is_refused(backup) || is_again || restore.cause == RestoreCause::Manual);
    let known = input.observed.record.cluster_id;
    match saved {
        Some(saved) if saved != backup => {
            prop_assert!(known.is_some() && backup.cluster_id == known);
            prop_assert!((backup.revision, backup.applied) >= (saved.revision, saved.applied));
        }
        None if is_origin(input, backup) => {}
        None if restore.cause != RestoreCause::Manual => {
            let usable = listed(input).iter().filter(|b| is_again || !is_refused(b));
            prop_assert_eq!(usable.map(|b| b.revision).max(), Some(backup.revision));
            prop_assert!(newer_unusable(input, backup).all(|unusable| !unusable.is_unread));
            let message = &input.plan().message;
            let is_named = |unusable: &UnusableBackup| message.contains(&unusable.id);
            prop_assert!(is_again || newer_unusable(input, backup).all(is_named), "{}", message);
        }
        _ => {}
    }
    // The backup of the survivor stays recorded during the same recovery.
    let before = input.observed.record.restore.as_ref().filter(|b| b.cause == restore.cause);
    let before = before.filter(|before| before.cause != RestoreCause::Manual);
    if let Some(RestoreStage::Restoring { saved: before, .. }) = before.map(|before| &before.stage)
    {
        prop_assert_eq!(before, saved);
    }
    Ok(())
}

/// Rule 6.
fn a_first_member_is_restored_from_the_recorded_backup(input: &Planned) -> TestCaseResult {
    let Some(Step::CreatePod { data: PodData::Backup(from), .. }) = input.step() else {
        return Ok(());
    };
    let restore = input.observed.record.restore.clone().expect("recorded first");
    let RestoreStage::Restoring { backup, .. } = restore.stage else {
        return Err(TestCaseError::fail("nothing is chosen yet"));
    };
    prop_assert_eq!(from, backup);
    let pods = &input.observed.pods;
    prop_assert!(
        pods.values()
            .all(|pod| pod.terminating || pod.marked && restore.cause == RestoreCause::Manual)
    );
    if restore.cause != RestoreCause::Manual {
        prop_assert!(unmanaged(input).is_empty(), "an unmanaged member may serve");
        prop_assert!(survivors(input).is_empty(), "{:?} may run", survivors(input));
        prop_assert!(is_lost(input));
    }
    Ok(())
}

/// The restored cluster is never taken for the lost one, nor the other way round.
fn a_restore_ends_only_with_its_own_first_member(input: &Planned) -> TestCaseResult {
    let Some(Step::FinishRestore { cluster_id, number }) = input.step() else { return Ok(()) };
    let restore = input.observed.record.restore.clone().expect("recorded first");
    let members = input.members().expect("a membership");
    prop_assert_eq!(members.cluster_id, cluster_id);
    prop_assert_ne!(input.observed.record.cluster_id, Some(cluster_id));
    prop_assert!(members.numbers().iter().all(|number| *number >= restore.first));
    let pod = &input.observed.pods[&number];
    let RestoreStage::Restoring { backup, .. } = restore.stage else { panic!("nothing is chosen") };
    prop_assert_eq!(&pod.role, &PodRole::Restored(backup.id));
    prop_assert!(pod.marked && !pod.terminating);
    Ok(())
}

/// Rule 7.
fn a_recovery_is_cancelled_only_by_the_quorum_itself(input: &Planned) -> TestCaseResult {
    if input.step() != Some(Step::SaveRecord(RecordChange::RecoveryCancelled)) {
        return Ok(());
    }
    let restore = input.observed.record.restore.clone().expect("a recovery");
    prop_assert!(restore.cause != RestoreCause::Manual);
    let members = input.observed.trusted_membership().expect("a quorum that answers");
    prop_assert!(members.numbers().iter().any(|number| *number < restore.first));
    Ok(())
}

/// The id of an order is never used for two backups.
fn a_new_restore_has_a_new_order_id_and_number(input: &Planned) -> TestCaseResult {
    let Some(Step::SaveRecord(RecordChange::Restore(restore))) = input.step() else {
        return Ok(());
    };
    let mut after = input.observed.record.clone();
    after.restore = Some(restore.clone());
    if let Some(id) = after.order_id() {
        prop_assert_ne!(Some(id), input.observed.record.order_id());
    }
    let before = input.observed.record.restore.as_ref();
    if before.is_none_or(|before| before.cause != restore.cause) {
        prop_assert!(input.used().iter().all(|used| *used < restore.first));
        prop_assert!(restore.first >= input.observed.record.next_number);
    }
    Ok(())
}

/// The order belongs to the recorded recovery, and nothing was deleted for that yet.
fn only_the_recorded_survivor_is_ordered(input: &Planned) -> TestCaseResult {
    let Some(Step::OrderBackup { id, member: Some(number) }) = input.step() else { return Ok(()) };
    prop_assert_eq!(input.observed.record.order_id(), Some(id));
    let stage = input.observed.record.restore.clone().map(|restore| restore.stage);
    let is_saved =
        matches!(stage, Some(RestoreStage::Saving { survivor, .. }) if survivor == number);
    prop_assert!(is_saved);
    Ok(())
}

/// Rule 3: no step of a restore is made before the restore is recorded.
fn a_restore_is_recorded_before_its_first_step(input: &Planned) -> TestCaseResult {
    if input.observed.record.restore.is_some() {
        return Ok(());
    }
    let step = input.step();
    let is_of_a_restore = matches!(
        step,
        Some(
            Step::CreatePod { data: PodData::Backup(_), .. }
                | Step::OrderBackup { member: Some(_), .. }
                | Step::FinishRestore { .. }
                | Step::SaveRecord(RecordChange::RecoveryCancelled)
        )
    );
    prop_assert!(!is_of_a_restore);
    // Without a quorum the planner only records a restore or lets members return on their volumes.
    if input.may_hold_data() && input.observed.membership == Membership::Unknown {
        let is_written = matches!(step, None | Some(Step::SaveRecord(RecordChange::Restore(_))));
        let returns = matches!(
            step,
            Some(Step::CreatePod { data: PodData::Volume { .. }, .. } | Step::RecreatePod { .. })
        );
        prop_assert!(is_written || returns || records_the_only_volume(input));
    }
    Ok(())
}

/// A first member that lost its pod before its cluster was recorded can return only after this step.
fn records_the_only_volume(input: &Planned) -> bool {
    let Some(Step::SaveRecord(RecordChange::Served(cluster_id))) = input.step() else {
        return false;
    };
    let observed = &input.observed;
    let volumes: Vec<_> = observed.volumes.values().collect();
    let holds_it =
        matches!(volumes[..], [only] if !only.terminating && only.holds == Some(cluster_id));
    holds_it && observed.pods.is_empty() && observed.record.cluster_id.is_none()
}

fn a_message_that_asks_has_a_question_which_its_answer_ends(input: &Planned) -> TestCaseResult {
    let ask = |desired: &planner::Desired| {
        planner::plan(&planner::Input { desired: desired.clone(), ..input.0.clone() }).question
    };
    let Some(asked) = ask(&input.desired) else {
        let message = &input.plan().message;
        // The operator asks whether the clients have moved, and passes the answer as `OldMembers::Leave`.
        let keeps_old_members = input.desired.adopts == Some(planner::OldMembers::Stay)
            && message.contains("to remove the old ones");
        prop_assert!(keeps_old_members || !message.contains("kubectl etcd resolve"), "{}", message);
        return Ok(());
    };
    if asked.subject == planner::Subject::Volume {
        let mut answered = Input::clone(input);
        answered.healing.volume_given_up = input.desired.cluster.number(&asked.approval);
        prop_assert_ne!(answered.plan().question, Some(asked));
        return Ok(());
    }
    let answered = planner::Desired { approved: Some(asked.approval), ..input.desired.clone() };
    // Whether the survivors may be given up is asked once no unmanaged member can hold their data.
    let is_next =
        |next: &planner::Question| !unmanaged(input).is_empty() && next.approval.contains('@');
    prop_assert_eq!(ask(&answered).filter(|next| !is_next(next)), None);
    Ok(())
}
