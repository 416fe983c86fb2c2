//! Gives up a restore in place that cannot go on while its members still can, so that its freeze ends.

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::ClusterView;
use crate::stopping::hibernation::has_staying_quorum;
use crate::values::backups::{Archive, BackupRef};
use crate::values::circumstances::Circumstances;
use crate::values::desired::Desired;
use crate::values::observed::Observed;
use crate::values::record::InPlaceRestore;

/// How long after the last backup the sidecar may fail to confirm that it is stored.
const SIDECAR_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);
/// How long after the last backup the members may fail to stop. Reading a large backup back takes minutes of that.
const STOP_TIMEOUT: SignedDuration = SignedDuration::from_hours(1);

/// Why the recorded restore `it` is given up now.
pub(crate) fn failure(
    desired: &Desired,
    observed: &Observed,
    circumstances: &Circumstances,
    it: &InPlaceRestore,
    now: Timestamp,
) -> Option<String> {
    if it.failure.is_some() || observed.record.restore.is_some() {
        return None;
    }
    let members = observed.trusted_membership().ok()?;
    let saved = observed.record.hibernation.as_ref().and_then(|it| it.backup.as_ref());
    // Once too many members have stopped, the way back needs all that the way forward needs.
    if saved.is_some() && !has_staying_quorum(&ClusterView::new(desired, observed, members, now)) {
        return None;
    }
    match &circumstances.certificates {
        Some(unusable) => Some(format!("a certificate cannot be used: {}", unusable.message())),
        None => overdue(observed, saved?, it, now),
    }
}

/// Why the restore waits no longer for the members to stop.
fn overdue(
    observed: &Observed,
    saved: &BackupRef,
    it: &InPlaceRestore,
    now: Timestamp,
) -> Option<String> {
    // The sidecar's clock may be behind the operator's.
    let waited = now.duration_since(saved.finished.max(it.began));
    match &observed.archive {
        Archive::NoPolicy => Some("spec.backup was removed".into()),
        Archive::Unknown(why) => (waited >= SIDECAR_TIMEOUT)
            .then(|| format!("the backup sidecar does not answer: {why}")),
        Archive::Known { .. } => (waited >= STOP_TIMEOUT).then(|| {
            format!("the members have not stopped {STOP_TIMEOUT:#} after the last backup")
        }),
    }
}
