//! Checks whether a folder that the store could not list may hide data that a plan should have used.
//!
//! An archive has a folder for each backup and for each run. The folders are named after their starts, so their keys
//! sort by time.

use archive::base::key::Key;
use archive::choosing::moment::Moment;
use archive::formats::{layout::ArchivePath, log::Run};
use jiff::Timestamp;

use crate::inventory::is_of_log;
use crate::planning::restore_plan::{RestorePlan, missing_after};

/// Adjusts the plan if one of the unreadable `folders` may hold later data of its archive. `runs` are the archive's
/// readable runs.
///
/// - A plan for `latest` becomes inexact.
/// - A plan for a time loses `lacks_only_log`, its claim that the archive has no change log and that this is the last
///   backup before that time. Some commands accept an inexact plan without consent because of that claim. An exact plan
///   stays exact, because readable data shows etcd's state at that time.
/// - A plan for a revision has that revision, whatever else is stored.
pub(crate) fn note(plan: &mut RestorePlan, moment: Moment, runs: &[Run], folders: &[Key]) {
    let until = match moment {
        Moment::Revision(_) => return,
        Moment::Time(time) => Some(time),
        Moment::Latest => None,
    };
    let is_later = |folder: &&Key| {
        is_later_backup(folder, plan, until) || is_later_log(folder, &plan.archive, runs)
    };
    let Some(folder) = folders.iter().find(is_later) else { return };
    plan.lacks_only_log = false;
    if moment == Moment::Latest {
        // The full text is "changes after revision N are missing: {problem}", so "them" means those changes.
        let problem = format!("the folder {folder} cannot be read, and may hold them");
        plan.inexact.get_or_insert(missing_after(plan.revision, &problem));
    }
}

/// Whether `folder` is that of a backup that started after the planned state, and no later than `until`. Always false
/// if the user has named a backup, because no other backup may then be used.
fn is_later_backup(folder: &Key, plan: &RestorePlan, until: Option<Timestamp>) -> bool {
    // `plan.time` is a time at which etcd was at the planned revision. If none is known, the backup's start counts.
    let planned_time = plan.time.unwrap_or(plan.manifest.id.start());
    // The bounds are the folders that backups from those two times would have.
    let Ok(lower_bound) = plan.archive.backup(planned_time) else { return false };
    let upper_bound = until.and_then(|time| plan.archive.backup(time).ok());
    let has_same_parent = folder.folder() == lower_bound.folder();
    plan.target.backup.is_none()
        && has_same_parent
        && *folder > lower_bound
        && upper_bound.is_none_or(|bound| *folder <= bound)
}

/// Whether `folder` belongs to the archive's change log, and comes after all readable runs. An earlier unreadable run
/// needs no check, because it shows as a gap in the log. Unlike a backup, a run counts even if it started after the
/// requested time, because `lacks_only_log` presumes that the archive has no change log at all.
fn is_later_log(folder: &Key, archive: &ArchivePath, runs: &[Run]) -> bool {
    let last = runs.iter().filter_map(|run| run.id.folder(archive).ok()).max();
    is_of_log(folder, archive) && last.is_none_or(|last| *folder > last)
}
