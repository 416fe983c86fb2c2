//! Finds the data of a restore in place.
//!
//! The data is selected and checked before the cluster is touched, and then recorded in the Cluster's
//! `status.inPlaceRestores`.

use api::resources::{Backup, Cluster, EtcdRestore, InPlaceRestoreStatus};
use kube::runtime::reflector::ObjectRef;
use planner::{RestoreSource, is_all_lost};

use crate::apply::sidecar::BackupContext;
use crate::observe::answers::SelectedBackup;
use crate::observe::backups::in_place::is_open;
use crate::observe::backups::restore_kind::{RestoreKind, Server};
use crate::observe::state::ClusterState;
use crate::record::restore::backup;
use crate::spec::in_place;
use crate::spec::restore::BackupQuery;

/// Returns the `Backup` object of this name in the cluster's namespace, or `None` if it is missing or malformed.
pub(super) fn cached_backup(ctx: &BackupContext<'_>, name: &str) -> Option<Backup> {
    let cached =
        ctx.caches.backups.get(&ObjectRef::new(name).within(&ctx.cluster.name.namespace))?;
    cached.0.clone().ok()
}

/// Returns the store and the backup that a request names. The error says what is wrong with the request.
pub fn query(
    cluster: &Cluster,
    request: &EtcdRestore,
    ctx: &BackupContext<'_>,
) -> Result<BackupQuery, String> {
    let backup_object = request.spec.backup.as_ref().and_then(|name| cached_backup(ctx, name));
    in_place::query(cluster, request, &ctx.memory.defaults, |_| backup_object.as_ref())
}

/// Returns the query of the cluster's request if its data is external and the restore server must run for it now.
pub(super) fn query_for_restore_server(
    current: &ClusterState,
    kind: RestoreKind<'_>,
    ctx: &BackupContext<'_>,
) -> Option<BackupQuery> {
    let cluster = &current.cluster;
    let request = current.restore_request.as_deref()?;
    let reads_external_data = kind.server() == Server::ForRequest;
    let is_needed = match in_place::row(cluster, request) {
        // The restore is not in the status yet. A request is open once its controller has accepted it for this cluster
        // and until it has finished. It then needs the server for its check.
        None => is_open(request, cluster),
        // The restore is running, or it has finished and its external data is needed again for [`repeat`].
        Some(recorded) => recorded.finished.is_none() || reads_external_data,
    };
    if !is_needed {
        return None;
    }
    // The check of a new request meets the same error, and reports it.
    let query = query(cluster, request, ctx).ok()?;
    in_place::is_external(cluster, request, &query).then_some(query)
}

pub(super) fn recorded_selection(recorded: &InPlaceRestoreStatus) -> SelectedBackup {
    let data = &recorded.selected;
    SelectedBackup {
        message: data.message.clone(),
        highest: data.highest_revision,
        // `asked` is a hash that detects changes of `spec.restore`. A restore in place does not use that field.
        asked: None,
        revision: Some(data.revision),
    }
}

/// Returns the data of a finished restore again, for a cluster that has lost everything before its next backup.
/// External data can be read only while the request exists, because the restore server is configured from it.
pub(super) fn repeat(
    current: &ClusterState,
    recorded: &InPlaceRestoreStatus,
) -> (RestoreSource, Option<SelectedBackup>) {
    // Until the next backup, `restore_request` stays the request of `recorded`, and newer requests wait.
    if recorded.selected.external && current.restore_request.is_none() {
        let why = format!(
            "its data came from {}, which cannot be read since EtcdRestore {} was deleted",
            recorded.selected.backup.location, recorded.name
        );
        return (RestoreSource::Missing(why), None);
    }
    (
        RestoreSource::Found { backup: backup(&recorded.selected.backup) },
        Some(recorded_selection(recorded)),
    )
}

/// Explains why a cluster that has lost all members does not use the backups from before its last restore in place.
/// The planner shows this message only if it finds no later backup. Returns [`RestoreSource::None`] if there is
/// nothing to explain.
pub(super) fn explain_excluded_backups(current: &ClusterState) -> RestoreSource {
    match in_place::last_succeeded(&current.cluster) {
        Some(last) if is_all_lost(&current.observed) => RestoreSource::Missing(format!(
            "backups from before EtcdRestore {} are not used, because they have the changes that it undid",
            last.name
        )),
        Some(_) | None => RestoreSource::None,
    }
}
