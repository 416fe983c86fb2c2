//! Detects that the first store was rolled back together with etcd.

use archive::formats::layout::ArchivePath;
use archive::listing::log;
use archive::stores::Store;

use super::{compare, log_end};
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// Whether only the copy's log shows that etcd has gone back, because the first store was rolled back or lost with it.
pub(crate) async fn is_rolled_back(
    first: &dyn Store,
    copy: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
) -> Result<bool, BackupError> {
    let in_copy = compare::readable(log::list(copy, archive).await)?.unwrap_or_default();
    if in_copy.is_empty() {
        return Ok(false);
    }
    let in_first = compare::readable(log::list(first, archive).await)?.unwrap_or_default();
    // If the first store shows it too, the change log records a new history, or without a log, `choose` moves on.
    if compare::why_behind_runs(&in_first, member).await?.is_some() {
        return Ok(false);
    }
    // The first store's log is compared with etcd anyway.
    let checked_until = log_end::last_revision(&in_first);
    Ok(log_end::departure(copy, archive, &in_copy, member, checked_until).await?.is_some())
}
