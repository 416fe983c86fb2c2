//! Finds the unusable backups that a recovery skips when it restores an older one, which is called `chosen` here.
//!
//! A damaged backup is skipped, and the status names it. A backup that only needs a later release or another key
//! (`is_unread`) may be intact, so the recovery waits instead.

use std::collections::BTreeSet;

use crate::values::backups::{Archive, BackupRef, UnusableBackup};

/// The unusable backups that are newer than `chosen`, or all of them if no backup was chosen. The revision decides
/// which is newer, and then the time.
pub(crate) fn newer_unusable<'a>(
    archive: &'a Archive,
    chosen: Option<&'a BackupRef>,
) -> impl Iterator<Item = &'a UnusableBackup> {
    let unusable = match archive {
        Archive::Known { unusable, .. } => unusable.as_slice(),
        // Backups are not configured, or the sidecar that lists them does not answer.
        Archive::NoPolicy | Archive::Unknown(_) => &[],
    };
    let is_newer = move |backup: &&UnusableBackup| {
        chosen.is_none_or(|chosen| backup.sort_key() > chosen.sort_key())
    };
    unusable.iter().filter(is_newer)
}

/// The IDs of the backups that restoring `chosen` skips.
pub(crate) fn skipped_ids(archive: &Archive, chosen: &BackupRef) -> BTreeSet<String> {
    newer_unusable(archive, Some(chosen)).map(|backup| backup.id.clone()).collect()
}

/// Names the skipped backups, as the end of a message. Empty if there are none.
pub(crate) fn skipped_message(archive: &Archive, chosen: Option<&BackupRef>) -> String {
    let names =
        newer_unusable(archive, chosen).map(|backup| format!("{} ({})", backup.id, backup.why));
    let names: Vec<String> = names.collect();
    if names.is_empty() {
        return String::new();
    }
    format!("; listed, but not usable: {}", names.join(", "))
}

/// Returns why `chosen` must not be restored yet: a newer backup may be intact, but cannot be read.
pub(crate) fn why_must_wait(archive: &Archive, chosen: Option<&BackupRef>) -> Option<String> {
    let backup = newer_unusable(archive, chosen).find(|backup| backup.is_unread)?;
    Some(format!(
        "nothing older is restored in place of backup {}, which may be intact ({}); make it readable: \
         add its key, revert a change of spec.backup.encryption, or upgrade the operator; an older backup is restored \
         only if you move this one out of the store",
        backup.id, backup.why
    ))
}
