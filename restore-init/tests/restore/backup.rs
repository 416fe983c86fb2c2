//! Backups as the sidecar stores them, in a folder, and ways to damage them.

use std::{path::PathBuf, sync::Arc};

use archive::base::digest::Digest;
use archive::formats::gzip::Compressor;
use archive::formats::layout::ArchivePath;
use archive::formats::manifest::{
    Cluster, Counts, EtcdId, FORMAT, Field, GZIP, Manifest, Member, Raw, Reason, Source,
    Stored as StoredObject,
};
use archive::stores::files::Files;
use archive::stores::{Store, Timeouts};
use archive::writing::attempt::Attempt;
use jiff::Timestamp;
use snapshot::Checker;
use tempfile::TempDir;

use crate::original::Original;

/// A store with one backup in it.
pub(crate) struct Stored {
    pub(crate) folder: TempDir,
    pub(crate) manifest: Manifest,
    pub(crate) digest: Digest,
}

impl Stored {
    /// A backup of this etcd.
    pub(crate) async fn of(original: &Original) -> Self {
        Self::of_snapshot(original, &original.snapshot()).await
    }

    /// A backup of this etcd that has these bytes.
    pub(crate) async fn of_snapshot(original: &Original, raw: &[u8]) -> Self {
        let status = original.client().await.status().await.unwrap();
        let id = EtcdId(status.cluster_id.0);
        Self::of_bytes(raw, &status.version, |manifest| manifest.cluster.etcd_cluster_id = id).await
    }

    /// A backup of these bytes; `change` may edit the manifest.
    pub(crate) async fn of_bytes(
        raw: &[u8],
        version: &str,
        change: impl FnOnce(&mut Manifest),
    ) -> Self {
        Self::of_other_bytes(raw, raw, version, change).await
    }

    /// A backup with the data `kept`. The manifest has the sizes and digests of `kept`, and all other values of
    /// `whole`.
    pub(crate) async fn of_other_bytes(
        whole: &[u8],
        kept: &[u8],
        version: &str,
        change: impl FnOnce(&mut Manifest),
    ) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store: Arc<dyn Store> =
            Arc::new(Files::open(folder.path(), Timeouts::default()).await.unwrap());
        let (manifest, digest) = keep(store, whole, kept, version, change).await;
        Self { folder, manifest, digest }
    }

    /// Adds a backup of this etcd that starts a minute after the first one.
    pub(crate) async fn add_later(&self, original: &Original) {
        self.add_edited(original, |_| {}).await;
    }

    /// Like [`Self::add_later`]; `edit` changes the manifest.
    pub(crate) async fn add_edited(&self, original: &Original, edit: impl FnOnce(&mut Manifest)) {
        let store = Files::open(self.folder.path(), Timeouts::default()).await.unwrap();
        let start = self.manifest.started + jiff::SignedDuration::from_mins(1);
        let raw = original.snapshot();
        let id = self.manifest.cluster.etcd_cluster_id;
        let change = |manifest: &mut Manifest| {
            manifest.cluster.etcd_cluster_id = id;
            edit(manifest);
        };
        keep_at(start, Arc::new(store), &raw, &raw, &self.manifest.source.etcd_version, change)
            .await;
    }

    /// Adds a backup of these bytes that starts two minutes after the first one.
    pub(crate) async fn add_bytes(&self, raw: &[u8]) {
        let store = Files::open(self.folder.path(), Timeouts::default()).await.unwrap();
        let start = self.manifest.started + jiff::SignedDuration::from_mins(2);
        keep_at(start, Arc::new(store), raw, raw, &self.manifest.source.etcd_version, |_| {}).await;
    }

    pub(crate) fn url(&self) -> String {
        format!("file://{}", self.folder.path().display())
    }

    pub(crate) fn id(&self) -> String {
        self.manifest.id.to_string()
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.folder.path().join(archive().data(self.manifest.id).unwrap().as_str())
    }

    pub(crate) fn manifest_file(&self) -> PathBuf {
        self.folder.path().join(archive().manifest(self.manifest.id).unwrap().as_str())
    }
}

