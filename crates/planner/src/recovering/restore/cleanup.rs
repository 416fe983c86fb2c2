//! Deletes old pods and volumes during a restore, one at a time.
//!
//! A survivor is deleted only while the backup `saved` holds all of its data. `spec.restore` of a new cluster (the
//! cause `Manual`) has no survivors.

use crate::members::descriptions::describe_members;
use crate::members::quorum_loss::{QuorumLoss, Survivor};
use crate::recovering::quorum_wait::wait_for_quorum;
use crate::recovering::recovery;
use crate::recovering::restore::context::RestoreContext;
use crate::values::backups::{Archive, BackupRef};
use crate::values::input::Input;
use crate::values::node::NodeState;
use crate::values::observed::{MemberPod, Observed};
use crate::values::plan::{Phase, Plan, Requeue, Step};
use crate::values::record::RestoreCause;

/// Deletes one pod that holds no needed data: an earlier attempt of this restore, a pod whose etcd never ran, or one
/// whose data is gone. `first_member` is the restored member that stays. With `None`, no pod of the
/// restore stays.
pub(crate) fn delete_pod_without_data(
    restoring: RestoreContext<'_>,
    first_member: Option<u32>,
) -> Option<Plan> {
    let RestoreContext { input, restore, .. } = restoring;
    let Input { desired, observed, .. } = input;
    let loss = QuorumLoss::of(desired, observed, restore.first);
    let is_survivor = |number| loss.survivors.iter().any(|survivor| survivor.number == number);
    let is_leftover = |number: u32, pod: &MemberPod| match restore.cause {
        _ if number >= restore.first => Some(number) != first_member,
        // The cluster has never served, so older pods are left from earlier attempts to start it. Even so, a pod that
        // has held data is not deleted.
        RestoreCause::Manual => !pod.marked,
        // Old members are left alone while their quorum may still return.
        RestoreCause::Recovery(_) => loss.is_lost() && !is_survivor(number),
    };
    let mut alive = observed.pods.iter().filter(|(_, pod)| !pod.is_about_to_end());
    let (&number, _) = alive.find(|(number, pod)| is_leftover(**number, pod))?;
    let why = format!("deleting pod {}, which holds no data", desired.cluster.member(number));
    Some(Plan::act(restoring.phase(), Step::DeletePod { number }, why))
}

/// Takes the next step to remove the old members, or waits until that is safe. `None` once the restored member may be
/// created.
pub(crate) fn remove_old_members(restoring: RestoreContext<'_>) -> Option<Plan> {
    let RestoreContext { input, restore, .. } = restoring;
    let Input { desired, observed, .. } = input;
    if restore.cause == RestoreCause::Manual {
        return finish_cleanup(restoring);
    }
    let loss = QuorumLoss::of(desired, observed, restore.first);
    if !loss.is_lost() {
        let why = "the recovery is waiting, because the quorum may come back";
        return Some(wait_for_quorum(desired, observed, &loss, why));
    }
    // Unlike an empty `loss.survivors`, this also requires that no member that was added by hand may hold data.
    if loss.has_no_survivor() {
        return finish_cleanup(restoring);
    }
    // Only survivors with a `position` are compared. `delete_survivor` waits for the others.
    let holds_more = |saved: &&BackupRef, survivor: &Survivor| {
        survivor.position.is_some_and(|held| !saved.contains(held))
    };
    let holds_all_data =
        |saved: &&BackupRef| !loss.survivors.iter().any(|survivor| holds_more(saved, survivor));
    let Some(saved) = restoring.saved.filter(holds_all_data) else {
        // No backup holds all of the survivors' data, so start over. A survivor came back, or a brief quorum has taken
        // writes.
        return Some(recovery::begin(input, &loss));
    };
    if is_to_be_saved_again(observed, &loss, saved) {
        return Some(recovery::begin(input, &loss));
    }
    Some(delete_survivor(restoring, &loss, saved))
}

