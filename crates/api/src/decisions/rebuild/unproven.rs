//! Why a Cluster's status does not prove that its backups would bring it back.

use super::site::Site;
use crate::names::condition::{BACKUP_HEALTHY, reason, status};
use crate::resources::status::ClusterStatus;

/// Why no restore at all can be promised.
pub fn why_restore_is_unproven(cluster: &ClusterStatus) -> Option<&'static str> {
    if !cluster.conditions.iter().any(|it| it.type_ == BACKUP_HEALTHY && it.status == status::TRUE)
    {
        Some("BackupHealthy is not true")
    } else if cluster.backup_service_status.as_ref().is_none_or(|it| it.recent_backup.is_none()) {
        Some("no backup is stored yet")
    } else if cluster.conditions.iter().any(|it| it.reason == reason::DRILL_FAILED) {
        Some("the last drill has failed")
    } else {
        None
    }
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
