//! A real S3 server: its guarantees and its errors.

use std::sync::Arc;

use archive::stores::location::Location;
use archive::stores::{PART, Put, Span, Store, Timeouts};
use bytes::Bytes;
use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};
use testbed::{member::Place, s3::Server};

use crate::{
    child,
    suite::{self, Crash, key, made, read},
};

pub async fn open(url: &str, timeouts: Timeouts) -> Arc<dyn Store> {
    url.parse::<Location>().unwrap().open(timeouts).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SeaweedFS"]
async fn a_real_server_keeps_every_promise() {
    if let Some(url) = child::inside() {
        let store = open(&url, Timeouts::default()).await;
        suite::the_clock_is_read_without_a_write(&store).await;
        return suite::all(&store, Crash::LeavesParts).await;
    }
    let server = Server::start().await;
    server.create_bucket("plums").await;
    let url = format!("s3://plums/deep/down?endpoint={}", server.endpoint());
    child::run("s3::a_real_server_keeps_every_promise", &url, &server.environment());
}

/// The child gets the expected reason and the store's URL.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SeaweedFS"]
async fn wrong_credentials_and_a_missing_bucket_are_reported_as_such() {
    if let Some(value) = child::inside() {
        let (reason, url) = value.split_once(' ').unwrap();
        return every_call_is_refused(reason, url).await;
    }
    let server = Server::start().await;
    server.create_bucket("plums").await;
    let [plums, absent] =
        ["plums", "absent"].map(|bucket| format!("s3://{bucket}/p?endpoint={}", server.endpoint()));
    let right = server.environment();
    let with = |name: &'static str, value: &'static str| {
        let mut wrong = right.to_vec();
        wrong.retain(|(known, _)| *known != name);
        wrong.push((name, value));
        wrong
    };
    let test = "s3::wrong_credentials_and_a_missing_bucket_are_reported_as_such";
    child::run(test, &format!("Credentials {plums}"), &with("AWS_ACCESS_KEY_ID", "nobody"));
    child::run(test, &format!("Credentials {plums}"), &with("AWS_SECRET_ACCESS_KEY", "guessed"));
    child::run(test, &format!("Credentials {plums}"), &[("AWS_EC2_METADATA_DISABLED", "true")]);
    child::run(test, &format!("NoBucket {absent}"), &right);
}

async fn every_call_is_refused(reason: &str, url: &str) {
    let store = open(url, Timeouts::default()).await;
    let name = key("refused/x");
    assert_eq!(store.get(&name, Span::ALL).await.unwrap_err().reason(), reason, "get");
    let listed = store.list(&key("refused")).try_collect::<Vec<_>>().await;
    assert_eq!(listed.unwrap_err().reason(), reason, "list");
    assert_eq!(store.unfinished(&key("refused")).await.unwrap_err().reason(), reason, "unfinished");
    if reason == "NoBucket" {
        // This server creates a missing bucket at the first write. `faults` tests a server that does not.
        return;
    }
    let put = store.put_if_absent(&name, Bytes::from_static(b"x"), None).await;
    assert_eq!(put.unwrap_err().reason(), reason, "put");
    let uploaded = async {
        let mut upload = store.begin_upload(&name, None).await?;
        upload.write(made(PART + 1)).await?;
        upload.finish().await
    };
    assert_eq!(uploaded.await.unwrap_err().reason(), reason, "upload");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SeaweedFS"]
async fn a_locked_object_is_not_deleted_before_its_time() {
    if let Some(endpoint) = child::inside() {
        return locked_objects_stay(&endpoint).await;
    }
    let server = Server::start().await;
    server.create_bucket("plums").await;
    let test = "s3::a_locked_object_is_not_deleted_before_its_time";
    child::run(test, &server.endpoint(), &server.environment());
}

pub async fn locked_objects_stay(endpoint: &str) {
    create_locking_bucket(endpoint, "vault").await;
    let url = format!("s3://vault/p?endpoint={endpoint}&lock=compliance&lockDays=1");
    let store = open(&url, Timeouts::default()).await;
    let end = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * 365 * 200);
    let until = Some(end);
    let manifest = key("locked/manifest");
    let put = store.put_if_absent(&manifest, Bytes::from_static(b"m"), until).await;
    assert_eq!(put.unwrap(), Put::Created);
    let mut names = vec![manifest];
    for size in [7, PART + 7] {
        let name = key(&format!("locked/{size}"));
        let mut upload = store.begin_upload(&name, until).await.unwrap();
        upload.write(made(size)).await.unwrap();
        upload.finish().await.unwrap();
        names.push(name);
    }
    for name in &names {
        let refused = store.delete(name).await.unwrap_err();
        assert_eq!(refused.reason(), "Locked", "{name}: {refused}");
        assert!(!read(&store, name).await.is_empty());
    }
    let open_bucket = url.replace("vault", "plums");
    let open_bucket = open(&open_bucket, Timeouts::default()).await;
    let put = open_bucket.put_if_absent(&key("x"), Bytes::from_static(b"x"), until).await;
    let mut upload = open_bucket.begin_upload(&key("y"), until).await.unwrap();
    let uploaded = upload.write(made(PART)).await;
    for refused in [put.unwrap_err(), uploaded.unwrap_err()] {
        assert!(refused.to_string().contains("recreate it with object lock"), "{refused}");
    }
    let late = key("late/x");
    store.put_if_absent(&late, Bytes::from_static(b"l"), None).await.unwrap();
    store.lock(&late, end).await.unwrap();
    assert_eq!(store.delete(&late).await.unwrap_err().reason(), "Locked");
    let free = key("free/x");
    store.put_if_absent(&free, Bytes::from_static(b"f"), None).await.unwrap();
    store.delete(&free).await.unwrap();
    assert_eq!(store.head(&free).await.unwrap_err().reason(), "NotFound");
    // A batch of deletions also reports locked objects, even if the URL does not mention the lock.
    let unknowing = open(&format!("s3://vault/p?endpoint={endpoint}"), Timeouts::default()).await;
    store.put_if_absent(&free, Bytes::from_static(b"f"), None).await.unwrap();
    names.insert(1, free.clone());
    let outcomes = unknowing.delete_many(&names).await;
    let said: Vec<_> =
        outcomes.iter().map(|one| one.as_ref().map_err(archive::Error::reason)).collect();
    assert_eq!(said, [Err("Locked"), Ok(&()), Err("Locked"), Err("Locked")]);
    assert_eq!(store.head(&free).await.unwrap_err().reason(), "NotFound");
    names.remove(1);
    // A plain deletion hides a locked object, which can be brought back.
    let hide = client(endpoint).await.delete_object().bucket("vault").key("p/locked/manifest");
    hide.send().await.unwrap();
    let hidden: Vec<_> = store.hidden(&key("locked"), None).try_collect().await.unwrap();
    assert!(matches!(&hidden[..], [one] if one.key == names[0]), "{hidden:?}");
    store.undelete(&hidden[0]).await.unwrap();
    for name in &names {
        assert!(!read(&store, name).await.is_empty());
    }
}

/// A client of the SDK, for calls that the store does not have.
pub async fn client(endpoint: &str) -> aws_sdk_s3::Client {
    let shared = aws_config::defaults(aws_config::BehaviorVersion::latest());
    let shared = shared.endpoint_url(endpoint).load().await;
    let config = aws_sdk_s3::config::Builder::from(&shared).force_path_style(true).build();
    aws_sdk_s3::Client::from_conf(config)
}

async fn create_locking_bucket(endpoint: &str, name: &str) {
    let create = client(endpoint).await.create_bucket().bucket(name);
    create.object_lock_enabled_for_bucket(true).send().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_is_away_is_unavailable() {
    if let Some(url) = child::inside() {
        let store = open(&url, Timeouts::default()).await;
        let refused = store.get(&key("x"), Span::ALL).await.unwrap_err();
        return assert_eq!(refused.reason(), "Unavailable", "{refused}");
    }
    let free = Place::new("away").client_url;
    let credentials = [
        ("AWS_ACCESS_KEY_ID", "quince"),
        ("AWS_SECRET_ACCESS_KEY", "quince"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let url = format!("s3://plums?endpoint={free}");
    child::run("s3::a_server_that_is_away_is_unavailable", &url, &credentials);
}
