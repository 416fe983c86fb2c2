//! The quorum is lost for good: decides from which data the cluster is restored.
//!
//! With survivors, the data of the one that holds the most is stored and restored. Without survivors, the newest backup
//! is restored. A cluster without a backup of its own is restored from the one that it began with. If there is none,
//! nothing is changed. The recovery is recorded, and `restore` goes on from there.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::members::authentication;
use crate::members::cluster_view::has_volume;
use crate::members::descriptions::states;
use crate::members::quorum_loss::{QuorumLoss, Survivor};
use crate::members::unmanaged::Approval;
use crate::recovering::unusable_backups;
use crate::values::backups::{Archive, BackupRef, RestoreSource};
use crate::values::desired::{APPROVAL, Desired, QuorumLossPolicy};
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::{Restore, RestoreCause, RestoreStage};

/// Begins a recovery, or begins it again when its plan no longer works. All data that was deleted before is in a
/// backup.
pub(crate) fn begin(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    now: Timestamp,
) -> Plan {
    let message = loss.message(desired);
    let wait =
        |why: String| Plan::wait(Phase::QuorumLost, Requeue::Later, format!("{message}; {why}"));
    if observed.trusted_membership().is_ok() {
        return wait("but a quorum still answers, so nothing is done".into());
    }
    match &observed.archive {
        Archive::NoPolicy => return without_policy(desired, loss),
        Archive::Unknown(why) => {
            return wait(format!("nothing is done until the backup sidecar answers: {why}"));
        }
        Archive::Known { .. } => {}
    }
    // The data of a survivor that answers is stored at once. Deletions and the restore wait for all others.
    let reports = |fullest: &Survivor| fullest.position.is_some();
    if !loss.with_most_data().map_or(!loss.unmanaged.are_left(), reports) {
        return wait(waits_for_positions(desired, observed, loss, now));
    }
    let Some((stage, how)) = stage(desired, observed, loss) else {
        return without_backup(observed, &message);
    };
    if let Some(why) = unread(observed, &stage) {
        return wait(why);
    }
    if let Some(missing) = unapproved(desired, loss) {
        return wait(format!("{missing}; then {how}"));
    }
    let Some((step, first)) = record(observed, stage) else {
        return wait("all member numbers are used up".into());
    };
    let seed = desired.cluster.member(first);
    Plan::act(
        Phase::Recovering,
        step,
        format!("{message}; starting the recovery: {how}, as {seed}"),
    )
}

/// No survivor answers.
fn waits_for_positions(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    now: Timestamp,
) -> String {
    let unreachable: Vec<u32> = loss.unreachable().collect();
    format!(
        "newer data than any backup may still exist, so nothing is deleted or restored until {}",
        until_all_tell(desired, observed, loss, &unreachable, now)
    )
}

/// The members that must report their revision, and what a person can do if one does not.
pub(crate) fn until_all_tell(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    unreachable: &[u32],
    now: Timestamp,
) -> String {
    let own = (!unreachable.is_empty()).then(|| {
        let states = states(desired, observed, unreachable.iter().copied());
        let own = format!("these members report their revision: {states}");
        if unreachable.iter().all(|number| is_ending(observed, *number, now)) {
            return own;
        }
        format!("{own}; {}", authentication::advice(desired, observed, unreachable))
    });
    let names = loss.unmanaged.names().join(", ");
    let advice = loss.unmanaged.advice(desired, &loss.gone);
    let unmanaged = advice.map(|advice| format!("{names} is back or declared lost: {advice}"));
    own.into_iter().chain(unmanaged).collect::<Vec<_>>().join("; and until ")
}

/// Whether the member's pod was deleted, and nothing says that it takes unusually long to end.
fn is_ending(observed: &Observed, number: u32, now: Timestamp) -> bool {
    let pod = observed.pods.get(&number);
    let is_deleted = pod.is_none_or(|pod| pod.terminating);
    // A volume that stays holds the data until a person deletes it.
    let is_held = has_volume(observed, number) || observed.still_running.contains(&number);
    let is_late = observed.node_of(number).is_some_and(|node| node.is_long_away(now));
    is_deleted && !is_held && !is_late
}

/// The first stage, and its description for the message.
fn stage(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
) -> Option<(RestoreStage, String)> {
    if let Some(survivor) = loss.with_most_data() {
        let how = format!(
            "the data of {} (up to revision {}) is backed up, and the cluster is restored from that backup",
            desired.cluster.member(survivor.number),
            survivor.position.unwrap_or_default().revision
        );
        return Some((RestoreStage::Saving { survivor: survivor.number, order: 0 }, how));
    }
    let (backup, which) = match observed.archive.newest(&refused(observed)) {
        Some(newest) => (newest, "the newest backup"),
        None => (
            origin(desired, observed)?,
            "the backup that it was created from (it has none of its own yet),",
        ),
    };
    let how = format!(
        "no member is left, so the cluster is restored from {which} {} (finished {}) and the change log, if there is \
         one{}",
        backup.id,
        backup.finished,
        unusable_backups::message(&observed.archive, Some(backup))
    );
    Some((RestoreStage::Restoring { backup: backup.clone(), saved: None }, how))
}

