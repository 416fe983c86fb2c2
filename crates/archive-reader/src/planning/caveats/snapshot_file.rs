//! Says what is unknown about data that comes from a snapshot file.

use archive::timeline::Moment;

use crate::base::time::seconds;
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Code;
use crate::sources::ArchiveSource;

/// A backup of a file is dated by the import or by the file's modification, and the data may be much older.
pub(crate) fn note(plan: &mut RestorePlan, source: &dyn ArchiveSource) {
    let Some(file) = plan.extensions.file.valid() else { return };
    plan.time = None;
    for text in file.caveat().into_iter().chain(source.warnings()) {
        plan.warn(Code::SnapshotFile, text);
    }
    if let Some(Moment::Time(wanted)) = plan.target.moment {
        let wanted = seconds(wanted);
        plan.lacks_only_log = false;
        plan.inexact =
            Some(format!("a snapshot file records no times, so the state at {wanted} is unknown"));
    }
    let reasons = source.inexact().into_iter().chain(plan.inexact.take());
    plan.inexact = reasons.reduce(|all, next| format!("{all}; {next}"));
}
