//! Compares etcd's first keys with the newest backup, before the log continues in a new process or after an outage.
//!
//! Comparing the log's last changes is not enough if the log is short. An emptied etcd may have repeated all of them, and
//! differ only in what was written before the log began.

use archive::{layout::ArchivePath, store::Store};
use tokio::time::timeout;

use super::{
    destination::store_timeout,
    memory::{BackupKeys, Memory},
};
use crate::backup::{compare, continuity::has_other_keys};
use crate::members::source::ReachableMember;

pub(super) async fn compare(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
    memory: &Memory,
) -> BackupKeys {
    let Some((_, written)) = memory.unwatched_since() else { return BackupKeys::NoDifference };
    let comparing = async {
        let Some(newest) = compare::newest(store, archive).await? else { return Ok(false) };
        let belongs_to_log = newest.cluster.etcd_cluster_id.0 == written.cluster
            && !memory.has_begun_history_since(newest.id.start());
        anyhow::Ok(belongs_to_log && has_other_keys(store, member, &newest).await?)
    };
    match timeout(store_timeout(memory), comparing).await {
        Ok(Ok(false)) => BackupKeys::NoDifference,
        Ok(Ok(true)) => BackupKeys::Different,
        Ok(Err(_)) | Err(_) => BackupKeys::Unknown,
    }
}
