//! Decides what follows when a pod reports that its backup cannot be restored.
//!
//! A recovery falls back to the next older backup. But if the surviving members were backed up (`saved`), only a backup
//! with all of that data will do. `spec.restore` (the cause `Manual`) never falls back, since the user chose the data.

use std::collections::BTreeSet;

use crate::recovering::restore::context::RestoreContext;
use crate::recovering::unusable_backups;
use crate::values::backups::{Archive, BackupRef, RestoreSource};
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::{Restore, RestoreCause, RestoreStage};

/// Records the next backup to try, or says why there is none. The pod `number` has refused the present one because of
/// `why`. That pod stays until the next backup is recorded, since its status is the only trace of the failure.
pub(crate) fn plan(restoring: RestoreContext<'_>, number: u32, why: &str) -> Plan {
    let RestoreContext { input, restore, backup, saved, .. } = restoring;
    let member = input.desired.cluster.member(number);
    let message = format!("{member} refused backup {}: {why}", backup.id);
    if restore.cause == RestoreCause::Manual {
        return ask_for_another_backup(restoring, &message);
    }
    let mut refused = restore.refused.clone();
    refused.insert(backup.id.clone());
    let next = match next_backup(restoring, &refused) {
        Ok(Some(next)) => next.clone(),
        Ok(None) => return all_refused(restoring, refused, &message),
        Err(_) if input.observed.archive == Archive::Diverged => {
            return Plan::wait_for_history(Phase::Recovering, &input.desired.cluster);
        }
        Err(why) => {
            return Plan::wait(Phase::Recovering, Requeue::Later, format!("{message}; {why}"));
        }
    };
    let why = format!(
        "writes after {} are lost unless the change log has them: restoring {} instead{}, because {message}",
        next.finished,
        next.id,
        unusable_backups::skipped_message(&restoring.input.observed.archive, Some(&next))
    );
    // Also record the newer backups that are skipped as unusable, so that the status lists them.
    refused.extend(unusable_backups::skipped_ids(&restoring.input.observed.archive, &next));
    let stage = RestoreStage::Restoring { backup: next, saved: saved.cloned() };
    let step =
        Step::SaveRecord(RecordChange::Restore(Restore { stage, refused, ..restore.clone() }));
    Plan::act(Phase::Recovering, step, why)
}

/// Reports the cluster as unrecoverable when no candidate is left. If no survivor was backed up (`saved`), it also
/// switches back to the newest backup, whose pod keeps retrying in case a person repairs it.
fn all_refused(restoring: RestoreContext<'_>, refused: BTreeSet<String>, message: &str) -> Plan {
    let RestoreContext { input, restore, backup, saved, .. } = restoring;
    let plan = unrecoverable(restoring, message);
    let excluded_ids = BTreeSet::new();
    let newest = input.observed.archive.newest(&excluded_ids);
    let Some(newest) = newest.filter(|newest| saved.is_none() && newest.id != backup.id) else {
        return plan;
    };
    let why = format!("{}; retrying the newest, {}", plan.message, newest.id);
    let stage = RestoreStage::Restoring { backup: newest.clone(), saved: None };
    let step =
        Step::SaveRecord(RecordChange::Restore(Restore { stage, refused, ..restore.clone() }));
    Plan::act(plan.phase, step, why)
}

/// Chooses the next backup whose ID is not in `refused`. The error says why the choice has to wait: the backups are
/// unknown, or a newer one may be intact but cannot be read. With `saved` it never waits, because each candidate then
/// has all of the survivors' data.
fn next_backup<'a>(
    restoring: RestoreContext<'a>,
    refused: &BTreeSet<String>,
) -> Result<Option<&'a BackupRef>, String> {
    let RestoreContext { input, saved, .. } = restoring;
    let archive = &input.observed.archive;
    if let Some(saved) = saved {
        // Chooses among `saved` and the backups of the same etcd cluster that hold at least as much.
        return Ok(archive.with_most_data(saved, input.observed.record.cluster_id, refused));
    }
    match archive {
        Archive::Known { .. } => {
            let newest = archive.newest(refused);
            unusable_backups::why_must_wait(archive, newest).map_or(Ok(newest), Err)
        }
        Archive::Unknown(_) | Archive::Diverged => Err(archive.why_unknown()),
        Archive::NoPolicy => Err("the backup policy was removed: set spec.backup again".into()),
    }
}

/// Asks the user to choose another backup in `spec.restore`.
fn ask_for_another_backup(restoring: RestoreContext<'_>, message: &str) -> Plan {
    let before = match &restoring.input.source {
        RestoreSource::Before(before) => &format!("; the one before it is {before}"),
        _ => "",
    };
    let message = format!(
        "{message}; no member starts until you choose another backup in spec.restore{before}"
    );
    Plan::wait(Phase::Failed, Requeue::Later, message)
}

/// Returns the plan that reports the cluster as unrecoverable. Adds to `message` why no other backup is tried.
fn unrecoverable(restoring: RestoreContext<'_>, message: &str) -> Plan {
    let why = match restoring.saved {
        Some(saved) => format!(
            "{message}; backup {} has the latest data, so no older backup is restored in its place",
            saved.id
        ),
        None if restoring.input.observed.archive.backups().len() > 1 => {
            format!("{message}; all other backups were refused too")
        }
        None => format!("{message}; there is no other backup"),
    };
    crate::recovering::recovery::unrecoverable(&why)
}
