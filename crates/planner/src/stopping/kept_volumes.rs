//! The old members' volumes during a restore in place.
//!
//! No dry run shows whether a new PVC will get a volume. So the old volumes stay until the restored member serves, and
//! a restore that is given up returns to them. One is deleted earlier only to make room in a quota.
//!
//! The stop of the members is recorded as a [`Hibernation`], whose `backup` holds the data from before the restore, and
//! is passed in as `saved`. `record.members` are still the old members.

use jiff::SignedDuration;

use crate::members::cluster_view::has_volume;
use crate::recovering::restore;
use crate::values::backups::BackupRef;
use crate::values::desired::Desired;
use crate::values::input::Input;
use crate::values::observed::{Observed, quorum};
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::{Hibernation, Restore};

/// How long a `ResourceQuota` may still count a deleted PVC.
const RECOUNTED_AFTER: SignedDuration = SignedDuration::from_secs(30);

/// Whether enough of the old voters have their volumes to serve again.
pub(crate) fn are_quorum(observed: &Observed) -> bool {
    let voters = || observed.record.members.iter().filter(|(_, member)| member.voter);
    let kept = voters().filter(|(number, _)| has_volume(observed, **number));
    kept.count() >= quorum(voters().count())
}

/// Continues the restore while the old volumes stay, and deletes one if the new member's PVC exceeds a quota. The
/// backup `saved` holds all of their data.
pub(crate) fn restore_beside(input: &Input, restore: &Restore, saved: &BackupRef) -> Plan {
    let &Input { ref desired, ref observed, ref preflight, now, .. } = input;
    // Hide the old volumes from the rules of the restore, which would restart the old members on them.
    let mut without_old_volumes = input.clone();
    without_old_volumes.observed.volumes.retain(|number, _| *number >= restore.first);
    let plan = restore::plan(&without_old_volumes, restore);
    let creates = plan.step.as_ref().is_some_and(Step::creates_member);
    let Some(since) = preflight.no_room_since.filter(|_| creates) else { return plan };
    let has_created_nothing = observed.next_number() == Some(restore.first);
    let has_deleted_nothing =
        observed.record.members.keys().all(|number| has_volume(observed, *number));
    let has_had_time = now.duration_since(since) >= RECOUNTED_AFTER;
    // A quota that still counts a deleted PVC would cost another volume needlessly. That PVC may be an old member's, or
    // one that an earlier attempt of this restore has created.
    let is_quota_current = (has_created_nothing && has_deleted_nothing) || has_had_time;
    make_room(desired, observed, saved, is_quota_current).unwrap_or(plan)
}

/// Deletes one volume to make room in the quota, or waits until that is safe. It may also be the volume of an earlier
/// attempt of this restore, which no client has reached. An old voter's volume goes last, because going back needs it.
/// `None` if there is no volume.
fn make_room(
    desired: &Desired,
    observed: &Observed,
    saved: &BackupRef,
    is_quota_current: bool,
) -> Option<Plan> {
    let wait = |why: &str| {
        Plan::wait(Phase::Recovering, Requeue::Soon, format!("restoring in place: {why}"))
    };
    let is_voter =
        |number: &u32| observed.record.members.get(number).is_some_and(|member| member.voter);
    let number = *observed.volumes.keys().min_by_key(|number| is_voter(number))?;
    let id = &saved.id;
    if !is_quota_current || observed.volumes.values().any(|volume| volume.terminating) {
        return Some(wait("waiting until the quota has room for a new volume"));
    }
    // The backup will stand in for the volume, so the sidecar must list it.
    if !observed.archive.holds(saved) {
        return Some(wait(&format!(
            "no volume is deleted until backup {id} is listed in the store"
        )));
    }
    let why = format!(
        "deleting the volume of {}, because the quota has no room for a new one: its data is in backup {id}",
        desired.cluster.member(number)
    );
    Some(Plan::act(Phase::Recovering, Step::DeleteVolume { number }, why))
}

/// Takes the next step back to the old volumes after the restore was given up: deletes the new pod and its volume,
/// cancels the recorded restore, and drops the backup from the record.
///
/// What remains is the record of a hibernation on volumes, from which the members wake as usual. `None` once that is
/// reached, or if too few volumes are left.
pub(crate) fn go_back(desired: &Desired, observed: &Observed) -> Option<Plan> {
    let stopped = observed.record.hibernation.as_ref()?;
    if stopped.backup.is_none() || !are_quorum(observed) {
        return None;
    }
    let act = |step, what: &str| {
        Some(Plan::act(Phase::Recovering, step, format!("giving up the restore in place: {what}")))
    };
    let Some(restore) = &observed.record.restore else {
        // With a backup in the record, waking would restore that backup instead of using the volumes.
        let on_volumes = Hibernation { backup: None, ..stopped.clone() };
        let step = Step::SaveRecord(RecordChange::Hibernation(Some(on_volumes)));
        return act(step, "the members return on their volumes");
    };
    match observed.pods.range(restore.first..).find(|(_, pod)| !pod.is_about_to_end()) {
        Some((&number, _)) => {
            let name = desired.cluster.member(number);
            act(
                Step::DeletePod { number },
                &format!("deleting {name}, which no client has reached"),
            )
        }
        None => act(
            Step::SaveRecord(RecordChange::RecoveryCancelled),
            "the old volumes have all data from before",
        ),
    }
}
