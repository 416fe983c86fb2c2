//! `MinIO`: the contract, object lock with its error codes, and delete markers.

use std::sync::Arc;

use archive::deleting::{hidden, log};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::stores::{Store, Timeouts};
use aws_sdk_s3::types::{Delete, ObjectIdentifier};
use bytes::Bytes;
use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};
use testbed::minio::{Bucket, Server};

use crate::{
    child,
    s3::{client, locked_objects_stay, open},
    suite::{self, Crash, key, list},
};

/// In the child, returns the endpoint and the bucket `plums`. Otherwise starts a server and runs the child.
async fn inside(test: &str, kind: Bucket) -> Option<(String, Arc<dyn Store>)> {
    if let Some(endpoint) = child::inside() {
        let store = open(&format!("s3://plums/p?endpoint={endpoint}"), Timeouts::default()).await;
        return Some((endpoint, store));
    }
    let server = Server::with_bucket("plums", kind).await;
    child::run(&format!("minio::{test}"), &server.endpoint(), &server.environment());
    None
}

async fn put(store: &Arc<dyn Store>, name: &str) {
    store.put_if_absent(&key(name), Bytes::from_static(b"x"), None).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MinIO"]
async fn minio_keeps_every_promise() {
    let Some((_, store)) = inside("minio_keeps_every_promise", Bucket::Plain).await else { return };
    // MinIO does not list the uploads below a folder. It removes stale ones itself.
    suite::all(&store, Crash::LeavesNothing).await;
    suite::the_clock_is_read_without_a_write(&store).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MinIO"]
async fn a_locked_object_is_not_deleted_before_its_time() {
    let test = "a_locked_object_is_not_deleted_before_its_time";
    let Some((endpoint, _)) = inside(test, Bucket::Plain).await else { return };
    locked_objects_stay(&endpoint).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MinIO"]
async fn a_default_retention_fails_no_work_and_collects_no_probes() {
    let test = "a_default_retention_fails_no_work_and_collects_no_probes";
    let Some((endpoint, store)) = inside(test, Bucket::DefaultRetention).await else { return };
    let archive = ArchivePath::new("shop", "kv", "u1").unwrap();
    let now = archive::listing::log::now(&*store, &archive, Timestamp::UNIX_EPOCH).await.unwrap();
    assert_eq!(list(&store, "v1").await, []);
    put(&store, "v1/x").await;
    let name = key("v1/x");
    assert_eq!(store.delete(&name).await.unwrap_err().reason(), "Locked");
    log::delete(&*store, std::slice::from_ref(&name)).await.unwrap();
    // The bucket's mode is compliance, and the store's default is governance.
    let [hour, week] = [1, 7 * 24].map(|hours| now + SignedDuration::from_hours(hours));
    for until in [hour, week, hour] {
        store.lock(&name, until).await.unwrap();
    }
    let head = client(&endpoint).await.head_object().bucket("plums").key("p/v1/x").send().await;
    assert_eq!(head.unwrap().object_lock_retain_until_date.unwrap().secs(), week.as_second());
}

/// Deletes as `aws s3 rm` does.
async fn hide(endpoint: &str, names: &[String]) {
    let client = client(endpoint).await;
    for some in names.chunks(1000) {
        let object = |name| ObjectIdentifier::builder().key(format!("p/{name}")).build().unwrap();
        let batch = Delete::builder().set_objects(Some(some.iter().map(object).collect()));
        let delete = client.delete_objects().bucket("plums").delete(batch.build().unwrap());
        assert_eq!(delete.send().await.unwrap().errors(), []);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MinIO"]
async fn hidden_objects_are_found_across_pages_and_brought_back() {
    let test = "hidden_objects_are_found_across_pages_and_brought_back";
    let Some((endpoint, store)) = inside(test, Bucket::Versioned).await else { return };
    let (archive, all) = (ArchivePath::new("shop", "kv", "u1").unwrap(), key("v1"));
    let id = BackupId::new(7, Timestamp::UNIX_EPOCH);
    let mut names: Vec<_> = (0..340).map(|n| format!("v1/shop/kv/u1/log/run/{n:03}")).collect();
    names.extend([archive.data(id), archive.manifest(id)].map(|key| key.unwrap().to_string()));
    for some in names.chunks(16) {
        futures::future::join_all(some.iter().map(|name| put(&store, name))).await;
    }
    assert_eq!(hidden::hint(&*store, &all).await, None);
    // With a version and two markers for each key, the first page of 1,000 ends within a key.
    hide(&endpoint, &names).await;
    hide(&endpoint, &names).await;
    hide(&endpoint, &["v1/shop/kv/u1/never-written".to_owned()]).await;
    let found: Vec<_> = store.hidden(&all, None).try_collect().await.unwrap();
    assert_eq!(found.iter().map(|it| it.key.to_string()).collect::<Vec<_>>(), names);
    let after = key(&names[339]);
    assert_eq!(
        store.hidden(&all, Some(&after)).try_collect::<Vec<_>>().await.unwrap(),
        found[340..]
    );
    let hint = "1 backup is hidden by delete markers in the bucket plums; run `etcd-backup-sidecar undelete` to \
                bring it back";
    assert_eq!(hidden::hint(&*store, &all).await.unwrap(), hint);
    assert_eq!(hidden::hint(&*store, &key("v1/other")).await, None);

    let report = hidden::undelete(&*store, &all, &|_| true).await.unwrap();
    assert_eq!((report.backups, report.objects), (vec![(archive, id)], 342));
    assert_eq!(list(&store, "v1").await.len(), 342);
    assert_eq!(hidden::hint(&*store, &all).await, None);
}
