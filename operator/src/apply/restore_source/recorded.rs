//! The backup that the status has recorded.

use api::cluster::Cluster;
use api::v1beta1::RestoreCause;
use planner::{BackupRef, RestoreSource};

use crate::apply::restore_source::server::{client, server_for};
use crate::apply::restore_source::spec_query::query;
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::observe::state::ClusterState;
use crate::sidecar::pins;
use crate::sidecar::pins::BackupPin;
use crate::spec::backup_defaults::BackupDefaults;
use crate::spec::restore;

/// The name that `--log` filters use for this code.
const LOG_TARGET: &str = "etcd_operator::apply::restore_source";

/// Whether the spec asks for something else than what is recorded. A backup can be exchanged until clients reach the
/// cluster. A removed `spec.restore` asks for nothing.
pub(super) fn asks_for_another(cluster: &Cluster, defaults: &BackupDefaults) -> bool {
    let recorded = cluster.status.as_ref().and_then(|status| status.restore.as_ref());
    let recorded = recorded.filter(|restore| restore.cause == RestoreCause::Manual);
    let Some(recorded) = recorded.and_then(|restore| restore.asked.as_ref()) else { return false };
    // Earlier releases have left the version out of the hash.
    let mut without_version = cluster.clone();
    without_version.spec.version = None;
    let differs = |it| restore::asked(it, defaults).is_some_and(|asked| asked != *recorded);
    differs(cluster) && differs(&without_version)
}

/// Whether the copy of a running etcd that is recorded is gone with the pod that had it.
pub(super) async fn has_lost_copy(current: &ClusterState, at: &BackupContext<'_>) -> bool {
    let restore = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(planner::RestoreStage::Restoring { backup, .. }) = restore else { return false };
    let Ok(query) = query(current, at) else { return false };
    if query.copied.is_none() {
        return false;
    }
    let Ok(server) = server_for(&query, at).await else { return false };
    let Ok(all) = server.all_backups().await else { return false };
    !all.backups.is_empty() && all.backups.iter().all(|it| it.id != backup.id)
}

/// Pins the recorded backup again and again until it is read.
pub(super) async fn keep_recorded(
    current: &ClusterState,
    at: &BackupContext<'_>,
    pinned: &mut BackupPin,
) -> RestoreSource {
    let stage = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(planner::RestoreStage::Restoring { backup, .. }) = stage else {
        return RestoreSource::None;
    };
    let now = clock::now();
    if pinned.is_due(&backup.id, now) {
        match pin_recorded(backup, at).await {
            Ok(before) => pinned.pinned(&backup.id, before, now),
            Err(why) => {
                tracing::debug!(target: LOG_TARGET, namespace = current.name.namespace, name = current.name.name, why);
                pinned.failed(&backup.id, now);
            }
        }
    }
    pinned.before(&backup.id).map_or(RestoreSource::None, RestoreSource::Before)
}

/// Pins the backup and returns the ID of the one before it.
async fn pin_recorded(
    backup: &BackupRef,
    at: &BackupContext<'_>,
) -> Result<Option<String>, String> {
    let server = client(at).await?;
    pins::pin(&server, backup).await?;
    let all = server.all_backups().await.map_err(|error| error.to_string())?;
    Ok(pins::before(backup, &all.backups))
}