/// Stores a backup as [`Stored::of_other_bytes`] does, in any store.
pub(crate) async fn keep(
    store: Arc<dyn Store>,
    whole: &[u8],
    kept: &[u8],
    version: &str,
    change: impl FnOnce(&mut Manifest),
) -> (Manifest, Digest) {
    keep_at("2026-11-22T16:49:06Z".parse().unwrap(), store, whole, kept, version, change).await
}

async fn keep_at(
    start: Timestamp,
    store: Arc<dyn Store>,
    whole: &[u8],
    kept: &[u8],
    version: &str,
    change: impl FnOnce(&mut Manifest),
) -> (Manifest, Digest) {
    let attempt = Attempt::begin(store, archive(), start).await.unwrap();
    let stored = compressed(kept).await;
    let mut upload = attempt.upload(None).await.unwrap();
    upload.write(stored.clone().into()).await.unwrap();
    upload.finish().await.unwrap();
    let mut manifest = describe(whole, &stored, version, &attempt);
    manifest.raw.size = u64::try_from(kept.len()).unwrap();
    manifest.raw.sha256 = Digest::of(kept);
    change(&mut manifest);
    let digest = attempt.commit(&manifest).await.unwrap();
    (manifest, digest)
}

pub(crate) fn archive() -> ArchivePath {
    ArchivePath::new("orchard", "quince", "0e1f-77").unwrap()
}

async fn compressed(raw: &[u8]) -> Vec<u8> {
    let mut compressor = Compressor::default();
    let mut stored = compressor.push(raw.to_vec().into()).await.unwrap();
    stored.append(&mut compressor.finish().await.unwrap());
    stored.concat()
}

fn describe(raw: &[u8], stored: &[u8], version: &str, attempt: &Attempt) -> Manifest {
    let mut checker = Checker::new();
    checker.push(raw).unwrap();
    let contents = checker.finish().unwrap().contents;
    let none = serde_json::Map::new;
    let size = |bytes: &[u8]| u64::try_from(bytes.len()).unwrap();
    Manifest {
        format: FORMAT,
        id: attempt.id(contents.revision),
        cluster: Cluster {
            namespace: "orchard".into(),
            name: "quince".into(),
            uid: "0e1f-77".into(),
            etcd_cluster_id: EtcdId(7),
            unknown: none(),
        },
        source: Source {
            member: "quince-0".into(),
            member_id: EtcdId(9),
            etcd_version: version.into(),
            cluster_version: contents.cluster_version,
            storage_version: contents.storage_version,
            unknown: none(),
        },
        revision: contents.revision,
        compact_revision: contents.compact_revision,
        raft_applied_index: contents.raft_applied_index,
        started: attempt.start(),
        finished: attempt.start(),
        raw: Raw { size: size(raw), sha256: Digest::of(raw), unknown: none() },
        stored: StoredObject {
            object: archive::formats::layout::DATA.into(),
            size: size(stored),
            sha256: Digest::of(stored),
            encodings: vec![GZIP.into()],
            unknown: none(),
        },
        counts: Counts {
            buckets: contents.buckets,
            live_keys: contents.live_keys,
            unknown: none(),
        },
        members: contents.members.into_iter().map(member).collect(),
        reason: Reason::OnDemand,
        request: None,
        keys_hash: None,
        log: None,
        auth_enabled: contents.auth_enabled,
        locked_until: None,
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
        unknown: none(),
    }
}

fn member(member: snapshot::Member) -> Member {
    Member {
        id: EtcdId(member.id),
        name: member.name,
        peer_urls: member.peer_urls,
        client_urls: member.client_urls,
        is_learner: member.is_learner,
        unknown: serde_json::Map::new(),
    }
}
