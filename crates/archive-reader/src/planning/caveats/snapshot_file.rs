//! Says what is unknown about data that comes from a snapshot file.
//!
//! Such a file, for example from `etcdctl snapshot save`, is either read in place or was imported as a backup. Its
//! manifest then has the field `file`.

use archive::choosing::moment::Moment;

use crate::base::time::seconds;
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Code;
use crate::sources::ArchiveSource;

/// If the plan's data comes from a snapshot file, clears the plan's time, and adds the file's problems that the
/// manifest and `source` report, as warnings or as reasons for being inexact. A request for a time is always inexact.
pub(crate) fn note(plan: &mut RestorePlan, source: &dyn ArchiveSource) {
    let Some(file) = plan.manifest.file.valid() else { return };
    // The backup is dated by the import or by the file's modification, and the data may be much older.
    plan.time = None;
    for text in file.caveat().into_iter().chain(source.warnings()) {
        plan.warn(Code::SnapshotFile, text);
    }
    if let Some(Moment::Time(wanted)) = plan.target.moment {
        let wanted = seconds(wanted);
        plan.inexact =
            Some(format!("a snapshot file records no times, so the state at {wanted} is unknown"));
    }
    let reasons = source.inexact().into_iter().chain(plan.inexact.take());
    plan.inexact = reasons.reduce(|all, next| format!("{all}; {next}"));
}
