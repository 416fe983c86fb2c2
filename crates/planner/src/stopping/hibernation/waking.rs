//! Brings the members back, on their volumes or from the last backup.

use jiff::Timestamp;

use super::freeze::{has_answered, has_staying_quorum};
use super::purpose::{Purpose, is_on_volumes};
use super::stopping::end;
use crate::members::cluster_view::ClusterView;
use crate::values::backups::{Archive, BackupRef};
use crate::values::desired::Desired;
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::{Hibernation, Restore, RestoreCause, RestoreStage};

/// Brings the cluster back. None if that is done as for any cluster without a quorum.
pub(super) fn wake(
    desired: &Desired,
    observed: &Observed,
    it: &Hibernation,
    purpose: Purpose,
    view: Option<&ClusterView<'_>>,
    now: Timestamp,
) -> Option<Plan> {
    if it.backup.is_some() && view.is_some_and(has_staying_quorum) {
        // From now on no member ends, whatever answers after the end of the freeze.
        let staying = Hibernation { ending: false, backup: None, ..it.clone() };
        let why = format!("{}: the members keep running", purpose.returning());
        return Some(purpose.record(Some(staying), &why));
    }
    if let Some(view) = view.filter(|_| it.backup.is_none()) {
        if !observed.space.frozen.is_empty() {
            // Writes that only members without a volume hold would be gone if those are about to end.
            if !has_staying_quorum(view) && is_on_volumes(view) != Ok(true) {
                return None;
            }
            let why = "ending the freeze: etcd accepts writes again";
            return Some(Plan::act(purpose.phase(), Step::SetFrozen(false), why));
        }
        // A member that does not answer in time says nothing about a freeze.
        let why = format!("{}: recording that the members are back", purpose.returning());
        return has_answered(view).then(|| purpose.record(None, &why));
    }
    let backup = it.backup.as_ref()?;
    if !observed.pods.is_empty() {
        // Too few members are left to go on, and what they hold is stored.
        return Some(end(desired, observed, it, purpose, view, now));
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
    restore(observed, backup, backup, why)
}

/// Records the recovery with which members return. `saved` holds all data of the stopped ones.
pub(crate) fn restore(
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
