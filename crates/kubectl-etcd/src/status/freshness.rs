//! A status is only as current as the operator that writes it.

use api::current::ClusterStatus;
use jiff::{SignedDuration, Timestamp};

/// How long ago the next backup was due, if a running operator would have reported on it by now.
pub(super) fn overdue(status: &ClusterStatus, now: Timestamp) -> Option<SignedDuration> {
    let service = status.backup_service_status.as_ref().filter(|it| !it.suspended)?;
    Some(now.duration_since(service.next.as_ref()?.0)).filter(|late| late.as_mins() >= 15)
}
