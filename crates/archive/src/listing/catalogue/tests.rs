//! Listing, reading and choosing backups.

use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::choosing::newest::*;
use crate::fixture::{self, *};
use crate::stores::objects::Objects;

fn memory() -> Arc<dyn Store> {
    Arc::new(Objects::memory())
}

fn listed(uid: &str, revision: u64, start: &str, committed: &str) -> Listed {
    Listed {
        archive: ArchivePath::new("prod", "orders", uid).unwrap(),
        id: BackupId::new(revision, at(start)),
        committed: at(committed),
        stored_size: Some(1),
        verified: None,
        damaged: None,
        others: Vec::new(),
        wanted: None,
        is_kept: false,
        dropped: None,
        released: None,
        shares_its_folder: false,
        is_disproven: false,
    }
}

#[tokio::test]
async fn a_backup_is_not_listed_before_its_manifest() {
    let store = memory();
    let id = BackupId::new(7, at("10:00:00"));
    put(&*store, archive().object(id, "attempt.json").unwrap(), "{}").await;
    put(&*store, archive().data(id).unwrap(), "x").await;
    assert_eq!(list(&*store, &archive()).await.unwrap(), []);

    put(&*store, archive().manifest(id).unwrap(), "{}").await;
    let found = list(&*store, &archive()).await.unwrap();
    assert_eq!(
        found.iter().map(|one| (one.id, one.stored_size)).collect::<Vec<_>>(),
        [(id, Some(1))]
    );
}

#[tokio::test]
async fn all_are_listed_newest_first_and_those_of_other_archives_are_not() {
    let store = memory();
    let [old, new] = [
        fixture::store(&*store, 5, "10:00:00").await,
        fixture::store(&*store, 9, "09:30:00").await,
    ];
    let other = ArchivePath::new("prod", "orders", "other").unwrap();
    let later = BackupId::new(3, at("10:30:00"));
    put(&*store, other.manifest(later).unwrap(), "{}").await;

    let ids = |found: Vec<Listed>| found.iter().map(|one| one.id).collect::<Vec<_>>();
    assert_eq!(ids(list(&*store, &archive()).await.unwrap()), [new, old]);
    assert_eq!(ids(list_of_name(&*store, "prod", "orders").await.unwrap()), [later, new, old]);
    assert_eq!(ids(list_of_name(&*store, "prod", "order").await.unwrap()), []);
}

#[tokio::test]
async fn the_last_finding_is_what_counts() {
    let store = memory();
    let id = fixture::store(&*store, 5, "10:00:00").await;
    let found = async |time: &str, is_good| {
        put(&*store, archive().verification(id, at(time), is_good).unwrap(), "{}").await;
        let one = list(&*store, &archive()).await.unwrap().remove(0);
        (one.verified, one.damaged)
    };
    assert_eq!(found("11:00:00", true).await, (Some(at("11:00:00")), None));
    assert_eq!(found("12:00:00", false).await, (Some(at("11:00:00")), Some(at("12:00:00"))));
    assert_eq!(found("13:00:00", true).await, (Some(at("13:00:00")), None));
}

#[test]
fn damage_is_not_hidden_by_a_finding_of_a_clock_that_was_ahead() {
    let id = BackupId::new(5, at("10:00:00"));
    let finding = |name: &str, is_good, stored: &str| {
        let key = archive().verification(id, at(name), is_good).unwrap();
        let kind = if is_good { Kind::Verified(at(name)) } else { Kind::Damaged(at(name)) };
        (kind, Entry { key, size: 2, modified: at(stored) })
    };
    let manifest =
        Entry { key: archive().manifest(id).unwrap(), size: 9, modified: at("10:00:01") };
    let ahead = finding("13:00:00", true, "12:00:00");
    let mut folder = Folder { entries: vec![(Kind::Manifest(5), manifest), ahead] };
    folder.entries.push(finding("12:02:00", false, "12:02:00"));
    assert_eq!(folder.list(&archive(), id.start())[0].damaged, Some(at("12:02:00")));
    folder.entries.push(finding("12:03:00", true, "12:03:00"));
    assert_eq!(folder.list(&archive(), id.start())[0].damaged, None);
}

