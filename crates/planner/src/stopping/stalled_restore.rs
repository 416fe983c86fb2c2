//! Gives up a restore in place that is stuck while the old members still have a quorum.
//!
//! Giving up before the members have stopped lets clients write again.

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::ClusterView;
use crate::stopping::hibernation::has_staying_quorum;
use crate::values::backups::{Archive, BackupRef};
use crate::values::input::Input;
use crate::values::observed::Observed;
use crate::values::record::InPlaceRestore;

/// How long after the last backup the sidecar may fail to confirm that it is stored.
const SIDECAR_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);
/// How long after the last backup the members may fail to stop. The sidecar first downloads and checks that backup,
/// which takes minutes for a large one.
const STOP_TIMEOUT: SignedDuration = SignedDuration::from_hours(1);

/// Returns why the `recorded` restore must be given up now, or `None` if it may go on.
pub(crate) fn why_give_up(input: &Input, recorded: &InPlaceRestore) -> Option<String> {
    let &Input { ref observed, ref certificates, now, .. } = input;
    // It was given up already, or has reached the stage at which a backup is restored.
    if recorded.failure.is_some() || observed.record.restore.is_some() {
        return None;
    }
    // There is no trusted membership unless a quorum of this cluster answers.
    let members = observed.trusted_membership().ok()?;
    // A restore in place stops the members by hibernating the cluster, so the hibernation's record has the last backup.
    let saved =
        observed.record.hibernation.as_ref().and_then(|hibernation| hibernation.backup.as_ref());
    // Members are stopped only after `saved` is recorded. Once the healthy voters that are not shutting down are no
    // quorum, the restore goes on, because giving up would not let clients write: returning to the old data needs
    // usable certificates and a working sidecar, just as the restore does.
    if saved.is_some() && !has_staying_quorum(&ClusterView::of(input, members)) {
        return None;
    }
    // `certificates` is set only if some cannot be used. The restored member would then not start, or the operator
    // could not reach it. The timeouts here start once the last backup is stored. `in_place::plan` limits the wait for
    // that backup.
    match certificates {
        Some(unusable) => Some(format!("a certificate cannot be used: {}", unusable.message())),
        None => overdue(observed, saved?, recorded, now),
    }
}

/// Why the restore waits no longer for the members to stop.
fn overdue(
    observed: &Observed,
    saved: &BackupRef,
    recorded: &InPlaceRestore,
    now: Timestamp,
) -> Option<String> {
    // `finished` comes from the sidecar's clock, which may be behind. The wait cannot have begun before the restore
    // did.
    let waited = now.duration_since(saved.finished.max(recorded.began));
    match &observed.archive {
        Archive::NoPolicy => Some("spec.backup was removed".into()),
        it @ (Archive::Unknown(_) | Archive::Diverged) => {
            (waited >= SIDECAR_TIMEOUT).then(|| it.why_unknown())
        }
        Archive::Known { .. } => (waited >= STOP_TIMEOUT).then(|| {
            format!("the members have not stopped {STOP_TIMEOUT:#} after the last backup")
        }),
    }
}
