//! Recovers from the store when survivors cannot be backed up, for example because a login needs a quorum.
//!
//! A survivor is deleted only if the data that was read back has all of its own, or if the user has given it up.

use crate::members::quorum_loss::{NO_RESTORE, QuorumLoss, Survivor};
use crate::members::unmanaged::Approval;
use crate::recovering::{recovery, unusable_backups};
use crate::values::backups::{BackupRef, ReadBack};
use crate::values::desired::Desired;
use crate::values::input::Input;
use crate::values::node::NodeState;
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::question::{Question, Subject, resolve_command};
use crate::values::record::{Restore, RestoreCause, RestoreStage};

/// The backup that a recovery could restore in place of the survivors' data, and whether it waits for a survivor to
/// report its revision.
pub fn last_resort<'a>(desired: &Desired, observed: &'a Observed) -> Option<(&'a BackupRef, bool)> {
    let (loss, backup) = assess(desired, observed)?;
    let is_silent = loss.staying(observed).any(|survivor| survivor.position.is_none());
    // With an order, another survivor is being backed up first.
    Some((backup, is_silent && observed.record.order_id().is_none()))
}

fn assess<'a>(desired: &Desired, observed: &'a Observed) -> Option<(QuorumLoss, &'a BackupRef)> {
    let restore = observed.record.restore.as_ref();
    let first = restore.map_or(NO_RESTORE, |restore| restore.first);
    let loss = QuorumLoss::of(desired, observed, first);
    let backup = observed.archive.newest(&recovery::refused_ids(observed))?;
    let is_survivor = |number| loss.survivors.iter().any(|survivor| survivor.number == number);
    let applies = match restore {
        Some(Restore { cause: RestoreCause::Manual, .. }) => false,
        // The backup of a survivor that is gone may still be uploading.
        Some(Restore { stage: RestoreStage::Saving { survivor, .. }, .. }) => {
            is_survivor(*survivor)
        }
        Some(_) => !loss.survivors.is_empty(),
        // A recovery first tries to back up a survivor that answers.
        None => loss.with_most_data().is_some_and(|survivor| survivor.position.is_none()),
    };
    // Deleting a pod does not end its etcd on a node that is away.
    let can_end = |survivor: &Survivor| {
        !matches!(observed.node_of(survivor.number), Some(NodeState::Away(_)))
            && !observed.still_running.contains(&survivor.number)
    };
    let applies = applies
        && loss.is_lost()
        && observed.trusted_membership().is_err()
        && !loss.unmanaged.are_left()
        && loss.survivors.iter().all(can_end)
        && observed.pods.range(first..).all(|(_, pod)| pod.is_about_to_end())
        && unusable_backups::why_must_wait(&observed.archive, Some(backup)).is_none();
    applies.then_some((loss, backup))
}

/// What replaces or amends `usual`, if that waits for a survivor or tries to back one up.
pub(crate) fn plan(input: &Input, usual: &Plan) -> Option<Plan> {
    let Input { desired, observed, in_place, .. } = input;
    let is_held_up = match &usual.step {
        Some(Step::SaveRecord(RecordChange::Restore(next))) => next.is_saving(),
        Some(Step::OrderBackup { .. }) => true,
        step => step.is_none() && matches!(usual.phase, Phase::QuorumLost | Phase::Recovering),
    };
    let read = input.read_back.as_ref().filter(|_| is_held_up && in_place.recorded.is_none())?;
    let (loss, backup) = assess(desired, observed).filter(|(_, it)| it.id == read.backup)?;
    let restore = observed.record.restore.as_ref();
    let first = restore.map(|restore| restore.first).or_else(|| observed.next_number())?;
    // The answer holds neither for other data on either side, nor for a later loss, whose first member has a higher number.
    let answer = |number| {
        let held = observed.leaderless.get(&number).filter(|_| read.is_comparable);
        let held = held.map_or_else(|| "unknown".to_owned(), |held| held.revision.to_string());
        format!("{}@{}-{held}.{first}", desired.cluster.member(number), read.revision)
    };
    let (at_risk, losses): (Vec<u32>, Vec<String>) = (loss.staying(observed))
        .filter_map(|it| Some((it.number, lacks(desired, read, backup, it)?)))
        .unzip();
    let given_up = Approval::of(desired).survivors;
    let continued = restore.filter(|it| match &it.stage {
        RestoreStage::Saving { .. } => true,
        RestoreStage::Restoring { backup: chosen, .. } => chosen.id == backup.id,
    });
    let is_approved = continued.is_some() || !recovery::needs_approval(desired, observed);
    let from = format!("backup {} and the change log up to revision {}", backup.id, read.revision);
    if is_approved && at_risk.iter().all(|number| given_up.contains(&answer(*number))) {
        // The backup is recorded first. Then the survivors are deleted one at a time.
        let stage = RestoreStage::Restoring { backup: backup.clone(), saved: None };
        let step = match continued {
            None => Some(recovery::record_recovery(observed, stage)?),
            Some(it) if it.is_saving() => {
                Some(Step::SaveRecord(RecordChange::Restore(Restore { stage, ..it.clone() })))
            }
            Some(_) => {
                loss.staying(observed).next().map(|it| Step::DeletePod { number: it.number })
            }
        };
        let fate = if at_risk.is_empty() { "is stored" } else { "was given up" };
        let skipped = unusable_backups::skipped_message(&observed.archive, Some(backup));
        let why = format!("the surviving data {fate}: restoring {from}{skipped}");
        return Some(Plan { step, ..Plan::wait(Phase::Recovering, Requeue::Soon, why) });
    }
    let names: Vec<_> = at_risk.iter().map(|number| desired.cluster.member(*number)).collect();
    let names = (!names.is_empty()).then(|| names.join(", "))?;
    let cause = observed.archive.failure().unwrap_or("it does not serve its data without a quorum");
    let problem = format!("the recovery waits, because {names} cannot be backed up: {cause}");
    let gone = recovery::gone_names(desired, &loss).chain(loss.unmanaged.declared_names());
    let command = resolve_command(&desired.cluster);
    let message = format!("{problem}; to restore what is stored instead, run {command}");
    let question = Some(Question {
        subject: Subject::Recovery,
        problem,
        effect: format!("the operator deletes {names} with all data, and restores {from}"),
        gives_up: losses.join("; "),
        approval: gone.chain(at_risk.into_iter().map(answer)).collect::<Vec<_>>().join(","),
    });
    Some(Plan { phase: Phase::QuorumLost, message, question, ..usual.clone() })
}

/// What the store may lack of this survivor's data. `None` if it provably has all of it.
fn lacks(desired: &Desired, read: &ReadBack, backup: &BackupRef, of: &Survivor) -> Option<String> {
    let (name, stored) = (desired.cluster.member(of.number), read.revision);
    let writes = match of.position.filter(|_| read.is_comparable) {
        None => format!("an unknown number of writes that only {name} has, and "),
        Some(held) if held.revision > stored => {
            format!("the writes on {name} after revision {stored}, up to {}, and ", held.revision)
        }
        // Users change without a new revision, and the change log does not restore them.
        Some(held) if backup.applied >= Some(held.applied) => return None,
        Some(_) if read.has_users_of.contains(&of.number) => return None,
        Some(_) => String::new(),
    };
    Some(format!("{writes}any changes to users and roles on {name} since {:.0}", backup.finished))
}
