//! Builds the manifest of a new backup.

use std::time::Duration;

use archive::Error;
use archive::formats::layout::ArchivePath;
use archive::formats::log::Place;
use archive::formats::manifest::{EtcdId, Manifest, Source};
use archive::stores::Store;
use archive::writing::{attempt::Attempt, places};
use etcd::count_locally;
use jiff::Timestamp;
use serde_json::{Map, Value};
use snapshot::Contents;
use tokio::time::timeout;

use super::job::BackupJob;
use super::pipeline::Streamed;
use crate::members::source::ReachableMember;

/// Timeout for listing the change log and reading one piece.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

/// What is known about a backup after its upload.
pub(super) struct Inputs<'a> {
    /// The folder that was reserved for the backup.
    pub(super) attempt: &'a Attempt,
    pub(super) archive: &'a ArchivePath,
    /// The member that sent the snapshot.
    pub(super) source: &'a ReachableMember,
    pub(super) streamed: Streamed,
    pub(super) job: &'a BackupJob,
    pub(super) finished: Timestamp,
    /// Until when the store refuses to delete the backup. `None` if backups are not locked.
    pub(super) lock_until: Option<Timestamp>,
    /// The spec of the Cluster, if an operator manages this etcd.
    pub(super) spec: Option<Value>,
}

/// Describes the snapshot and its stored object. The caller adds how the backup relates to earlier ones.
pub(super) fn build(inputs: Inputs<'_>) -> Manifest {
    let Inputs { attempt, archive, source, streamed, job, finished, lock_until, spec } = inputs;
    let checked = streamed.checked.clone();
    let start = attempt.start();
    let cluster = EtcdId(source.status.cluster_id.0);
    let source = describe_source(source, &checked.contents);
    let mut manifest = Manifest {
        // The start can be ahead of the clock: if two backups begin in one second, the later one gets the next second.
        finished: finished.max(start),
        reason: job.reason,
        request: job.request.clone(),
        locked_until: lock_until,
        spec,
        ..archive_reader::describe(checked, archive, cluster, source, start)
    };
    // Adds the size, the checksum and the encodings of the uploaded object.
    streamed.record(&mut manifest);
    manifest.auth_revision = streamed.auth_revision.filter(|_| manifest.auth_enabled).into();
    manifest
}

/// Asks etcd for the number of keys if the pass over the snapshot could not count them, as during a compaction. A backup
/// is valid without it.
pub(super) async fn count_keys(manifest: &mut Manifest, source: &ReachableMember) {
    if manifest.counts.live_keys.is_some() {
        return;
    }
    match Box::pin(count_locally(&source.client, manifest.revision.cast_signed())).await {
        Ok(keys) => manifest.counts.live_keys = Some(keys),
        Err(error) => tracing::warn!(
            "cannot count the keys, so only the next backup can tell whether most have vanished: {error}"
        ),
    }
}

/// Ties the backup to the change log. The position names the log's newest run and its last stored revision up to that
/// of the backup, with a digest of the run's changes up to there. A restore uses it to choose the changes of this
/// backup's history. `None` if that run starts later or cannot be read in time. The backup is valid without a position.
pub(super) async fn log_position(
    store: &dyn Store,
    archive: &ArchivePath,
    manifest: &Manifest,
) -> Option<Place> {
    let reading =
        places::place(store, archive, manifest.cluster.etcd_cluster_id, manifest.revision);
    let timed_out = |_| Err(Error::Timeout("reading the change log".into()).into());
    timeout(LOG_TIMEOUT, reading).await.unwrap_or_else(timed_out).unwrap_or_else(|error| {
        tracing::info!("the manifest will not record a position in the change log: {error}");
        None
    })
}

fn describe_source(source: &ReachableMember, contents: &Contents) -> Source {
    Source {
        member: source.name(),
        member_id: EtcdId(source.status.member_id.0),
        etcd_version: source.status.version.clone(),
        cluster_version: contents.cluster_version.clone(),
        storage_version: contents.storage_version.clone(),
        unknown: Map::new(),
    }
}
