//! What an unreadable folder may hide, judging by its name.

use archive::{key::Key, layout::ArchivePath, log::Run, timeline::Moment};
use jiff::Timestamp;

use crate::inventory::is_of_log;
use crate::planning::restore_plan::{RestorePlan, missing_after};

/// A folder that may hold later data of the plan's own archive makes `latest` inexact. For a time, it means that the
/// plan may not be the last stored state before it. `runs` are the archive's readable ones.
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
        let problem = format!("the folder {folder} cannot be read, and may hold them");
        plan.inexact.get_or_insert(missing_after(plan.revision, &problem));
    }
}

/// The folders of backups sort by their starts.
fn is_later_backup(folder: &Key, plan: &RestorePlan, until: Option<Timestamp>) -> bool {
    let seen = plan.time.unwrap_or(plan.manifest.id.start());
    let Ok(seen) = plan.archive.backup(seen) else { return false };
    let last = until.and_then(|time| plan.archive.backup(time).ok());
    plan.target.backup.is_none()
        && folder.folder() == seen.folder()
        && *folder > seen
        && last.is_none_or(|last| *folder <= last)
}

/// An earlier run only leaves a hole, which the readable ones show.
fn is_later_log(folder: &Key, archive: &ArchivePath, runs: &[Run]) -> bool {
    let last = runs.iter().filter_map(|run| run.id.folder(archive).ok()).max();
    is_of_log(folder, archive) && Some(folder) > last.as_ref()
}
