//! Backups that are stored and cannot be restored. Messages name each one that is skipped. A backup that needs a later
//! version or another key is never skipped.

use std::collections::BTreeSet;

use crate::values::backups::{Archive, BackupRef, UnusableBackup};

/// The unusable backups that are newer than this one; all of them without one.
pub(crate) fn newer_unusable<'a>(
    archive: &'a Archive,
    than: Option<&'a BackupRef>,
) -> impl Iterator<Item = &'a UnusableBackup> {
    let unusable = match archive {
        Archive::Known { unusable, .. } => unusable.as_slice(),
        Archive::NoPolicy | Archive::Unknown(_) => &[],
    };
    let is_newer = move |one: &&UnusableBackup| than.is_none_or(|than| one.age() > than.age());
    unusable.iter().filter(is_newer)
}

/// The unusable backups that are skipped when this one is restored.
pub(crate) fn ids(archive: &Archive, than: &BackupRef) -> BTreeSet<String> {
    newer_unusable(archive, Some(than)).map(|one| one.id.clone()).collect()
}

/// Names the unusable backups that are skipped; empty if there are none.
pub(crate) fn message(archive: &Archive, than: Option<&BackupRef>) -> String {
    let names = newer_unusable(archive, than).map(|one| format!("{} ({})", one.id, one.why));
    let names: Vec<String> = names.collect();
    if names.is_empty() {
        return String::new();
    }
    format!("; listed, but not usable: {}", names.join(", "))
}

/// Why this backup must not be restored yet: a newer one may be usable by a later version, or with another key.
pub(crate) fn unread(archive: &Archive, than: Option<&BackupRef>) -> Option<String> {
    let one = newer_unusable(archive, than).find(|one| one.is_unread)?;
    Some(format!(
        "nothing older is restored in place of backup {}, which may be intact ({}); make it readable: \
         add its key, revert a change of spec.backup.encryption, or upgrade the operator; an older backup is restored \
         only if you move this one out of the store",
        one.id, one.why
    ))
}
