//! Builds the manifest of a checked snapshot.

use archive::base::digest::Digest;
use archive::formats::layout::{ArchivePath, BackupId, DATA};
use archive::formats::manifest::{
    Cluster, Counts, EtcdId, FORMAT, Field, Manifest, Member, Raw, Reason, Source, Stored,
};
use jiff::Timestamp;
use serde_json::Map;
use snapshot::Checked;

/// The manifest of an on-demand backup whose data is not encoded. A writer sets [`Manifest::stored`].
pub fn describe(
    checked: Checked,
    archive: &ArchivePath,
    etcd_cluster_id: EtcdId,
    source: Source,
    started: Timestamp,
) -> Manifest {
    let (contents, size, sha256) = (checked.contents, checked.size, Digest::from(checked.sha256));
    Manifest {
        format: FORMAT,
        id: BackupId::new(contents.revision, started),
        cluster: Cluster {
            namespace: archive.namespace().to_owned(),
            name: archive.cluster().to_owned(),
            uid: archive.uid().to_owned(),
            etcd_cluster_id,
            unknown: Map::new(),
        },
        source,
        revision: contents.revision,
        compact_revision: contents.compact_revision,
        raft_applied_index: contents.raft_applied_index,
        started,
        finished: started,
        raw: Raw { size, sha256, unknown: Map::new() },
        stored: Stored {
            object: DATA.to_owned(),
            size,
            sha256,
            encodings: Vec::new(),
            unknown: Map::new(),
        },
        counts: Counts {
            buckets: contents.buckets,
            live_keys: contents.live_keys,
            unknown: Map::new(),
        },
        members: contents.members.into_iter().map(member).collect(),
        reason: Reason::OnDemand,
        request: None,
        keys_hash: None,
        auth_enabled: contents.auth_enabled,
        locked_until: None,
        log: None,
        spec: None,
        ancestry: Field::default(),
        attachments: Field::default(),
        auth_revision: Field::default(),
        by_service: Field::default(),
        encryption: Field::default(),
        file: Field::default(),
        fingerprints: Field::default(),
        follows: Field::default(),
        lineage: Field::default(),
        unknown: Map::new(),
    }
}

fn member(member: snapshot::Member) -> Member {
    Member {
        id: EtcdId(member.id),
        name: member.name,
        peer_urls: member.peer_urls,
        client_urls: member.client_urls,
        is_learner: member.is_learner,
        unknown: Map::new(),
    }
}
