//! Deletes old pods and volumes during a restore, one at a time.

use crate::members::descriptions::states;
use crate::members::quorum_loss::{QuorumLoss, Survivor};
use crate::recovering::quorum_wait::wait_for_quorum;
use crate::recovering::recovery;
use crate::recovering::restore::context::RestoreContext;
use crate::values::backups::{Archive, BackupRef};
use crate::values::node::NodeState;
use crate::values::observed::{MemberPod, Observed};
use crate::values::plan::{Phase, Plan, Requeue, Step};
use crate::values::record::RestoreCause;

/// Deletes one pod without data: another first member, which no client has reached, a pod whose etcd never ran, or one
/// whose data is gone. `seed` is the first member that stays.
pub(crate) fn leftover(restoring: RestoreContext<'_>, seed: Option<u32>) -> Option<Plan> {
    let RestoreContext { desired, observed, restore, .. } = restoring;
    let loss = QuorumLoss::of(desired, observed, restore.first);
    let is_survivor = |number| loss.survivors.iter().any(|survivor| survivor.number == number);
    let is_leftover = |number: u32, pod: &MemberPod| match restore.cause {
        _ if number >= restore.first => Some(number) != seed,
        RestoreCause::Manual => !pod.marked,
        RestoreCause::Recovery(_) => loss.is_lost() && !is_survivor(number),
    };
    let mut alive = observed.pods.iter().filter(|(_, pod)| !pod.terminating);
    let (&number, _) = alive.find(|(number, pod)| is_leftover(**number, pod))?;
    let why = format!("deleting pod {}, which holds no data", desired.cluster.member(number));
    Some(Plan::act(restoring.phase(), Step::DeletePod { number }, why))
}

/// Deletes one survivor whose data is in a backup, or waits for that. None if the first member may be created.
pub(crate) fn survivor(restoring: RestoreContext<'_>) -> Option<Plan> {
    let RestoreContext { desired, observed, restore, .. } = restoring;
    if restore.cause == RestoreCause::Manual {
        return leaving(restoring);
    }
    let loss = QuorumLoss::of(desired, observed, restore.first);
    if !loss.is_lost() {
        let why = "the recovery is waiting, because it may come back";
        return Some(wait_for_quorum(desired, observed, &loss, why));
    }
    if loss.has_no_survivor() {
        return leaving(restoring);
    }
    let holds_more = |saved: &&BackupRef, survivor: &Survivor| {
        survivor.position.is_some_and(|held| !saved.contains(held))
    };
    let is_all = |saved: &&BackupRef| !loss.survivors.iter().any(|one| holds_more(saved, one));
    let Some(saved) = restoring.saved.filter(is_all) else {
        // A survivor came back, or a quorum was there for a moment and has taken writes.
        return Some(recovery::begin(desired, observed, &loss, restoring.now));
    };
    if is_to_be_saved_again(observed, &loss, saved) {
        return Some(recovery::begin(desired, observed, &loss, restoring.now));
    }
    Some(replace(restoring, &loss, saved))
}

/// Why this backup is not known to be stored.
fn unseen(archive: &Archive, saved: &BackupRef) -> Option<String> {
    match archive {
        Archive::NoPolicy => Some("the backup policy was removed: set spec.backup again".into()),
        Archive::Unknown(why) => Some(format!("the backup sidecar does not answer: {why}")),
        Archive::Known { .. } if archive.holds(saved) => None,
        Archive::Known { .. } => Some(
            "it is missing or damaged, and the remaining backups are older: bring it back".into(),
        ),
    }
}

/// Whether the stored data is gone while a survivor still holds it, so that it must be stored again.
fn is_to_be_saved_again(observed: &Observed, loss: &QuorumLoss, saved: &BackupRef) -> bool {
    let is_leaving = |number| is_leaving(observed, number);
    let mut staying = loss.survivors.iter().filter(|survivor| !is_leaving(survivor.number));
    let is_gone =
        matches!(observed.archive, Archive::Known { .. }) && !observed.archive.holds(saved);
    is_gone && staying.any(|survivor| survivor.position.is_some_and(|held| saved.is_in(held)))
}

/// Deletes one survivor. `saved` holds all data of those that answer.
fn replace(restoring: RestoreContext<'_>, loss: &QuorumLoss, saved: &BackupRef) -> Plan {
    let RestoreContext { desired, observed, .. } = restoring;
    let wait = |message| Plan::wait(Phase::Recovering, Requeue::Later, message);
    let is_leaving = |number| is_leaving(observed, number);
    let staying = || loss.survivors.iter().filter(|survivor| !is_leaving(survivor.number));
    let unreachable = staying().filter(|survivor| survivor.position.is_none()).map(|s| s.number);
    let unreachable: Vec<u32> = unreachable.collect();
    if !unreachable.is_empty() || loss.unmanaged.are_left() {
        return wait(format!(
            "recovering: newer data than backup {} may still exist, so nothing is deleted until {}",
            saved.id,
            recovery::until_all_tell(desired, observed, loss, &unreachable, restoring.now)
        ));
    }
    let Some(survivor) = staying().next() else {
        let left = loss.survivors.iter().map(|survivor| survivor.number);
        return wait(format!("recovering: waiting for {}", states(desired, observed, left)));
    };
    if let Some(why) = unseen(&observed.archive, saved) {
        return wait(format!(
            "recovering: nothing is deleted until backup {} is listed in the store: {why}",
            saved.id
        ));
    }
    let why = format!(
        "deleting pod {}: all of its data is in backup {} (revision {})",
        desired.cluster.member(survivor.number),
        saved.id,
        saved.revision
    );
    Plan::act(Phase::Recovering, Step::DeletePod { number: survivor.number }, why)
}

/// Waits for pods that are being deleted, then deletes volumes without data.
fn leaving(restoring: RestoreContext<'_>) -> Option<Plan> {
    let old = restoring.observed.pods.range(..restoring.restore.first);
    let mut leaving = old.filter(|(_, pod)| pod.node != NodeState::Gone);
    let Some((&number, _)) = leaving.next() else { return unused(restoring) };
    let name = restoring.desired.cluster.member(number);
    let message = format!("waiting until pod {name} is gone");
    Some(Plan::wait(restoring.phase(), Requeue::Soon, message))
}

/// Whether the pod is being deleted, or its volume afterwards.
fn is_leaving(observed: &Observed, number: u32) -> bool {
    let volume = observed.volumes.get(&number);
    let pod = observed.pods.get(&number).map(|pod| pod.terminating);
    pod.unwrap_or_else(|| volume.is_some_and(|volume| volume.terminating))
}

/// Deletes a volume without data that no pod uses, also that of an earlier first member.
fn unused(restoring: RestoreContext<'_>) -> Option<Plan> {
    let RestoreContext { desired, observed, .. } = restoring;
    let (&number, _) = observed.volumes.iter().find(|(number, volume)| {
        !volume.terminating && volume.holds.is_none() && !observed.pods.contains_key(number)
    })?;
    let why =
        format!("deleting the volume of {}, which holds nothing", desired.cluster.member(number));
    Some(Plan::act(restoring.phase(), Step::DeleteVolume { number }, why))
}
