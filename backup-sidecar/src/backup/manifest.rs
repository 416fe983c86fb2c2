//! Builds the manifest of a new backup.

use std::time::Duration;

use archive::{
    Error,
    attempt::Attempt,
    internal::{Extensions, Field},
    layout::ArchivePath,
    log::{self, Place},
    manifest::{EtcdId, Manifest, Source},
    store::Store,
};
use jiff::Timestamp;
use serde_json::{Map, Value};
use snapshot::Contents;
use tokio::time::timeout;

use super::job::BackupJob;
use super::pipeline::Streamed;
use crate::members::source::ReachableMember;

/// Timeout for listing the change log and reading one piece.
const PLACE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Parts<'a> {
    pub(super) attempt: &'a Attempt,
    pub(super) archive: &'a ArchivePath,
    pub(super) source: &'a ReachableMember,
    pub(super) streamed: Streamed,
    pub(super) job: &'a BackupJob,
    pub(super) finished: Timestamp,
    pub(super) lock_until: Option<Timestamp>,
    pub(super) keys_hash: Option<u32>,
    pub(super) spec: Option<Value>,
}

pub(super) fn build(parts: Parts<'_>) -> Manifest {
    let Parts { attempt, archive, source, streamed, job, finished, lock_until, keys_hash, spec } =
        parts;
    let (checked, start) = (streamed.checked.clone(), attempt.start());
    let (cluster, source) = (EtcdId(source.status.cluster_id.0), member(source, &checked.contents));
    let mut manifest = Manifest {
        // If two backups begin in the same second, the folder of the second one is named after the next second.
        finished: finished.max(start),
        reason: job.reason,
        request: job.request.clone(),
        keys_hash,
        locked_until: lock_until,
        spec,
        ..archive_reader::describe(checked, archive, cluster, source, start)
    };
    streamed.record(&mut manifest);
    if let Some(revision) = streamed.auth_revision.filter(|_| manifest.auth_enabled) {
        let auth_revision = Field::Valid(revision);
        Extensions { auth_revision, ..Extensions::default() }.add_to(&mut manifest);
    }
    manifest
}

/// The position of the backup in the change log. The backup is valid without a position.
pub(super) async fn place(
    store: &dyn Store,
    archive: &ArchivePath,
    manifest: &Manifest,
) -> Option<Place> {
    let reading = log::place(store, archive, manifest.cluster.etcd_cluster_id, manifest.revision);
    let late = |_| Err(Error::Timeout("reading the change log".into()).into());
    timeout(PLACE_TIMEOUT, reading).await.unwrap_or_else(late).unwrap_or_else(|error| {
        tracing::info!("the manifest will not record a position in the change log: {error}");
        None
    })
}

fn member(source: &ReachableMember, contents: &Contents) -> Source {
    Source {
        member: source.name(),
        member_id: EtcdId(source.status.member_id.0),
        etcd_version: source.status.version.clone(),
        cluster_version: contents.cluster_version.clone(),
        storage_version: contents.storage_version.clone(),
        unknown: Map::new(),
    }
}
