//! Writes an archive as etcd, its backups and its change log would. Only names and manifests are real.

use std::sync::Arc;

use archive::formats::keyed::Keyed;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::log::{PieceName, Place, Position, RunId, RunInfo, Step};
use archive::formats::manifest::{EtcdId, Manifest};
use archive::stores::{Store, objects::Objects};
use archive::writing::attempt::Attempt;
use archive_reader::{Inventory, Reader, Scope, StoreSource};
use encryption::Keys;
use jiff::{SignedDuration, Timestamp};

use crate::scheduler::tests::failing_store::{FailingStore, Faults};
use crate::scheduler::tests::world::{GZIPPED, START, manifest};

const CLUSTER: EtcdId = EtcdId(7);

/// The texts of new keys.
pub(super) fn keys<const N: usize>() -> [String; N] {
    std::array::from_fn(|_| Keys::generate())
}

fn parse(keys: &[&str]) -> Keys {
    if keys.is_empty() {
        return Keys::default();
    }
    Keys::parse("the keys", keys.concat().as_bytes()).unwrap()
}

pub(super) struct Story {
    /// Without keys.
    pub(super) store: Arc<dyn Store>,
    pub(super) faults: Arc<Faults>,
    pub(super) archive: ArchivePath,
    /// The writer's clock. Each step takes a minute.
    pub(super) now: Timestamp,
    /// etcd's revision.
    pub(super) revision: u64,
    keys: Keys,
    /// The current run, and the store with its key.
    run: Option<(RunId, Keyed)>,
}

impl Story {
    pub(super) fn new(keys: &[&str]) -> Self {
        let faults = Arc::new(Faults::default());
        let store = FailingStore { store: Arc::new(Objects::memory()), hook: faults.clone() };
        Self {
            store: Arc::new(store),
            faults,
            archive: ArchivePath::new("shop", "kv", "u1").unwrap(),
            now: START.parse().unwrap(),
            revision: 10,
            keys: parse(keys),
            run: None,
        }
    }

    /// For later backups and runs.
    pub(super) fn use_keys(&mut self, keys: &[&str]) {
        self.keys = parse(keys);
    }

    fn step(&mut self) -> Keyed {
        self.now += SignedDuration::from_mins(1);
        Keyed::new(self.store.clone(), self.keys.clone())
    }

    /// etcd has compacted all earlier revisions.
    pub(super) async fn back_up(&mut self) -> BackupId {
        self.back_up_with(|_| ()).await
    }

    pub(super) async fn back_up_with(&mut self, edit: impl FnOnce(&mut Manifest)) -> BackupId {
        let store = Arc::new(self.step());
        let mut manifest = manifest(&self.archive, self.revision, self.now, self.now);
        manifest.cluster.etcd_cluster_id = CLUSTER;
        manifest.compact_revision = self.revision;
        edit(&mut manifest);
        let attempt = Attempt::begin(store, self.archive.clone(), self.now).await.unwrap();
        let mut upload = attempt.upload(None).await.unwrap();
        upload.write(GZIPPED.into()).await.unwrap();
        upload.finish().await.unwrap();
        attempt.seal(&mut manifest).await.unwrap();
        attempt.commit(&manifest).await.unwrap();
        manifest.id
    }

    /// Begins a run that continues no other. With `is_restored` it begins another history.
    pub(super) async fn begin_run(&mut self, is_restored: bool) {
        self.write_run(None, is_restored).await;
    }

    /// Begins a run that continues the current one.
    pub(super) async fn continue_run(&mut self) {
        let run = self.run.as_ref().map(|(run, _)| *run);
        let place = run.map(|run| Place::new(run, &Position::begin(run, self.revision)));
        self.write_run(place, false).await;
    }

    async fn write_run(&mut self, continues: Option<Place>, is_restored: bool) {
        let store = self.step();
        let run = RunId::new(self.now, 1);
        let mut info = RunInfo::new(run, &self.archive, CLUSTER);
        info.after = Some(self.revision);
        info.continues = continues;
        if is_restored {
            info.is_other_history = true;
        }
        info.write(&store, &self.archive, None).await.unwrap();
        self.run = Some((run, store));
    }

    /// Stores a piece with this many revisions.
    pub(super) async fn change(&mut self, revisions: u64) -> Step {
        self.step();
        let first = self.revision + 1;
        self.revision += revisions;
        let piece = PieceName { first, last: self.revision, time: self.now };
        let (run, store) = self.run.as_ref().unwrap();
        let key = store.stored_key(&run.piece(&self.archive, &piece).unwrap()).unwrap();
        self.store.put_if_absent(&key, "plums".into(), None).await.unwrap();
        Step { piece, run: *run }
    }

    /// Of all UIDs, as a reader with these keys sees them in a store that shares the writer's clock.
    pub(super) async fn inventory(&self, keys: &[&str]) -> Inventory {
        let store = Arc::new(Keyed::new(self.store.clone(), parse(keys)));
        let reader = Reader::new(StoreSource::new(store, "", Scope::default()));
        let mut inventory = reader.inventory().await.unwrap();
        for backup in &mut inventory.catalog.backups {
            let listed = Arc::make_mut(backup).listed.as_mut().unwrap();
            listed.committed = listed.id.start();
        }
        let runs = inventory.archives.values_mut().flat_map(|contents| &mut contents.runs);
        for piece in runs.flat_map(|stored| &mut stored.run.pieces) {
            piece.modified = piece.name.time;
        }
        inventory
    }
}
