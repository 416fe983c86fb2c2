//! S3 servers that fail, are slow, give wrong answers, or have fewer features than Amazon's.

use std::collections::BTreeSet;
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
};
use std::time::Duration;

use archive::stores::{PART, Put, Span, Store, Timeouts, Uploaded};
use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};

use crate::{
    canned::{Answer, Server, answer, refusal},
    child,
    s3::open,
    suite::{key, made},
};

pub const CREDENTIALS: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "quince"),
    ("AWS_SECRET_ACCESS_KEY", "quince-secret"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
];

/// Short enough for a test, long enough for a loaded machine and the pauses before retries.
pub const SHORT: Timeouts = Timeouts {
    call: Duration::from_secs(20),
    idle: Duration::from_secs(10),
    attempt: Duration::from_secs(5),
};
/// For connections without progress.
const SHORTEST: Timeouts = Timeouts { idle: Duration::from_secs(1), ..SHORT };

/// Whether this is the child, which has credentials. Otherwise the function runs the child.
pub fn is_inside(test: &str) -> bool {
    if child::inside().is_none() {
        child::run(test, "yes", &CREDENTIALS);
        return false;
    }
    true
}

pub async fn bucket(server: &Server, options: &str) -> Arc<dyn Store> {
    open(&format!("s3://plums/p?endpoint={}{options}", server.endpoint), SHORT).await
}

async fn impatient(server: &Server) -> Arc<dyn Store> {
    open(&format!("s3://plums/p?endpoint={}", server.endpoint), SHORTEST).await
}

pub fn is(head: &str, method: &str) -> bool {
    head.starts_with(&method.to_lowercase())
}

/// A server that accepts everything: a key is free until a put or a completed upload, then the object has `size`
/// bytes.
pub fn takes_everything(size: usize) -> impl Fn(&str) -> Answer + Send + Sync {
    let stored = Mutex::new(BTreeSet::new());
    move |head| {
        let path = head.split([' ', '?']).nth(1).unwrap().to_owned();
        match head.split(' ').next() {
            Some("head") if !stored.lock().unwrap().contains(&path) => answer(404, "", ""),
            Some("head") => answer(200, &format!("Content-Length: {size}\r\n"), ""),
            Some("post") if head.contains("?uploads") => answer(200, "", BEGUN),
            Some("post") => {
                stored.lock().unwrap().insert(path);
                answer(200, "", DONE)
            }
            Some("put") if head.contains("partnumber=") => answer(200, "ETag: \"p\"\r\n", ""),
            Some("put") => {
                stored.lock().unwrap().insert(path);
                answer(200, "ETag: \"e\"\r\n", "")
            }
            _ => answer(204, "", ""),
        }
    }
}

const BEGUN: &str =
    "<InitiateMultipartUploadResult><UploadId>u1</UploadId></InitiateMultipartUploadResult>";
const DONE: &str = "<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>";

pub async fn upload(store: &Arc<dyn Store>, size: usize) -> archive::Result<Uploaded> {
    upload_to(store, "up", size).await
}

