//! Looks after the backup that `status.restore` has recorded, until the first member has restored it.
//!
//! The backup's pin is renewed, because it lasts for a day, and a member may wait longer for a node. A backup must be
//! selected again if the spec has changed, or if the recorded one was a temporary snapshot of a running etcd and is
//! gone.

use api::resources::{Cluster, status::RestoreCause};
use planner::{BackupRef, RestoreSource};

use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::inquire::restore_source::server::{client, client_for};
use crate::inquire::restore_source::spec_query::query;
use crate::observe::state::ClusterState;
use crate::sidecar::pins;
use crate::sidecar::pins::BackupPin;
use crate::spec::backup_defaults::BackupDefaults;
use crate::spec::restore;

/// The name that `--log` filters use for this code.
const LOG_TARGET: &str = "etcd_operator::apply::restore_source";

/// Whether the user has changed which data a new cluster should get, since its backup was recorded. Removing
/// `spec.restore` is no such change, so the restore that has begun goes on.
pub(super) fn spec_asks_for_other_data(cluster: &Cluster, defaults: &BackupDefaults) -> bool {
    let recorded = cluster.status.as_ref().and_then(|status| status.restore.as_ref());
    // `Manual` is the restore of a new cluster. A recovery does not follow changes of the spec.
    let recorded = recorded.filter(|restore| restore.cause == RestoreCause::Manual);
    let Some(recorded_hash) = recorded.and_then(|restore| restore.asked.as_ref()) else {
        return false;
    };
    let hash_differs =
        |cluster| restore::asked(cluster, defaults).is_some_and(|hash| hash != *recorded_hash);
    // Earlier releases left `spec.version` out of the hash, so a hash without it matches too.
    let mut without_version = cluster.clone();
    without_version.spec.version = None;
    hash_differs(cluster) && hash_differs(&without_version)
}

/// Whether the recorded backup is a copy of a running etcd (`spec.adopt.mode: Copy`) that no longer exists. Returns
/// false if that cannot be determined.
///
/// Such a backup exists only in the restore server's pod. If the pod is replaced, the new one takes another backup.
pub(super) async fn has_lost_copy(current: &ClusterState, ctx: &BackupContext<'_>) -> bool {
    let stage = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(planner::RestoreStage::Restoring { backup, .. }) = stage else { return false };
    let Ok(query) = query(current, ctx) else { return false };
    if query.copied.is_none() {
        return false;
    }
    let Ok(server) = client_for(&query, ctx).await else { return false };
    let Ok(all) = server.all_backups().await else { return false };
    // While the list is empty, there is no other backup to select.
    !all.backups.is_empty() && all.backups.iter().all(|listed| listed.id != backup.id)
}

/// Pins the recorded backup again if that is due. `pin_state` remembers when the next attempt is due.
///
/// Returns [`RestoreSource::None`] or [`RestoreSource::Before`]. Both tell the planner to keep the recorded backup.
/// `Before` adds the ID of the previous backup, which the status suggests if the recorded one cannot be restored.
pub(super) async fn renew_pin(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
    pin_state: &mut BackupPin,
) -> RestoreSource {
    let stage = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(planner::RestoreStage::Restoring { backup, .. }) = stage else {
        return RestoreSource::None;
    };
    let now = clock::now();
    if pin_state.is_due(&backup.id, now) {
        match pin_recorded(backup, ctx).await {
            Ok(previous_id) => pin_state.pinned(&backup.id, previous_id, now),
            Err(why) => {
                // The restore goes on: the backup was pinned when it was selected, and the renewal is retried soon.
                tracing::debug!(target: LOG_TARGET, namespace = current.name.namespace, name = current.name.name, why);
                pin_state.failed(&backup.id, now);
            }
        }
    }
    pin_state.before(&backup.id).map_or(RestoreSource::None, RestoreSource::Before)
}

/// Pins the backup on the restore server. Returns the ID of the previous usable backup of the same cluster, if any.
async fn pin_recorded(
    backup: &BackupRef,
    ctx: &BackupContext<'_>,
) -> Result<Option<String>, String> {
    // Unlike `client_for`, this does not need the server to match the spec, from which the source may be gone by now.
    let server = client(ctx).await?;
    pins::pin(&server, backup).await?;
    let all = server.all_backups().await.map_err(|error| error.to_string())?;
    Ok(pins::before(backup, &all.backups))
}
