//! The source of a restore in place. The data is checked before the cluster is touched. It is needed once more if the
//! restored cluster loses everything before it has a backup of its own.

use api::cluster::Cluster;
use api::v1beta1::{Backup, EtcdRestore, InPlaceRestoreStatus};
use kube::runtime::reflector::ObjectRef;
use planner::{RestoreSource, is_all_lost};

use crate::apply::sidecar::BackupContext;
use crate::observe::in_place::is_open;
use crate::observe::restore_kind::{RestoreKind, Server};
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
pub(super) fn served(
    current: &ClusterState,
    kind: RestoreKind<'_>,
    at: &BackupContext<'_>,
) -> Option<BackupQuery> {
    let (cluster, request) = (&current.cluster, current.restore_request.as_deref()?);
    let is_needed = match in_place::row(cluster, request) {
        None => is_open(request, cluster),
        Some(row) => row.finished.is_none() || kind.server() == Server::ForRequest,
    };
    let query = is_needed.then(|| query(cluster, request, at).ok())??;
    in_place::is_external(cluster, request, &query).then_some(query)
}

/// The data that was checked before the restore began.
pub(super) fn selected(row: &InPlaceRestoreStatus) -> SelectedBackup {
    let data = &row.selected;
    let (message, highest) = (data.message.clone(), data.highest_revision);
    SelectedBackup { message, highest, asked: None, revision: Some(data.revision) }
}

/// The same data once more.
pub(super) fn again(
    current: &ClusterState,
    row: &InPlaceRestoreStatus,
) -> (RestoreSource, Option<SelectedBackup>) {
    if row.selected.external && current.restore_request.is_none() {
        let why = format!(
            "its data came from {}, which cannot be read since EtcdRestore {} was deleted",
            row.selected.backup.location, row.name
        );
        return (RestoreSource::Missing(why), None);
    }
    (RestoreSource::Found { backup: backup(&row.selected.backup) }, Some(selected(row)))
}

/// For a recovery that finds no backup: why those from before a restore in place do not count.
pub(super) fn undone(current: &ClusterState) -> RestoreSource {
    match in_place::last_succeeded(&current.cluster) {
        Some(last) if is_all_lost(&current.observed) => RestoreSource::Missing(format!(
            "backups from before EtcdRestore {} are not used, because they have the changes that it undid",
            last.name
        )),
        Some(_) | None => RestoreSource::None,
    }
}
