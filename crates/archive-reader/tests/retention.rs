//! What retention and the choice by ID make of the backups in a store.

#![cfg(test)]

use std::sync::Arc;

use archive::deleting::retention::{Fate, Policy};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Manifest;
use archive::stores::{Store, objects::Objects};
use archive_reader::{Inventory, Reader, Rules, Scope, StoreSource};
use jiff::Timestamp;

const MANIFEST: &[u8] = include_bytes!(
    "../../../backup-sidecar/tests/golden/archive/v1/shop/kv/0e1f-77/snapshots/20261226T182128Z/manifest-0000000000000004.json"
);
const DATA: &str = "plums";

fn id(revision: u64) -> BackupId {
    BackupId::new(revision, format!("2020-01-01T0{revision}:00:00Z").parse().unwrap())
}

/// Stores a backup whose manifest describes [`DATA`], or is cut off.
async fn back_up(store: &dyn Store, uid: &str, id: BackupId, data: Option<&str>, is_cut: bool) {
    let archive = ArchivePath::new("shop", "kv", uid).unwrap();
    let mut manifest = Manifest::from_bytes("golden", MANIFEST).unwrap();
    (manifest.id, manifest.revision, manifest.started) = (id, id.revision(), id.start());
    uid.clone_into(&mut manifest.cluster.uid);
    manifest.stored.size = DATA.len().try_into().unwrap();
    if let Some(data) = data {
        let key = archive.data(id).unwrap();
        store.put_if_absent(&key, data.to_owned().into(), None).await.unwrap();
    }
    let mut bytes = manifest.to_bytes().unwrap();
    if is_cut {
        bytes.truncate(20);
    }
    store.put_if_absent(&archive.manifest(id).unwrap(), bytes, None).await.unwrap();
}

async fn inventory(store: &Objects, uid: Option<&str>) -> Inventory {
    let scope = Scope::new(Some("shop"), Some("kv"), uid);
    Reader::new(StoreSource::new(Arc::new(store.clone()), "", scope)).inventory().await.unwrap()
}

#[tokio::test]
async fn a_damaged_backup_does_not_take_the_place_of_a_good_one() {
    for (data, is_cut, fate_of_older) in [
        (Some(DATA), false, Fate::Delete),
        (None, false, Fate::Keep),
        (Some("plum"), false, Fate::Keep),
        (Some(DATA), true, Fate::Keep),
    ] {
        let store = Objects::memory();
        back_up(&store, "a", id(5), Some(DATA), false).await;
        back_up(&store, "a", id(7), data, is_cut).await;
        let policy = Policy { max_backups: Some(1), ..Policy::default() };
        let decision = inventory(&store, None)
            .await
            .decide(&Rules::new(policy, "2027-01-05T12:00:00Z".parse::<Timestamp>().unwrap()));
        let fates: Vec<_> = decision.verdicts.iter().map(|(_, it)| (it.id, it.fate)).collect();
        assert_eq!(fates, [(id(7), Fate::Keep), (id(5), fate_of_older)], "{data:?} {is_cut}");
    }
}

#[tokio::test]
async fn an_id_that_two_archives_have_needs_the_uid() {
    let store = Objects::memory();
    for uid in ["a", "b"] {
        back_up(&store, uid, id(5), Some(DATA), false).await;
    }
    let chosen = inventory(&store, Some("b")).await.catalog;
    assert_eq!(chosen.by_id(id(5)).unwrap().archive.uid(), "b");
    let all = inventory(&store, None).await.catalog;
    assert!(all.by_id(id(5)).unwrap_err().to_string().contains("specify the UID"));
    assert_eq!(
        all.by_id(id(1)).unwrap_err().to_string(),
        "the backup 0000000000000001-20200101T010000Z is not in the store"
    );
}
