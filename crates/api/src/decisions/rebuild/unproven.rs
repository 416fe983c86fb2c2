//! Why a Cluster's status does not prove that its backups would bring it back.

use super::site::Site;
use crate::names::condition::{BACKUP_HEALTHY, LATER_DATA, reason, status};
use crate::resources::status::ClusterStatus;

/// Why no restore at all can be promised.
pub fn why_restore_is_unproven(cluster: &ClusterStatus) -> Option<&'static str> {
    if !holds(cluster, BACKUP_HEALTHY) {
        Some("BackupHealthy is not true")
    } else if cluster.backup_service_status.as_ref().is_none_or(|it| it.recent_backup.is_none()) {
        Some("no backup is stored yet")
    } else if cluster.conditions.iter().any(|it| it.reason == reason::DRILL_FAILED) {
        Some("the last drill has failed")
    } else {
        None
    }
}

/// Why no rebuild in another Kubernetes can be promised, given the sites of the first store and the copy.
pub fn why_rebuild_is_unproven(
    cluster: &ClusterStatus,
    sites: [Option<Site>; 2],
) -> Option<&'static str> {
    let lacks_copy = needs_copy(sites) && !is_copied(cluster);
    let has_later_data = holds(cluster, LATER_DATA);
    why_restore_is_unproven(cluster)
        .or(lacks_copy.then_some("the copy is not up to date"))
        .or(has_later_data.then_some("another cluster of this name has left data (see LaterData)"))
}

/// Whether the copy may be the only store that outlasts this Kubernetes.
pub fn needs_copy([first, copy]: [Option<Site>; 2]) -> bool {
    first != Some(Site::Outside) && copy.is_some_and(|site| site != Site::Inside)
}

/// Whether the copy has a backup, and keeps up.
pub fn is_copied(cluster: &ClusterStatus) -> bool {
    let copy = cluster.backup_service_status.as_ref().and_then(|it| it.copy.as_ref());
    copy.is_some_and(|copy| copy.backups > 0 && copy.behind_since.is_none())
}

fn holds(cluster: &ClusterStatus, type_: &str) -> bool {
    cluster.conditions.iter().any(|it| it.type_ == type_ && it.status == status::TRUE)
}
