//! The source of a restore in place. The data is checked before the cluster is touched. It is needed once more if the
//! restored cluster loses everything before it has a backup of its own.

use api::v1beta1::{Backup, Cluster, EtcdRestore, InPlaceRestoreStatus};
use kube::runtime::reflector::ObjectRef;
use planner::{Archive, RestoreSource, RestoreStage, is_all_lost};

use crate::apply::sidecar::BackupContext;
use crate::observe::in_place::is_open;
use crate::observe::state::{ClusterState, SelectedBackup};
use crate::record::restore::backup;
use crate::spec::in_place;
use crate::spec::restore::BackupQuery;

/// The Backup of this name in the cluster's namespace, unless it is malformed.
pub(super) fn cached_backup(at: &BackupContext<'_>, name: &str) -> Option<Backup> {
    at.caches.backups.get(&ObjectRef::new(name).within(&at.cluster.name.namespace))?.0.clone().ok()
}

/// Where the data of a request is.
pub fn query(
    cluster: &Cluster,
    request: &EtcdRestore,
    at: &BackupContext<'_>,
) -> Result<BackupQuery, String> {
    let found = request.spec.backup.as_ref().and_then(|name| cached_backup(at, name));
    let backup = |_: &str| found.as_ref();
    in_place::query(cluster, request, &at.memory.defaults, backup)
}

/// What the restore server must serve for an `EtcdRestore`, if anything.
pub(super) fn served(current: &ClusterState, at: &BackupContext<'_>) -> Option<BackupQuery> {
    let (cluster, request) = (&current.cluster, current.restore_request.as_deref()?);
    let is_needed = match in_place::row(cluster, request) {
        None => is_open(request, cluster),
        Some(row) => row.finished.is_none() || origin(current).is_some() || is_read(current),
    };
    let query = is_needed.then(|| query(cluster, request, at).ok())??;
    in_place::is_external(cluster, request, &query).then_some(query)
}

/// Whether the recorded restore reads the external data of an `EtcdRestore`.
pub(super) fn is_read(current: &ClusterState) -> bool {
    let stage = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(RestoreStage::Restoring { backup: read, .. }) = stage else { return false };
    let cluster = &current.cluster;
    let row = in_place::running(cluster).or(in_place::last_succeeded(cluster));
    row.is_some_and(|row| row.selected.external && backup(&row.selected.backup) == *read)
}

/// The source of a cluster that is or was restored in place. `None` for other clusters.
pub(super) fn find(current: &ClusterState) -> Option<(RestoreSource, Option<SelectedBackup>)> {
    if let Some(row) = in_place::running(&current.cluster).filter(|row| row.failure.is_none()) {
        // Until the present data is stored, a restore that is recorded is a recovery, and goes up to the newest change.
        let is_saved = current.observed.record.hibernation.as_ref().map(|it| it.backup.is_some());
        return Some((RestoreSource::None, (is_saved == Some(true)).then(|| selected(row))));
    }
    let last = in_place::last_succeeded(&current.cluster)?;
    let source = match origin(current) {
        None if is_all_lost(&current.observed) => RestoreSource::Missing(format!(
            "backups from before EtcdRestore {} are not used, because they have the changes that it undid",
            last.name
        )),
        None => RestoreSource::None,
        Some(row) if row.selected.external && current.restore_request.is_none() => {
            RestoreSource::Missing(format!(
                "its data came from {}, which cannot be read since EtcdRestore {} was deleted",
                row.selected.backup.location, row.name
            ))
        }
        Some(row) => {
            let found = RestoreSource::Found { backup: backup(&row.selected.backup) };
            return Some((found, Some(selected(row))));
        }
    };
    Some((source, None))
}

fn selected(row: &InPlaceRestoreStatus) -> SelectedBackup {
    let data = &row.selected;
    let (message, highest) = (data.message.clone(), data.highest_revision);
    SelectedBackup { message, highest, asked: None, revision: Some(data.revision) }
}

/// The restore that the data came from, if everything is lost and no backup was stored since.
fn origin(current: &ClusterState) -> Option<&InPlaceRestoreStatus> {
    let status = current.cluster.status.as_ref()?;
    let was_never_stored = status.last_restore.as_ref().is_some_and(|last| !last.backed_up);
    let has_none =
        matches!(&current.observed.archive, Archive::Known { backups, .. } if backups.is_empty());
    let is_it = was_never_stored && has_none && status.restore.is_none();
    in_place::last_succeeded(&current.cluster).filter(|_| is_it && is_all_lost(&current.observed))
}
