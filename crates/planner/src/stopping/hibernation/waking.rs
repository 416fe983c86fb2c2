//! Brings the members back after a hibernation, or after a restore in place that was given up.
//!
//! If the record has a `backup`, the members lose their data when they stop, and that backup holds all of it. It is not
//! needed while a quorum keeps running. Without a `backup`, the members still have their data.

use super::freeze::{has_answered, has_staying_quorum};
use super::purpose::{Purpose, is_on_volumes};
use super::stopping::stop_members;
use crate::members::cluster_view::ClusterView;
use crate::values::backups::{Archive, BackupRef};
use crate::values::input::Input;
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::{Hibernation, Restore, RestoreCause, RestoreStage};

/// Takes the next step to bring the cluster back. `view` is `None` if no quorum answers.
///
/// `purpose` says why the members were stopped. Its `record` plans to write the given progress into the status, or to
/// clear the progress with `None`.
///
/// Returns `None` to leave the step to the ordinary rules, which restart members on their volumes.
pub(super) fn wake(
    input: &Input,
    hibernation: &Hibernation,
    purpose: Purpose,
    view: Option<&ClusterView<'_>>,
) -> Option<Plan> {
    let observed = &input.observed;
    let Some(backup) = &hibernation.backup else {
        let view = view?;
        let is_any_member_frozen = !observed.space.frozen.is_empty();
        if is_any_member_frozen {
            // Pods may be shutting down because someone else has deleted them. New writes are safe only if a quorum
            // stays, or if every voter has a volume.
            let are_writes_safe = has_staying_quorum(view) || is_on_volumes(view) == Ok(true);
            if !are_writes_safe {
                return None;
            }
            let why = "ending the freeze: etcd accepts writes again";
            return Some(Plan::act(purpose.phase(), Step::SetFrozen(false), why));
        }
        // The member list in `view` comes from a single member. Clear the record only once a quorum has answered the
        // operator directly, because a silent member may still be frozen.
        let why = format!("{}: recording that the members are back", purpose.returning());
        return has_answered(view).then(|| purpose.record(None, &why));
    };
    if view.is_some_and(has_staying_quorum) {
        // The healthy voters whose pods are not shutting down are a quorum. Drop the backup from the record before the
        // freeze ends, so that the backup is never restored over newer writes.
        // `ending: false` withdraws the permission to stop the members.
        let staying = Hibernation { ending: false, backup: None, ..hibernation.clone() };
        let why = format!("{}: the members keep running", purpose.returning());
        return Some(purpose.record(Some(staying), &why));
    }
    if !observed.pods.is_empty() {
        // The remaining members are no quorum, and the backup has their data. Stop them before restoring it.
        return Some(stop_members(input, hibernation, purpose, view));
    }
    if observed.archive == Archive::NoPolicy {
        let message = format!(
            "cannot return from hibernation, because the data is only in backup {} at {} and spec.backup is missing: \
             set spec.backup as it was",
            backup.id, backup.location
        );
        return Some(Plan::wait(Phase::Failed, Requeue::Later, message));
    }
    let why = format!(
        "{}: restoring backup {} (revision {}), which holds everything",
        purpose.returning(),
        backup.id,
        backup.revision
    );
    record_restore(observed, backup, backup, why)
}

/// Records a recovery that restores `backup` into a new first member. `saved` is the backup with all data of the
/// stopped members. A restore in place passes its target as `backup`, while a return from hibernation restores `saved`
/// itself. `None` if the member numbers are used up.
pub(crate) fn record_restore(
    observed: &Observed,
    backup: &BackupRef,
    saved: &BackupRef,
    why: String,
) -> Option<Plan> {
    let cause = RestoreCause::Recovery(observed.record.recoveries.saturating_add(1));
    let stage = RestoreStage::Restoring { backup: backup.clone(), saved: Some(saved.clone()) };
    let restore = Restore { cause, first: observed.next_number()?, stage, refused: [].into() };
    Some(Plan::act(Phase::Recovering, Step::SaveRecord(RecordChange::Restore(restore)), why))
}
