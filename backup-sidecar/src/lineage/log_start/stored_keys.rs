//! Compares etcd's keys with the stored data, before the change log continues on an etcd that may have been emptied.
//!
//! It is not always enough that etcd resends the log's last changes. An emptied etcd may have repeated all that it can
//! resend, and differ only in what was written before the log began, or in what it has compacted.

use std::time::Duration;

use anyhow::Context;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{Position, RunId};
use archive::listing::{catalogue, log};
use archive::stores::Store;
use etcd::MemberClient;
use tokio::time::timeout;

use super::{
    begin::Written,
    memory::{LaterBackup, Memory},
};
use crate::lineage::{
    compare,
    continuity::{has_other_keys, unless_refused},
    fingerprints::{self, read_first_keys},
    log_end::last_writes::LastWrites,
    logged_keys::LogPart,
    rules::Finding,
};
use crate::members::source::ReachableMember;

/// The watch must also open while the store is down. A backup is then ordered, which notices an etcd that has gone back.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);
/// A new process has just read the end of the log, so the store is at worst slow.
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a check of the backups may delay a watch.
fn store_timeout(memory: &Memory) -> Duration {
    if memory.is_new_process() { FIRST_LIST_TIMEOUT } else { LIST_TIMEOUT }
}

/// Looks for a backup that was taken beyond the end of the log while etcd went unwatched.
pub(crate) async fn later_backup(
    store: &dyn Store,
    archive: &ArchivePath,
    memory: &Memory,
) -> LaterBackup {
    let Some((run, written)) = memory.unwatched_since() else { return LaterBackup::None };
    match timeout(store_timeout(memory), backup_beyond(store, archive, run, &written)).await {
        Ok(Ok(Some(revision))) => LaterBackup::AtRevision(revision),
        Ok(Ok(None)) => LaterBackup::None,
        Ok(Err(_)) | Err(_) => LaterBackup::Unknown,
    }
}

/// The highest revision that was backed up during this run and that the log lacks.
async fn backup_beyond(
    store: &dyn Store,
    archive: &ArchivePath,
    run: RunId,
    written: &Written,
) -> archive::Result<Option<u64>> {
    let backups = catalogue::list(store, archive).await?.into_iter().map(|it| it.id);
    let of_run = backups.filter(|id| id.start().as_second() >= run.start().as_second());
    let Some(id) = of_run.max().filter(|id| id.revision() > written.end.revision) else {
        return Ok(None);
    };
    let manifest = catalogue::read(store, archive, id).await?.manifest;
    Ok((manifest.cluster.etcd_cluster_id.0 == written.cluster).then_some(id.revision()))
}

/// Compares etcd's first keys, in the order of their names, with the newest backup. That happens in a new process and
/// after an outage, but not if the writer has only switched to another member.
pub(crate) async fn compare_with_backup(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
    memory: &Memory,
) -> Finding {
    let Some((_run, log_end)) = memory.unwatched_since() else { return Finding::Agrees };
    let differs = async {
        let Some(newest) = compare::newest(store, archive).await? else { return Ok(false) };
        // A backup of another cluster, or of an etcd that the log has already left, would always differ.
        let belongs_to_log = newest.cluster.etcd_cluster_id.0 == log_end.cluster
            && !memory.has_begun_history_since(newest.id.start());
        if !belongs_to_log {
            return Ok(false);
        }
        // This reads etcd at the backup's revision, so it finds nothing once etcd has compacted that.
        if has_other_keys(store, member, &newest).await? {
            return Ok(true);
        }
        // If etcd refuses the read for good, there are no keys to compare.
        let live = unless_refused(read_first_keys(&member.client).await)?.unwrap_or_default();
        Ok(fingerprints::contradict(store, &newest, &live))
    };
    in_time(memory, Box::pin(differs)).await
}

/// Looks the keys of the log's last changes up in etcd, as it was at the log's `end`. Then looks etcd's first keys up in
/// the log. `flush` is awaited first, so that the store has the log up to `end`.
pub(crate) async fn compare_with_log(
    store: &dyn Store,
    archive: &ArchivePath,
    client: &MemberClient,
    memory: &Memory,
    end: Position,
    flush: impl Future,
) -> Finding {
    let differs = async {
        flush.await;
        let runs = log::list(store, archive).await?;
        let writes = LastWrites::read(store, archive, &runs, end).await?;
        let writes = writes.context("the store lacks the log's last changes")?;
        if writes.differ_from(client).await? {
            return Ok(true);
        }
        let log = LogPart::last(&runs).context("the log has no changes")?;
        Ok(log.contradicts(store, archive, &read_first_keys(client).await?).await?)
    };
    in_time(memory, Box::pin(differs)).await
}

/// Waits a few seconds for a comparison, because the watch waits too. After an error or a timeout the result is
/// [`Finding::Unknown`], so that a backup is taken.
async fn in_time(memory: &Memory, differs: impl Future<Output = anyhow::Result<bool>>) -> Finding {
    match timeout(store_timeout(memory), differs).await.context("timed out").flatten() {
        Ok(differs) => Finding::agrees_if(!differs),
        Err(error) => {
            tracing::info!("cannot compare etcd's keys with the stored ones: {error:#}");
            Finding::Unknown
        }
    }
}
