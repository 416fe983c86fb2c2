//! Reserves the revisions of a restore from another cluster's backups, whose earlier restores no status shows.

use api::init_protocol::restore_report::REVISION_JUMP;
use api::names::labels::REHEARSAL;
use api::resources::Cluster;
use api::sidecar_protocol::StoredBackup;
use kube::ResourceExt;

use crate::sidecar::client::SidecarClient;

/// Returns the revision that earlier restores of the source's name may have reached, even without a backup. `by` is the
/// unique name of this restore. A rehearsal has no clients, and leaves nothing but pins in production's store.
pub(super) async fn reserve(
    cluster: &Cluster,
    server: &SidecarClient,
    backup: &StoredBackup,
    by: &str,
) -> Result<i64, String> {
    if cluster.labels().contains_key(REHEARSAL) {
        return Ok(0);
    }
    let id = &backup.id;
    match server.reserve_revisions(id, Some(&backup.cluster_uid), by).await {
        Ok(first) => Ok(first.saturating_sub_unsigned(REVISION_JUMP)),
        Err(error) => {
            Err(format!("backup {id} was selected, but its restore cannot be recorded: {error}"))
        }
    }
}
