//! Builds the manifest of a new backup.

use std::time::Duration;

use archive::{
    Error,
    attempt::Attempt,
    digest::Digest,
    layout::{ArchivePath, DATA},
    log::{self, Place},
    manifest::{Cluster, Counts, EtcdId, FORMAT, Manifest, Member, Raw, Source, Stored},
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
    let Streamed { checked, stored_size, stored_sha256 } = streamed;
    let contents = checked.contents;
    Manifest {
        format: FORMAT,
        id: attempt.id(contents.revision),
        cluster: cluster(archive, source),
        source: member(source, &contents),
        revision: contents.revision,
        compact_revision: contents.compact_revision,
        raft_applied_index: contents.raft_applied_index,
        started: attempt.start(),
        // If two backups begin in the same second, the folder of the second one is named after the next second.
        finished: finished.max(attempt.start()),
        raw: Raw { size: checked.size, sha256: Digest::from(checked.sha256), unknown: Map::new() },
        stored: Stored {
            object: DATA.to_owned(),
            size: stored_size,
            sha256: stored_sha256,
            encodings: archive::encoding::Encoding::default().names(),
            unknown: Map::new(),
        },
        counts: Counts {
            buckets: contents.buckets,
            live_keys: contents.live_keys,
            unknown: Map::new(),
        },
        members: contents.members.into_iter().map(listed).collect(),
        reason: job.reason,
        request: job.request.clone(),
        keys_hash,
        auth_enabled: contents.auth_enabled,
        locked_until: lock_until,
        log: None,
        spec,
        unknown: Map::new(),
    }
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

fn cluster(archive: &ArchivePath, source: &ReachableMember) -> Cluster {
    Cluster {
        namespace: archive.namespace().to_owned(),
        name: archive.cluster().to_owned(),
        uid: archive.uid().to_owned(),
        etcd_cluster_id: EtcdId(source.status.cluster_id.0),
        unknown: Map::new(),
    }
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

fn listed(member: snapshot::Member) -> Member {
    Member {
        id: EtcdId(member.id),
        name: member.name,
        peer_urls: member.peer_urls,
        client_urls: member.client_urls,
        is_learner: member.is_learner,
        unknown: Map::new(),
    }
}
