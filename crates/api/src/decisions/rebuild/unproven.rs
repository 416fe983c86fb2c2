//! Why a Cluster's status does not prove that its backups would bring it back.

use crate::names::{condition::BACKUP_HEALTHY, reason::Reason};
use crate::resources::spec::backup::BackupPolicy;
use crate::resources::spec::stores::{Site, StorageType};
use crate::resources::status::ClusterStatus;

/// Why no restore at all can be promised.
pub fn why_restore_is_unproven(cluster: &ClusterStatus) -> Option<&'static str> {
    if cluster.backup_service_status.as_ref().is_none_or(|it| it.recent_backup.is_none()) {
        Some("no backup is stored yet")
    } else if cluster.problem_of(BACKUP_HEALTHY).is_some() {
        Some("the backups have a problem")
    } else if cluster.problem(Reason::DrillFailed).is_some() {
        Some("the last drill has failed")
    } else {
        None
    }
}

/// Where the first store and the copy are. `None` stands for a store that is no bucket.
pub fn sites(policy: &BackupPolicy, status: &ClusterStatus) -> [Option<Site>; 2] {
    let found = status.backup_service_status.as_ref().map_or_default(|it| [it.site, it.copy_site]);
    let [first, copy] = found.map(|site| site.unwrap_or(Site::Unknown));
    [
        (policy.storage_type() != StorageType::PersistentVolume).then_some(first),
        policy.copy.as_ref().map(|_| copy),
    ]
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