#[tokio::test]
async fn a_backup_without_its_data_or_with_a_part_of_it_is_never_the_newest() {
    let store = memory();
    let good = fixture::store(&*store, 5, "10:00:00").await;
    let [gone, cut, bad] = [
        fixture::store(&*store, 6, "11:00:00").await,
        fixture::store(&*store, 7, "12:00:00").await,
        fixture::store(&*store, 8, "13:00:00").await,
    ];
    for id in [gone, cut] {
        store.delete(&archive().data(id).unwrap()).await.unwrap();
    }
    put(&*store, archive().data(cut).unwrap(), "plums in").await;
    put(&*store, archive().verification(bad, at("14:00:00"), false).unwrap(), "{}").await;

    let all = list(&*store, &archive()).await.unwrap();
    let newest = newest_whole(&*store, &all).await.unwrap().unwrap();

    assert_eq!((newest.listed.id, newest.committed.manifest.id), (good, good));
    let passed: Vec<_> = newest.passed_over.iter().map(|(id, _)| *id).collect();
    assert_eq!(passed, [bad, cut, gone]);
    let why = |index: usize| newest.passed_over[index].1.as_str();
    assert!(
        why(0).starts_with("it was found damaged when it was read back at 2026-11-22T14:00:00Z")
    );
    assert_eq!(why(1), "its data has 8 bytes, but its manifest says 13; delete it");
    assert_eq!(why(2), "its data is not in the store; delete it");
    assert_eq!(newest_whole(&*store, &all[..3]).await.unwrap(), None);
}

#[tokio::test]
async fn an_archive_is_found_by_what_died_in_it_too() {
    let store = memory();
    let other = ArchivePath::new("prod", "orders", "other").unwrap();
    let id = fixture::store(&*store, 5, "10:00:00").await;
    put(&*store, other.data(id).unwrap(), "half").await;
    let found = archives(&*store, None).await.unwrap();
    assert_eq!(found.into_iter().collect::<Vec<_>>(), [archive(), other]);
}

#[tokio::test]
async fn a_manifest_is_read_with_the_digest_of_its_bytes() {
    let store = memory();
    let id = fixture::store(&*store, 5, "10:00:00").await;
    let committed = read(&*store, &archive(), id).await.unwrap();
    assert_eq!(committed.manifest.id, id);
    assert_eq!(committed.digest, Digest::of(&committed.manifest.to_bytes().unwrap()));
}

