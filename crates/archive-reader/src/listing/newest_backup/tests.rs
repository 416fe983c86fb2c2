//! Which manifests the overview reads.

use archive::formats::manifest::{Follows, Manifest};
use archive::stores::{Store, objects::Objects};
use archive::writing::attempt::Attempt;
use jiff::Timestamp;

use super::*;
use crate::{Scope, StoreSource};

const MANIFEST: &[u8] = include_bytes!(
    "../../../../../backup-sidecar/tests/golden/archive/v1/shop/kv/0e1f-77/snapshots/20261226T182128Z/manifest-0000000000000004.json"
);

fn reader(store: &Arc<dyn Store>) -> Reader {
    Reader::new(StoreSource::new(store.clone(), "", Scope::new(Some("shop"), Some("kv"), None)))
}

/// Stores a backup whose writer has seen everything in the store.
async fn back_up(store: &Arc<dyn Store>, uid: &str, revision: u64, minute: u32) -> BackupId {
    let start: Timestamp = format!("2020-01-01T03:{minute:02}:00Z").parse().unwrap();
    let mut manifest = Manifest::from_bytes("golden", MANIFEST).unwrap();
    manifest.id = BackupId::new(revision, start);
    manifest.cluster.uid = uid.to_owned();
    manifest.revision = revision;
    manifest.compact_revision = 1;
    manifest.started = start;
    manifest.stored.size = 5;
    let before = reader(store).source().names().await.unwrap().unwrap();
    manifest.follows = Some(Follows::of(&before)).into();
    let attempt = Attempt::begin(store.clone(), manifest.archive().unwrap(), start).await.unwrap();
    let mut upload = attempt.upload(None).await.unwrap();
    upload.write("plums".into()).await.unwrap();
    upload.finish().await.unwrap();
    attempt.commit(&manifest).await.unwrap();
    manifest.id
}

#[tokio::test]
async fn a_lower_backup_with_an_earlier_date_is_named_if_the_store_has_received_it_last() {
    let store: Arc<dyn Store> = Arc::new(Objects::memory());
    let reader = reader(&store);
    for (revision, minute) in [(7, 30), (8, 31), (9, 32)] {
        back_up(&store, "old", revision, minute).await;
    }
    let held = back_up(&store, "new", 9, 40).await;
    assert_eq!(reader.overview().await.unwrap().catalog.backups.len(), 2);
    assert_eq!(reader.backup(None).await.unwrap().1, [""; 0]);

    let lower = back_up(&store, "old", 2, 10).await;
    assert_eq!(reader.overview().await.unwrap().catalog.backups.len(), 3);
    let (latest, notes) = reader.backup(None).await.unwrap();
    assert_eq!(latest.id, held);
    assert!(notes.concat().contains(&format!("--uid old --backup {lower}")), "{notes:?}");
}
