use archive::formats::keyed::Keyed;
use archive::formats::log::{PieceName, RunId};
use archive::listing::catalogue;
use archive::stores::objects::Objects;
use archive::writing::attempt::Attempt;
use bytes::Bytes;
use encryption::Keys;
use serde_json::{Value, json};

use super::*;
use crate::clock::Clock;
use crate::cluster_archive::both::CopyArchive;
use crate::scheduler::tests::world::{GZIPPED, manifest};

fn path(uid: &str) -> ArchivePath {
    ArchivePath::new("shop", "kv", uid).unwrap()
}

fn at(hour: i64) -> Timestamp {
    Timestamp::from_second(1_795_000_000 + hour * 3600).unwrap()
}

/// A store as the sidecar of the cluster `new` sees it.
fn store() -> Arc<ClusterArchive> {
    store_with(Keys::default())
}

fn store_with(keys: Keys) -> Arc<ClusterArchive> {
    let keyed = Keyed::new(Arc::new(Objects::memory()), keys);
    Arc::new(ClusterArchive::new(keyed, path("new"), "memory://", Clock::new(|| at(99))))
}

async fn back_up(store: &ClusterArchive, uid: &str, revision: u64, hour: i64, restore: &Value) {
    back_up_declining(store, uid, revision, hour, restore, &Value::Null).await;
}

async fn back_up_declining(
    store: &ClusterArchive,
    uid: &str,
    revision: u64,
    hour: i64,
    restore: &Value,
    declined: &Value,
) {
    let mut manifest = manifest(&path(uid), revision, at(hour), at(hour));
    manifest.spec = Some(json!({"restore": restore}));
    if !declined.is_null() {
        manifest.ancestry = serde_json::from_value(json!({"declined": declined})).unwrap();
    }
    let attempt = Attempt::begin(store.store.clone(), path(uid), at(hour)).await.unwrap();
    let mut upload = attempt.upload(None).await.unwrap();
    upload.write(GZIPPED.into()).await.unwrap();
    upload.finish().await.unwrap();
    attempt.seal(&mut manifest).await.unwrap();
    attempt.commit(&manifest).await.unwrap();
}

async fn log(store: &ClusterArchive, uid: &str, last: u64, hour: i64) {
    let name = PieceName { first: 2, last, time: at(hour) };
    let key = RunId::new(at(hour), 1).piece(&path(uid), &name).unwrap();
    store.store.put_if_absent(&key, Bytes::from_static(b"x"), None).await.unwrap();
}

fn restored(uid: &str, revision: u64, hour: i64, chosen: &Value) -> Value {
    let backup = BackupId::new(revision, at(hour)).to_string();
    json!({"clusterUid": uid, "backup": backup, "revision": revision, "chosen": chosen})
}

async fn later_in(stores: Stores<'_>, origin: Value) -> Vec<String> {
    let origin = serde_json::from_value(origin).unwrap();
    let later = Box::pin(compare(stores, &origin)).await.unwrap().later;
    later.iter().map(|it| format!("{} {} {}", it.cluster_uid, it.revision, it.store)).collect()
}

async fn later(first: &Arc<ClusterArchive>, origin: Value) -> Vec<String> {
    later_in(Stores { first, copy: None }, origin).await
}

#[tokio::test]
async fn an_empty_cluster_finds_data_that_only_the_log_in_the_copy_has_and_pins_its_backup() {
    let (first, copied, copy) = (store(), store(), CopyArchive::default());
    back_up(&first, "new", 7, 9, &Value::Null).await;
    back_up(&copied, "never-written", 1, 5, &Value::Null).await;
    back_up(&copied, "old", 1, 1, &Value::Null).await;
    log(&copied, "old", 23, 2).await;
    let stores = Stores { first: &first, copy: Some(&copy) };
    let unopened = Box::pin(compare(stores, &Origin::default())).await.unwrap();
    assert!(unopened.later.is_empty() && unopened.unlisted.is_some(), "{unopened:?}");

    copy.archive.set(copied.clone()).unwrap();
    assert_eq!(later_in(stores, json!({})).await, ["old 23 copy"]);
    let listed = catalogue::list(&*copied.store, &path("old")).await.unwrap();
    assert!(listed[0].wanted.is_some());
}

#[tokio::test]
async fn volumes_are_old_if_their_archive_or_a_later_one_goes_further() {
    let first = store();
    back_up(&first, "ancient", 5, 0, &Value::Null).await;
    back_up(&first, "old", 10, 1, &Value::Null).await;
    log(&first, "old", 23, 2).await;
    let volumes = |revision: u64| json!({"clusterUid": "old", "revision": revision});
    assert_eq!(later(&first, volumes(12)).await, ["old 23 first"]);
    assert_eq!(later(&first, volumes(23)).await, [""; 0]);
    back_up(&first, "next", 20, 3, &Value::Null).await;
    assert_eq!(later(&first, volumes(23)).await, ["next 20 first"]);
}

