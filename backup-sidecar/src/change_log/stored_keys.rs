//! Compares etcd's keys with the stored data, before the change log continues on an etcd that may have been emptied.
//!
//! It is not always enough that etcd resends the log's last changes. An emptied etcd may have repeated all that it can
//! resend, and differ only in what was written before the log began, or in what it has compacted.

use anyhow::Context;
use archive::{
    layout::ArchivePath,
    log::{self, Position},
    store::Store,
};
use etcd::MemberClient;
use tokio::time::timeout;

use super::{
    destination::store_timeout,
    memory::{Memory, StoredKeys},
};
use crate::backup::{
    compare,
    continuity::{has_other_keys, unless_refused},
    fingerprints::contradict_first_keys,
    log_end::last_writes::LastWrites,
};
use crate::members::source::ReachableMember;

/// Compares etcd's first keys with the newest backup, in a new process or after an outage.
pub(super) async fn compare_with_backup(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
    memory: &Memory,
) -> StoredKeys {
    let Some((_, written)) = memory.unwatched_since() else { return StoredKeys::NoDifference };
    let differs = async {
        let Some(newest) = compare::newest(store, archive).await? else { return Ok(false) };
        let belongs_to_log = newest.cluster.etcd_cluster_id.0 == written.cluster
            && !memory.has_begun_history_since(newest.id.start());
        if !belongs_to_log {
            return Ok(false);
        }
        if has_other_keys(store, member, &newest).await? {
            return Ok(true);
        }
        // Unlike the check above, this one also works after etcd has compacted the backup's revision.
        let contradicts = contradict_first_keys(store, &member.client, &newest).await;
        Ok(unless_refused(contradicts)?.unwrap_or_default())
    };
    in_time(memory, Box::pin(differs)).await
}

/// Compares the keys that the log's last changes have written with those that etcd has at the log's `end`. `flush`
/// stores the changes that are still queued.
pub(super) async fn compare_with_log(
    store: &dyn Store,
    archive: &ArchivePath,
    client: &MemberClient,
    memory: &Memory,
    end: Position,
    flush: impl Future,
) -> StoredKeys {
    let differs = async {
        flush.await;
        let runs = log::list(store, archive).await?;
        let writes = LastWrites::read(store, archive, &runs, end).await?;
        let writes = writes.context("the store lacks the log's last changes")?;
        Ok(writes.differ_from(client).await?)
    };
    in_time(memory, Box::pin(differs)).await
}

/// Waits for a comparison only as long as it may delay the watch.
async fn in_time(
    memory: &Memory,
    differs: impl Future<Output = anyhow::Result<bool>>,
) -> StoredKeys {
    match timeout(store_timeout(memory), differs).await.context("timed out").flatten() {
        Ok(false) => StoredKeys::NoDifference,
        Ok(true) => StoredKeys::Different,
        Err(error) => {
            tracing::info!("cannot compare etcd's keys with the stored ones: {error:#}");
            StoredKeys::Unknown
        }
    }
}
