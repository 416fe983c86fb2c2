//! A status is only as current as the operator that writes it.

use api::names::condition::AVAILABLE;
use api::resources::{Cluster, status::ClusterStatus};
use jiff::{SignedDuration, Timestamp};

/// How long ago the next backup was due, if a running operator would have reported on it by now.
pub(super) fn overdue(status: &ClusterStatus, now: Timestamp) -> Option<SignedDuration> {
    let service = status.backup_service_status.as_ref().filter(|it| !it.suspended)?;
    Some(now.duration_since(service.next.as_ref()?.0)).filter(|late| late.as_mins() >= 15)
}

/// An operator that cannot read the cluster reports `Stalled` for a new spec, and leaves the other conditions as they are.
pub(super) fn is_outdated(cluster: &Cluster, status: &ClusterStatus, now: Timestamp) -> bool {
    let available = status.conditions.iter().find(|it| it.type_ == AVAILABLE);
    let observed = available.and_then(|it| it.observed_generation);
    observed.or(status.observed_generation) != cluster.metadata.generation
        || overdue(status, now).is_some()
}