#[tokio::test]
async fn a_damaged_manifest_is_shown_as_damaged_and_hides_no_other() {
    let store = memory();
    let good = fixture::store(&*store, 5, "10:00:00").await;
    for (revision, bytes) in [(6, "{"), (7, ""), (8, r#"{"format": 9}"#)] {
        let id = BackupId::new(revision, at("11:00:00"));
        put(&*store, archive().manifest(id).unwrap(), bytes).await;
    }
    let all = list(&*store, &archive()).await.unwrap();
    let reading = all.iter().map(|listed| read(&*store, &listed.archive, listed.id));
    let read = futures::future::join_all(reading).await;
    let reasons: Vec<_> = read
        .iter()
        .map(|read| {
            read.as_ref().map_or_else(Error::reason, |committed| {
                assert_eq!(committed.manifest.id, good);
                "good"
            })
        })
        .collect();
    assert_eq!(reasons, ["UnknownFormat", "Damaged", "Damaged", "good"]);
}

#[tokio::test]
async fn a_manifest_that_was_copied_from_elsewhere_is_refused() {
    let store = memory();
    let id = BackupId::new(8, at("11:00:00"));
    let foreign = manifest(7, "2026-11-22T11:00:00Z").to_bytes().unwrap();
    store.put_if_absent(&archive().manifest(id).unwrap(), foreign, None).await.unwrap();
    let error = read(&*store, &archive(), id).await.unwrap_err();
    assert!(error.to_string().contains("was it copied here by hand?"), "{error}");
}

#[tokio::test]
async fn a_folder_under_another_name_is_unread_but_not_damaged() {
    let store = memory();
    let manifest = manifest(7, "2026-11-22T11:00:00Z");
    for (namespace, name, uid, reason) in [
        ("test", "orders", "0e1f-77", "OtherName"),
        ("prod", "copy", "0e1f-77", "OtherName"),
        ("test", "copy", "0e1f-77", "OtherName"),
        // It must not block the recovery of the cluster that owns this folder.
        ("test", "orders", "u-2", "Damaged"),
    ] {
        let copy = ArchivePath::new(namespace, name, uid).unwrap();
        let key = copy.manifest(manifest.id).unwrap();
        store.put_if_absent(&key, manifest.to_bytes().unwrap(), None).await.unwrap();
        let error = read(&*store, &copy, manifest.id).await.unwrap_err();
        assert_eq!((error.reason(), error.is_unread()), (reason, reason == "OtherName"), "{error}");
        assert!(error.to_string().contains("prod/orders"), "{error}");
    }
}

#[tokio::test]
async fn a_manifest_of_absurd_size_is_not_read_into_memory() {
    let store = memory();
    let id = BackupId::new(8, at("11:00:00"));
    let huge = Bytes::from(vec![b' '; usize::try_from(MAX_MANIFEST_SIZE).unwrap() + 1]);
    store.put_if_absent(&archive().manifest(id).unwrap(), huge, None).await.unwrap();
    assert_eq!(read(&*store, &archive(), id).await.unwrap_err().reason(), "Damaged");
}

#[test]
fn a_list_is_newest_first_over_all_archives() {
    let expected = [
        listed("after", 7, "11:00:00", "11:00:01"),
        listed("after", 3, "10:00:00", "10:00:01"),
        // The clock was set back, so the revision decides.
        listed("before", 120, "08:00:00", "08:00:01"),
        listed("before", 100, "09:00:00", "09:00:01"),
        listed("first", 900, "07:00:00", "07:00:01"),
    ];
    let mut backups = expected.to_vec();
    for _ in 0..expected.len() {
        backups.rotate_left(1);
        assert_eq!(newest_first(backups.clone()), expected);
        assert_eq!(newest_of(backups.iter()), expected.first());
    }
}

#[test]
fn a_store_that_was_copied_and_a_clock_that_was_ahead_change_no_order() {
    let copied =
        [listed("before", 9, "09:00:00", "15:00:01"), listed("now", 3, "10:00:00", "15:00:00")];
    assert_eq!(newest_of(copied.iter()), Some(&copied[1]));
    let ahead =
        [listed("before", 9, "20:00:00", "09:00:00"), listed("now", 3, "10:00:00", "10:00:00")];
    assert_eq!(newest_of(ahead.iter()), Some(&ahead[1]));
    // Within one second the store's clock decides, if it is precise enough.
    let quick =
        [listed("a", 3, "10:00:00", "10:00:00.7"), listed("b", 3, "10:00:00", "10:00:00.2")];
    assert_eq!(newest_of(quick.iter()), Some(&quick[0]));
}

#[test]
fn revisions_decide_within_an_archive_and_the_time_between_archives() {
    let backups = [
        listed("a", 100, "09:00:00", "12:00:00"),
        listed("a", 120, "08:00:00", "11:00:00"),
        listed("b", 3, "08:30:00", "11:30:00"),
    ];
    let chosen =
        |found: Option<&Listed>| found.map(|one| (one.archive.uid().to_owned(), one.id.revision()));
    let is = |uid: &str, revision| Some((uid.to_owned(), revision));
    assert_eq!(chosen(newest_of(backups.iter())), is("b", 3));
    assert_eq!(chosen(newest_of(backups[..2].iter())), is("a", 120));
}