/// Why this backup is not known to be stored. `None` if the sidecar lists it as usable.
fn why_not_listed(archive: &Archive, saved: &BackupRef) -> Option<String> {
    match archive {
        Archive::NoPolicy => Some("the backup policy was removed: set spec.backup again".into()),
        Archive::Unknown(_) | Archive::Diverged => Some(archive.why_unknown()),
        Archive::Known { .. } if archive.holds(saved) => None,
        Archive::Known { .. } => Some(
            "it is missing or damaged, and the remaining backups are older: bring it back".into(),
        ),
    }
}

/// Whether the store no longer has the backup `saved`, while a survivor that is not being deleted holds all of its data
/// (`is_in`), so that the data must be stored again.
fn is_to_be_saved_again(observed: &Observed, loss: &QuorumLoss, saved: &BackupRef) -> bool {
    let mut staying = loss.staying(observed);
    let is_gone =
        matches!(observed.archive, Archive::Known { .. }) && !observed.archive.holds(saved);
    is_gone && staying.any(|survivor| survivor.position.is_some_and(|held| saved.is_in(held)))
}

/// Deletes one survivor, or waits until that is safe. [`Step::DeletePod`] deletes its volume too. `saved` holds all
/// data of the survivors that have a `position`.
fn delete_survivor(restoring: RestoreContext<'_>, loss: &QuorumLoss, saved: &BackupRef) -> Plan {
    let input = restoring.input;
    let Input { desired, observed, .. } = input;
    let wait = |message| Plan::wait(Phase::Recovering, Requeue::Later, message);
    let staying = || loss.staying(observed);
    let unreachable =
        staying().filter(|survivor| survivor.position.is_none()).map(|survivor| survivor.number);
    let unreachable: Vec<u32> = unreachable.collect();
    let backup = format!("backup {}", saved.id);
    if let Some(why) = recovery::why_wait_for_members(input, loss, &unreachable, &backup) {
        return wait(why);
    }
    let Some(survivor) = staying().next() else {
        let left: Vec<u32> = loss.survivors.iter().map(|survivor| survivor.number).collect();
        let left = describe_members(desired, observed, &left).map_or_default(|it| it.members);
        return wait(format!("recovering: waiting for {left}"));
    };
    if observed.archive == Archive::Diverged {
        return Plan::wait_for_history(Phase::Recovering, &desired.cluster);
    }
    if let Some(why) = why_not_listed(&observed.archive, saved) {
        return wait(format!("the recovery waits until {backup} is listed in the store: {why}"));
    }
    let why = format!(
        "recovering: deleting pod {}, all of whose data is in backup {} (revision {})",
        desired.cluster.member(survivor.number),
        saved.id,
        saved.revision
    );
    Plan::act(Phase::Recovering, Step::DeletePod { number: survivor.number }, why)
}

/// Waits until the old pods are gone, and then deletes volumes without data. A pod whose node is gone is not awaited,
/// because it no longer runs. `None` when nothing is left to do.
fn finish_cleanup(restoring: RestoreContext<'_>) -> Option<Plan> {
    let old = restoring.input.observed.pods.range(..restoring.restore.first);
    let mut leaving = old.filter(|(_, pod)| pod.node != NodeState::Gone);
    let Some((&number, _)) = leaving.next() else { return delete_empty_volume(restoring) };
    let name = restoring.input.desired.cluster.member(number);
    let message = format!("waiting until pod {name} is gone");
    Some(Plan::wait(restoring.phase(), Requeue::Soon, message))
}

/// Deletes a volume without data that no pod uses, also that of an earlier first member.
fn delete_empty_volume(restoring: RestoreContext<'_>) -> Option<Plan> {
    let Input { desired, observed, .. } = restoring.input;
    // A recorded member's volume may have data before `holds` is set, but it counts as a survivor, and none is left by
    // now.
    let (&number, _) = observed.volumes.iter().find(|(number, volume)| {
        !volume.terminating && volume.holds.is_none() && !observed.pods.contains_key(number)
    })?;
    let why =
        format!("deleting the volume of {}, which holds nothing", desired.cluster.member(number));
    Some(Plan::act(restoring.phase(), Step::DeleteVolume { number }, why))
}
