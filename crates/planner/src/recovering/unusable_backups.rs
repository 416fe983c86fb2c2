//! Finds the unusable backups that a recovery skips when it restores an older one, which is called `chosen` here.
//!
//! A damaged backup is skipped, and the status names it. A backup that only needs a later release or another key
//! (`is_unread`) may be intact, so the recovery waits instead.

use std::collections::BTreeSet;

use crate::members::descriptions::few;
use crate::values::backups::{Archive, BackupRef, UnusableBackup};

/// The unusable backups that are newer than `chosen`, or all of them if no backup was chosen. The revision decides
/// which is newer, and then the time.
pub(crate) fn newer_unusable<'a>(
    archive: &'a Archive,
    chosen: Option<&'a BackupRef>,
) -> impl Iterator<Item = &'a UnusableBackup> {
    let unusable = match archive {
        Archive::Known { unusable, .. } => unusable.as_slice(),
        Archive::NoPolicy | Archive::Unknown(_) | Archive::Diverged => &[],
    };
    let is_newer = move |backup: &&UnusableBackup| {
        chosen.is_none_or(|chosen| backup.sort_key() > chosen.sort_key())
    };
    unusable.iter().filter(is_newer)
}

pub(crate) fn skipped_ids(archive: &Archive, chosen: &BackupRef) -> BTreeSet<String> {
    newer_unusable(archive, Some(chosen)).map(|backup| backup.id.clone()).collect()
}

/// Names the skipped backups, as the end of a message. Empty if there are none.
pub(crate) fn skipped_message(archive: &Archive, chosen: Option<&BackupRef>) -> String {
    let Some(newest) = newer_unusable(archive, chosen).max_by_key(|it| it.sort_key()) else {
        return String::new();
    };
    let others =
        newer_unusable(archive, chosen).filter(|it| it.id != newest.id).map(|it| it.id.clone());
    let names: Vec<String> =
        [format!("{} ({})", newest.id, newest.why)].into_iter().chain(others).collect();
    format!("; not usable: {}", few(&names))
}

/// Returns why `chosen` must not be restored yet: a newer backup may be intact, but cannot be read.
pub(crate) fn why_must_wait(archive: &Archive, chosen: Option<&BackupRef>) -> Option<String> {
    let backup = newer_unusable(archive, chosen).find(|backup| backup.is_unread)?;
    Some(format!(
        "backup {} may be intact but cannot be read ({}), so no older one is restored: see \
         docs/runbook.md#when-a-recovery-waits",
        backup.id, backup.why
    ))
}