#[tokio::test]
async fn a_forgotten_restore_from_another_name_finds_what_was_written_since() {
    let first = store();
    back_up(&first, "old", 1_000_000_003, 5, &json!({"backupClusterName": "other"})).await;
    let again = restored("of-other", 2, 1, &Value::Null);
    assert_eq!(later(&first, again).await, ["old 1000000003 first"]);
    assert_eq!(later(&first, restored("old", 1_000_000_003, 5, &Value::Null)).await, [""; 0]);
}

#[tokio::test]
async fn a_chosen_moment_is_reported_only_when_it_is_restored_again() {
    let first = store();
    let to = |revision: u64| json!({"backupClusterName": "kv", "target": {"revision": revision}});
    back_up(&first, "source", 5, 1, &Value::Null).await;
    back_up(&first, "source", 9, 2, &Value::Null).await;
    back_up(&first, "other-try", 1_000_000_010, 3, &to(7)).await;
    assert_eq!(later(&first, restored("source", 5, 1, &to(5))).await, [""; 0]);
    back_up(&first, "old", 2_000_000_020, 4, &to(5)).await;
    let found = later(&first, restored("source", 5, 1, &to(5))).await;
    assert_eq!(found, ["old 2000000020 first", "other-try 1000000010 first"]);
}

#[tokio::test]
async fn a_restore_that_was_left_in_git_is_reported_without_the_declined_data() {
    let first = store();
    let to = |revision: u64| json!({"backupClusterName": "kv", "target": {"revision": revision}});
    back_up(&first, "source", 5, 1, &Value::Null).await;
    back_up(&first, "same-spec", 1010, 2, &to(5)).await;
    back_up_declining(&first, "rolled-back", 2020, 3, &to(1007), &json!({"same-spec": 1010})).await;
    let again = restored("source", 5, 1, &to(5));
    assert_eq!(later(&first, again.clone()).await, ["rolled-back 2020 first"]);
    // The first backup of the new cluster declines the others in the name of that spec.
    back_up_declining(&first, "new", 3000, 4, &to(5), &json!({"rolled-back": 2020})).await;
    assert_eq!(later(&first, again).await, ["rolled-back 2020 first"]);
}

#[tokio::test]
async fn an_encrypted_backup_may_be_of_the_same_restore() {
    let first = store_with(Keys::parse("the keys", Keys::generate().as_bytes()).unwrap());
    let chosen = json!({"backupClusterName": "kv", "target": {"revision": 5}});
    back_up(&first, "source", 5, 1, &Value::Null).await;
    let again = restored("source", 5, 1, &chosen);
    assert_eq!(later(&first, again.clone()).await, [""; 0]);
    back_up(&first, "old", 1_000_000_020, 4, &chosen).await;
    let origin = serde_json::from_value(again).unwrap();
    let stores = Stores { first: &first, copy: None };
    let found = Box::pin(compare(stores, &origin)).await.unwrap().later;
    assert!(found[0].cluster_uid == "old" && found[0].obstacle.is_none(), "{found:?}");
}

#[tokio::test]
async fn a_backup_that_cannot_be_read_counts_and_says_why() {
    let first = store();
    let key = path("old").manifest(BackupId::new(23, at(1))).unwrap();
    first.store.put_if_absent(&key, Bytes::from_static(br#"{"format":99}"#), None).await.unwrap();
    let stores = Stores { first: &first, copy: None };
    let found = Box::pin(compare(stores, &Origin::default())).await.unwrap().later;
    assert!(found[0].revision == 23 && found[0].obstacle.is_some(), "{found:?}");
}

#[tokio::test]
async fn a_rebuild_from_a_lagging_copy_finds_the_rest_unless_the_user_chose_the_moment() {
    let first = store();
    back_up(&first, "source", 5, 1, &Value::Null).await;
    log(&first, "source", 23, 2).await;
    let mut origin = restored("source", 5, 1, &json!({"target": {"revision": 5}}));
    assert_eq!(later(&first, origin.clone()).await, [""; 0]);
    origin["wantsLatest"] = json!(true);
    assert_eq!(later(&first, origin.clone()).await, ["source 23 first"]);
    origin["revision"] = json!(23);
    assert_eq!(later(&first, origin).await, [""; 0]);
}