/// Why this backup must not be restored yet.
fn unread(observed: &Observed, stage: &RestoreStage) -> Option<String> {
    match stage {
        RestoreStage::Restoring { backup, .. } => {
            unusable_backups::unread(&observed.archive, Some(backup))
        }
        RestoreStage::Saving { .. } => None,
    }
}

/// The backup that this cluster began with, if it has none of its own. If its own backups cannot be restored, a person
/// must decide about the step back.
fn origin<'a>(desired: &Desired, observed: &'a Observed) -> Option<&'a BackupRef> {
    let RestoreSource::Found { backup } = &observed.source else { return None };
    let has_none = observed.archive.backups().is_empty()
        && unusable_backups::newer_unusable(&observed.archive, None).count() == 0;
    let is_all = has_none && refused(observed).is_empty();
    (is_all && desired.from_backup).then_some(backup)
}

/// There is no survivor and no backup.
fn without_backup(observed: &Observed, message: &str) -> Plan {
    let stored = unusable_backups::message(&observed.archive, None);
    if let Some(why) = unusable_backups::unread(&observed.archive, None) {
        return Plan::wait(Phase::QuorumLost, Requeue::Later, format!("{message}; {why}"));
    }
    match &observed.source {
        RestoreSource::Unresolved(why) => Plan::wait(
            Phase::QuorumLost,
            Requeue::Later,
            format!(
                "{message}; no member is left and the cluster has no backup; looking for the one that it was created \
                 from: {why}"
            ),
        ),
        RestoreSource::Missing(why) => {
            let none = "no member is left and the cluster has no backup";
            unrecoverable(&format!("{message}; {none}{stored}; {why}"))
        }
        RestoreSource::None
        | RestoreSource::ToFreeze(_)
        | RestoreSource::Before(_)
        | RestoreSource::Found { .. } => {
            unrecoverable(&format!("{message}; no member is left and there is no backup{stored}"))
        }
    }
}

fn record(observed: &Observed, stage: RestoreStage) -> Option<(Step, u32)> {
    let first = observed.next_number()?;
    let cause = RestoreCause::Recovery(observed.record.recoveries.saturating_add(1));
    let mut refused = refused(observed);
    if let RestoreStage::Restoring { backup, .. } = &stage {
        refused.extend(unusable_backups::ids(&observed.archive, backup));
    }
    Some((Step::SaveRecord(RecordChange::Restore(Restore { cause, first, stage, refused })), first))
}

/// The backups that this recovery could not restore.
fn refused(observed: &Observed) -> BTreeSet<String> {
    observed.record.restore.as_ref().map(|restore| restore.refused.clone()).unwrap_or_default()
}

/// Whether the quorum is lost, and a person has yet to approve the recovery.
pub fn recovery_needs_approval(desired: &Desired, observed: &Observed) -> bool {
    let loss = QuorumLoss::of(desired, observed, u32::MAX);
    loss.is_lost() && unapproved(desired, &loss).is_some()
}

/// What a person must approve first, if anything.
fn unapproved(desired: &Desired, loss: &QuorumLoss) -> Option<String> {
    let wanted = loss.identity(desired);
    if Approval::of(desired).own.is_some_and(|approved| approved == wanted) {
        return None;
    }
    let why = match desired.quorum_loss {
        QuorumLossPolicy::Manual => "spec.recovery.quorumLoss is Manual",
        QuorumLossPolicy::Automatic if loss.is_presumed => {
            "the operator cannot read nodes, so the deleted pods may still be running"
        }
        QuorumLossPolicy::Automatic => return None,
    };
    let name = &desired.cluster.name;
    Some(format!(
        "the recovery needs your approval, because {why}: `kubectl annotate --overwrite etcd {name} \
         {APPROVAL}={wanted}`"
    ))
}

/// Without a backup policy nothing can be stored, so the survivors hold the only copy.
fn without_policy(desired: &Desired, loss: &QuorumLoss) -> Plan {
    let message = loss.message(desired);
    let Some(survivor) = loss.with_most_data() else {
        if let Some(advice) = loss.unmanaged.advice(desired, &loss.gone) {
            let message =
                format!("{message}; there is no backup policy, so nothing is deleted; {advice}");
            return Plan::wait(Phase::QuorumLost, Requeue::Later, message);
        }
        return unrecoverable(&format!(
            "{message}; no member is left, and there is no backup policy: if backups of this cluster exist, set \
             spec.backup to their location"
        ));
    };
    let member = desired.cluster.member(survivor.number);
    let by_hand = desired.etcdctl(&member, &format!("snapshot save {member}.db"));
    let message = format!(
        "{message}; there is no backup policy, so nothing is deleted: set spec.backup to have the data of {member} \
         backed up and the cluster recovered from it; or save it by hand with {by_hand}"
    );
    Plan::wait(Phase::QuorumLost, Requeue::Later, message)
}

/// There is nothing to restore. Nothing is deleted, and no empty cluster is started.
pub(crate) fn unrecoverable(why: &str) -> Plan {
    let message = format!(
        "{why}; everything is kept and nothing starts empty; you must act: copy a backup into the archive, or restore \
         one from elsewhere into a new cluster"
    );
    Plan::wait(Phase::Unrecoverable, Requeue::Later, message)
}
