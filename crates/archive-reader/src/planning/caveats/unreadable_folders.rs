//! Checks whether a folder that the store could not list may hide data that a plan should have used.
//!
//! An archive has a folder for each backup and for each run. The folders are named after their starts, so their keys
//! sort by time.

use archive::base::key::Key;
use archive::choosing::moment::Moment;
use archive::formats::{layout::ArchivePath, log::Run};

use crate::inventory::is_of_log;
use crate::planning::restore_plan::{RestorePlan, missing_after};
use crate::planning::warning::Code;

/// Makes a plan for `latest` inexact if one of the unreadable `folders` may hold later data of its archive. `runs` are
/// the archive's readable runs. An exact plan for a revision or a time stays exact, because readable data proves it.
pub(crate) fn note(plan: &mut RestorePlan, runs: &[Run], folders: &[Key]) {
    // If the user has named a backup, no other may be used.
    let is_later = |folder: &&Key| {
        plan.target.backup.is_none() && is_later_backup(folder, plan)
            || is_later_log(folder, &plan.archive, runs)
    };
    let Some(folder) = folders.iter().find(is_later) else { return };
    // The full text is "changes after revision N are missing: {problem}", so "them" means those changes.
    let problem = format!("the folder {folder} cannot be read, and may hold them");
    plan.inexact.get_or_insert(missing_after(plan.revision, &problem));
}

/// Warns if an unreadable folder is of another UID of the name, which may be the one that the user means.
pub(crate) fn note_other_uids(plan: &mut RestorePlan, folders: &[Key]) {
    if plan.target.backup.is_none()
        && !matches!(plan.target.moment, Some(Moment::Revision(_)))
        && let Some(folder) = folders.iter().find(|folder| is_of_other_uid(folder, &plan.archive))
    {
        let text = format!("the folder {folder} cannot be read, and may hold later data");
        plan.warn(Code::Unchecked, text);
    }
}

/// Whether `folder` belongs to another UID of the archive's name.
pub(crate) fn is_of_other_uid(folder: &Key, archive: &ArchivePath) -> bool {
    let name = ArchivePath::folder_of_name(archive.namespace(), archive.cluster());
    name.is_ok_and(|name| {
        folder.below(&name).and_then(|mut path| path.next()).is_some_and(|uid| uid != archive.uid())
    })
}

/// Whether `folder` is that of a backup that started after the planned state.
pub(crate) fn is_later_backup(folder: &Key, plan: &RestorePlan) -> bool {
    // `plan.time` is a time at which etcd was at the planned revision. If none is known, the backup's start counts.
    let bound = plan.archive.backup(plan.time.unwrap_or(plan.manifest.id.start()));
    bound.is_ok_and(|bound| folder.folder() == bound.folder() && *folder > bound)
}

/// Whether `folder` belongs to the archive's change log, and comes after all readable runs. An earlier unreadable run
/// needs no check, because it shows as a gap in the log.
fn is_later_log(folder: &Key, archive: &ArchivePath, runs: &[Run]) -> bool {
    let last = runs.iter().filter_map(|run| run.id.folder(archive).ok()).max();
    is_of_log(folder, archive) && last.is_none_or(|last| *folder > last)
}
