//! The backup cannot be restored. Another one follows only if that loses no stored data.

use std::collections::BTreeSet;

use crate::recovering::restore::context::RestoreContext;
use crate::recovering::unusable_backups;
use crate::values::backups::{Archive, BackupRef, RestoreSource};
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::{Restore, RestoreCause, RestoreStage};

/// The pod with this number reports `why`. It stays until the next backup is recorded, since its status is the only
/// trace of the failure.
pub(crate) fn plan(restoring: RestoreContext<'_>, number: u32, why: &str) -> Plan {
    let RestoreContext { desired, restore, backup, saved, .. } = restoring;
    let member = desired.cluster.member(number);
    let message = format!("{member} refused backup {}: {why}", backup.id);
    if restore.cause == RestoreCause::Manual {
        return manual(restoring, &message);
    }
    let mut refused = restore.refused.clone();
    refused.insert(backup.id.clone());
    let next = match next(restoring, &refused) {
        Ok(Some(next)) => next.clone(),
        Ok(None) => return nothing_else(restoring, refused, &message),
        Err(why) => {
            let message =
                format!("{message}; waiting for the backup sidecar to list another: {why}");
            return Plan::wait(Phase::Recovering, Requeue::Later, message);
        }
    };
    let why = format!(
        "{message}; restoring {} instead (finished {}): later writes are lost unless a change log has them{}",
        next.id,
        next.finished,
        unusable_backups::message(&restoring.observed.archive, Some(&next))
    );
    refused.extend(unusable_backups::ids(&restoring.observed.archive, &next));
    let stage = RestoreStage::Restoring { backup: next, saved: saved.cloned() };
    let step =
        Step::SaveRecord(RecordChange::Restore(Restore { stage, refused, ..restore.clone() }));
    Plan::act(Phase::Recovering, step, why)
}

/// No backup can be restored. A person may repair them, and then the newest should be restored. So the pod for the
/// newest stays and tries again.
fn nothing_else(restoring: RestoreContext<'_>, refused: BTreeSet<String>, message: &str) -> Plan {
    let RestoreContext { observed, restore, backup, saved, .. } = restoring;
    let plan = unrecoverable(restoring, message);
    let newest = observed.archive.newest(&BTreeSet::new());
    let Some(newest) = newest.filter(|newest| saved.is_none() && newest.id != backup.id) else {
        return plan;
    };
    let why = format!("{}; retrying the newest, {}", plan.message, newest.id);
    let stage = RestoreStage::Restoring { backup: newest.clone(), saved: None };
    let step =
        Step::SaveRecord(RecordChange::Restore(Restore { stage, refused, ..restore.clone() }));
    Plan::act(plan.phase, step, why)
}

/// The next backup. If a survivor's data was stored, only a backup with all of it. The error says why the backups are
/// unknown.
fn next<'a>(
    restoring: RestoreContext<'a>,
    refused: &BTreeSet<String>,
) -> Result<Option<&'a BackupRef>, String> {
    let RestoreContext { observed, saved, .. } = restoring;
    let archive = &observed.archive;
    if let Some(saved) = saved {
        return Ok(archive.with_most_data(saved, observed.record.cluster_id, refused));
    }
    match archive {
        Archive::Known { .. } => {
            let newest = archive.newest(refused);
            unusable_backups::unread(archive, newest).map_or(Ok(newest), Err)
        }
        Archive::Unknown(why) => Err(why.clone()),
        Archive::NoPolicy => Err("the backup policy was removed".into()),
    }
}

/// The user chose the backup, so the user has to choose another.
fn manual(restoring: RestoreContext<'_>, message: &str) -> Plan {
    let another = match &restoring.observed.source {
        RestoreSource::Before(before) => {
            format!("choose another one in spec.restore; the one before it is {before}")
        }
        _ => "choose another one in spec.restore".to_owned(),
    };
    let message = format!(
        "{message}; no other backup is restored automatically, and nothing starts empty: {another}"
    );
    Plan::wait(Phase::Failed, Requeue::Later, message)
}

fn unrecoverable(restoring: RestoreContext<'_>, message: &str) -> Plan {
    let why = match restoring.saved {
        Some(saved) => format!(
            "{message}; backup {} holds the data of the last members, so no older backup is restored in its place",
            saved.id
        ),
        None if restoring.observed.archive.backups().len() > 1 => format!(
            "{message}; all other backups were refused too, so the newest keeps being retried; if you can only bring \
             back an older one, remove the newer ones from the archive"
        ),
        None => format!("{message}; there is no other backup"),
    };
    crate::recovering::recovery::unrecoverable(&why)
}