pub async fn upload_to(
    store: &Arc<dyn Store>,
    name: &str,
    size: usize,
) -> archive::Result<Uploaded> {
    let until = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * 365 * 100);
    let mut upload = store.begin_upload(&key(name), Some(until)).await?;
    upload.write(made(size)).await?;
    upload.finish().await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_has_small_parts_only_if_a_thousand_of_them_are_enough() {
    if !is_inside("faults::an_upload_has_small_parts_only_if_a_thousand_of_them_are_enough") {
        return;
    }
    let size = 11 << 20;
    for (expected, part) in [(None, PART), (Some(4 << 30), 5 << 20), (Some(4990 << 20), PART)] {
        let server = Server::start(takes_everything(size)).await;
        let store = bucket(&server, "").await;
        let mut upload = store.begin_upload(&key("up"), None).await.unwrap();
        if let Some(bytes) = expected {
            upload.expect_bytes(bytes);
        }
        upload.write(made(1)).await.unwrap();
        // Too late: all parts but the last must have the same size.
        upload.expect_bytes(1);
        upload.write(made(size - 1)).await.unwrap();
        upload.finish().await.unwrap();
        let length = format!("content-length: {part}");
        let full = server.heads().into_iter().filter(|head| head.contains(&length));
        assert_eq!(full.count(), size / part, "{expected:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn encryption_lock_and_checksums_are_asked_for_in_the_headers() {
    const KMS: &str = "&sse=aws:kms&kmsKey=key-7&lock=compliance&lockDays=3";
    const KMS_HEADERS: [&str; 3] = [
        "x-amz-server-side-encryption: aws:kms",
        "x-amz-server-side-encryption-aws-kms-key-id: key-7",
        "x-amz-object-lock-mode: compliance",
    ];
    const S3_KEYS: &str = "&sse=AES256&lock=governance&lockDays=3";
    const S3_HEADERS: [&str; 2] =
        ["x-amz-server-side-encryption: aes256", "x-amz-object-lock-mode: governance"];
    if !is_inside("faults::encryption_lock_and_checksums_are_asked_for_in_the_headers") {
        return;
    }
    let asked: [(_, &[&str]); 2] = [(KMS, &KMS_HEADERS), (S3_KEYS, &S3_HEADERS)];
    for (size, (options, headers)) in
        [9, PART + 9].into_iter().flat_map(|size| asked.map(|asked| (size, asked)))
    {
        let server = Server::start(takes_everything(size)).await;
        upload(&bucket(&server, options).await, size).await.unwrap();
        let heads = server.heads();
        let made_by = |head: &&String| match size {
            9 => is(head, "put"),
            _ => is(head, "post") && head.contains("?uploads"),
        };
        let head = heads.iter().find(made_by).unwrap();
        let until = "x-amz-object-lock-retain-until-date: 2069-12-07t00:00:00z";
        for header in headers.iter().chain([&until]) {
            assert!(head.contains(header), "{header} is missing in\n{head}");
        }
        let has_key = head.contains("-aws-kms-key-id");
        assert_eq!(has_key, options == KMS, "{head}");
        let puts: Vec<_> = heads.iter().filter(|head| is(head, "put")).collect();
        assert_eq!(puts.len(), size.div_ceil(PART));
        assert!(puts.iter().all(|head| head.contains("x-amz-checksum-sha256: ")), "{puts:?}");
        let commit = heads.iter().rfind(|head| is(head, "put") || is(head, "post")).unwrap();
        let commit = if size == 9 { puts[0] } else { commit };
        assert!(commit.contains("if-none-match: *"), "{commit}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_success_for_another_length_is_no_success() {
    if !is_inside("faults::a_success_for_another_length_is_no_success") {
        return;
    }
    for size in [9, PART + 9] {
        let server = Server::start(takes_everything(size - 1)).await;
        let refused = upload(&bucket(&server, "").await, size).await.unwrap_err();
        assert_eq!(refused.reason(), "Damaged", "{size} bytes: {refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_keep_their_meaning_over_the_wire() {
    if !is_inside("faults::refusals_keep_their_meaning_over_the_wire") {
        return;
    }
    // Some refusals are retried until the timeout, so all cases run at once.
    let timeouts = Timeouts { call: Duration::from_secs(10), ..SHORT };
    let cases = [
        (404, "NoSuchKey", "NotFound"),
        (404, "NoSuchBucket", "NoBucket"),
        (400, "ExpiredToken", "Credentials"),
        (403, "InvalidAccessKeyId", "Credentials"),
        (403, "AccessDenied", "Denied"),
        (500, "InternalError", "Unavailable"),
        (503, "SlowDown", "Throttled"),
        (507, "InsufficientStorage", "Full"),
    ];
    let checks = cases.map(|(status, code, expected)| async move {
        let server = Server::start(move |_| refusal(status, code)).await;
        let store = open(&format!("s3://plums/p?endpoint={}", server.endpoint), timeouts).await;
        let (name, bytes) = (key("x"), Bytes::from_static(b"x"));
        let (read, put) =
            tokio::join!(store.get(&name, Span::ALL), store.put_if_absent(&name, bytes, None));
        let refused = read.unwrap_err();
        assert_eq!(refused.reason(), expected, "reading, {status} {code}: {refused}");
        assert_eq!(put.unwrap_err().reason(), expected, "writing, {status} {code}");
    });
    futures::future::join_all(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_500_or_503_is_tried_again() {
    if !is_inside("faults::a_single_500_or_503_is_tried_again") {
        return;
    }
    for (status, code) in [(500, "InternalError"), (503, "SlowDown")] {
        let (first, good) = (AtomicUsize::new(0), takes_everything(PART + 9));
        let server = Server::start(move |head| {
            let fails = is(head, "put") && first.fetch_add(1, Ordering::SeqCst) == 0;
            if fails { refusal(status, code) } else { good(head) }
        })
        .await;
        upload(&bucket(&server, "").await, PART + 9).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_that_fails_in_the_middle_is_aborted() {
    if !is_inside("faults::an_upload_that_fails_in_the_middle_is_aborted") {
        return;
    }
    let good = takes_everything(PART);
    let server =
        Server::start(
            move |head| {
                if is(head, "put") { refusal(500, "InternalError") } else { good(head) }
            },
        )
        .await;
    let refused = upload(&bucket(&server, "").await, 2 * PART).await.unwrap_err();
    assert_eq!(refused.reason(), "Unavailable", "{refused}");
    testbed::until("the upload is aborted", async || {
        let aborts = |head: &String| is(head, "delete") && head.contains("uploadid=u1");
        server.heads().iter().any(aborts).then_some(())
    })
    .await;
}

async fn reading(said: impl Fn() -> Answer + Send + Sync + 'static) -> archive::Result<Bytes> {
    let server = Server::start(move |_| said()).await;
    impatient(&server).await.get(&key("x"), Span::ALL).await?.bytes(100).await
}

const TEN: &str = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 10\r\n\r\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_body_that_is_cut_is_no_object() {
    if !is_inside("faults::a_body_that_is_cut_is_no_object") {
        return;
    }
    let refused = reading(|| Answer::Bytes(format!("{TEN}1234"))).await.unwrap_err();
    assert_eq!(refused.reason(), "Unavailable", "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_stands_still_ends_and_what_is_slow_does_not() {
    if !is_inside("faults::what_stands_still_ends_and_what_is_slow_does_not") {
        return;
    }
    let still = reading(|| Answer::Stall(format!("{TEN}1234"))).await.unwrap_err();
    assert_eq!(still.reason(), "Timeout", "{still}");
    let pause = Duration::from_millis(200);
    let slow = reading(move || Answer::Slow(TEN.to_owned(), "0123456789", pause)).await.unwrap();
    assert_eq!(slow, "0123456789");
    // The server does not read the part and does not answer.
    let good = takes_everything(PART);
    let server =
        Server::start(
            move |head| {
                if is(head, "put") { Answer::Stall(String::new()) } else { good(head) }
            },
        )
        .await;
    let still = upload(&impatient(&server).await, 2 * PART).await.unwrap_err();
    assert_eq!(still.reason(), "Timeout", "{still}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_without_conditions_is_looked_at_first_and_read_back() {
    if !is_inside("faults::a_store_without_conditions_is_looked_at_first_and_read_back") {
        return;
    }
    let good = takes_everything(4);
    let server = Server::start(move |head| match head.split(' ').next() {
        Some("put") if head.contains("if-none-match") => refusal(501, "NotImplemented"),
        Some("get") => answer(200, "", "mine"),
        _ => good(head),
    })
    .await;
    let store = bucket(&server, "").await;
    let put = async |text: &'static str| {
        store.put_if_absent(&key("x"), Bytes::from_static(text.as_bytes()), None).await.unwrap()
    };
    assert_eq!(put("mine").await, Put::Created);
    let puts = || server.heads().iter().filter(|head| is(head, "put")).count();
    let before = puts();
    assert_eq!(put("other").await, Put::AlreadyThere);
    assert_eq!(puts(), before, "an object that is there is not put again");
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_writers_to_a_store_that_ignores_conditions_the_overwritten_one_fails() {
    if !is_inside(
        "faults::of_two_writers_to_a_store_that_ignores_conditions_the_overwritten_one_fails",
    ) {
        return;
    }
    let good = takes_everything(5);
    let server = Server::start(
        move |head| {
            if is(head, "get") { answer(200, "", "their") } else { good(head) }
        },
    )
    .await;
    let (store, mine) = (bucket(&server, "").await, Bytes::from_static(b"mine!"));
    let put = store.put_if_absent(&key("x"), mine, None).await;
    assert_eq!(put.unwrap(), Put::AlreadyThere);
}

#[tokio::test(flavor = "multi_thread")]
async fn where_conditions_are_ignored_a_put_of_another_writer_that_comes_late_is_seen() {
    if !is_inside(
        "faults::where_conditions_are_ignored_a_put_of_another_writer_that_comes_late_is_seen",
    ) {
        return;
    }
    let (good, first) = (takes_everything(5), std::sync::OnceLock::new());
    let server = Server::start(move |head| {
        if is(head, "put") {
            first.get_or_init(std::time::Instant::now);
        }
        let is_late = first.get().is_some_and(|put| put.elapsed() > Duration::from_secs(1));
        match head.split(' ').next() {
            Some("get") if is_late => answer(200, "", "their"),
            Some("get") => answer(200, "", "mine!"),
            _ => good(head),
        }
    })
    .await;
    let (store, mine) = (bucket(&server, "").await, Bytes::from_static(b"mine!"));
    let put = store.put_if_absent(&key("x"), mine, None).await;
    assert_eq!(put.unwrap(), Put::AlreadyThere);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_answer_that_an_upload_is_finished_may_take_longer_than_a_small_call() {
    if !is_inside("faults::the_answer_that_an_upload_is_finished_may_take_longer_than_a_small_call")
    {
        return;
    }
    let good = takes_everything(PART + 9);
    let server = Server::start(move |head| {
        let said = good(head);
        if !is(head, "post") || head.contains("?uploads") {
            return said;
        }
        let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", DONE.len());
        Answer::Slow(head, DONE, Duration::from_millis(50))
    })
    .await;
    let [call, idle, attempt] = [2, 10, 1].map(Duration::from_secs);
    let url = format!("s3://plums/p?endpoint={}", server.endpoint);
    let store = open(&url, Timeouts { call, idle, attempt }).await;
    upload(&store, PART + 9).await.unwrap();
    let ends = |head: &&String| is(head, "post") && !head.contains("?uploads");
    assert_eq!(server.heads().iter().filter(ends).count(), 1, "it is not asked for twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_with_a_put_that_is_under_way_is_tried_again() {
    if !is_inside("faults::a_conflict_with_a_put_that_is_under_way_is_tried_again") {
        return;
    }
    for size in [9, PART + 9] {
        let (first, good) = (AtomicUsize::new(0), takes_everything(size));
        let server = Server::start(move |head| {
            let ends = head.contains("if-none-match");
            let fails = ends && first.fetch_add(1, Ordering::SeqCst) == 0;
            if fails { refusal(409, "ConditionalRequestConflict") } else { good(head) }
        })
        .await;
        upload(&bucket(&server, "").await, size).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bytes_on_their_way_are_counted_before_their_part_is_stored() {
    if !is_inside("faults::bytes_on_their_way_are_counted_before_their_part_is_stored") {
        return;
    }
    let good = takes_everything(PART);
    let server =
        Server::start(
            move |head| {
                if is(head, "put") { Answer::Stall(String::new()) } else { good(head) }
            },
        )
        .await;
    let mut upload = bucket(&server, "").await.begin_upload(&key("up"), None).await.unwrap();
    let moved = upload.moved();
    upload.write(made(PART)).await.unwrap();
    testbed::until("some of it has left", async || (moved.count() > 0).then_some(())).await;
    assert!(moved.count() < u64::try_from(PART).unwrap(), "and the rest waits");
}

/// A bucket with this number of versions of an object, which may refuse to delete them.
async fn versions(many: usize, is_refused: bool, options: &str) -> (Server, Arc<dyn Store>) {
    let left = AtomicUsize::new(many);
    let server = Server::start(move |head| match head.split(' ').next() {
        Some("head") if left.load(Ordering::SeqCst) == 0 => answer(404, "", ""),
        Some("head") => answer(200, "x-amz-version-id: v1\r\n", ""),
        Some("delete") if is_refused && head.contains("versionid=") => refusal(403, "AccessDenied"),
        _ => {
            left.fetch_sub(1, Ordering::SeqCst);
            answer(204, "", "")
        }
    })
    .await;
    let store = bucket(&server, options).await;
    (server, store)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_older_version_comes_to_light_when_the_newest_is_deleted() {
    if !is_inside("faults::no_older_version_comes_to_light_when_the_newest_is_deleted") {
        return;
    }
    let deletes = |server: &Server| {
        server.heads().iter().filter(|head| is(head, "delete")).cloned().collect::<Vec<_>>()
    };
    let (server, store) = versions(2, false, "").await;
    store.delete(&key("x")).await.unwrap();
    let asked = deletes(&server);
    assert!(
        asked.len() == 2 && asked.iter().all(|head| head.contains("versionid=v1")),
        "{asked:?}"
    );

    let (server, store) = versions(1, true, "").await;
    store.delete(&key("x")).await.unwrap();
    assert_eq!(deletes(&server).len(), 2, "hidden, where versions must not be removed");

    // With object lock, the lock may be the cause of a refusal that gives no reason.
    let (server, store) = versions(1, true, "&lock=governance&lockDays=3").await;
    for _ in 0..2 {
        assert_eq!(store.delete(&key("x")).await.unwrap_err().reason(), "Locked");
    }
    // The permission is checked once, with a key that does not exist. The object is not hidden.
    let asked = deletes(&server);
    assert!(asked.len() == 3 && asked[1].contains("/x.absent?"), "{asked:?}");
    assert!(asked.iter().all(|head| head.contains("versionid=")), "{asked:?}");
}
