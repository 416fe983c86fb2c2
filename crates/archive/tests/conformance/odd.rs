//! Stores that refuse checksums or conditional writes in different ways. The client detects a refusal once and
//! remembers it.

use archive::stores::{PART, Put};
use bytes::Bytes;

use crate::{
    canned::{Answer, Server, refusal},
    faults::{bucket, is, is_inside, takes_everything, upload, upload_to},
    suite::key,
};

const CHECKSUM: &str = "x-amz-checksum-";
const CONDITION: &str = "if-none-match: *";

type Minds = fn(&str) -> bool;

/// The errors with which stores refuse unknown features.
const WAYS: [(u16, &str); 5] = [
    (501, "NotImplemented"),
    (400, "InvalidArgument"),
    (400, "InvalidRequest"),
    (403, "SignatureDoesNotMatch"),
    (405, "MethodNotAllowed"),
];

/// A store that refuses the requests for which `minds` is true.
async fn minding(
    size: usize,
    way: (u16, &'static str),
    minds: impl Fn(&str) -> bool + Send + Sync + 'static,
) -> Server {
    let good = takes_everything(size);
    let say = move |head: &str| -> Answer {
        if minds(head) { refusal(way.0, way.1) } else { good(head) }
    };
    Server::start(say).await
}

fn is_part(head: &str) -> bool {
    is(head, "put") && head.contains("partnumber=")
}

fn count(server: &Server, is_meant: impl Fn(&str) -> bool) -> usize {
    server.heads().iter().filter(|head| is_meant(head)).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_refuses_checksums_gets_its_uploads_without() {
    if !is_inside("odd::a_store_that_refuses_checksums_gets_its_uploads_without") {
        return;
    }
    let minds: [(Minds, usize); 3] = [
        (|head| is_part(head) && head.contains(CHECKSUM), 3 * PART),
        (|head| head.contains(CHECKSUM), 3 * PART),
        (|head| head.contains(CHECKSUM), 9),
    ];
    for way in WAYS {
        for (minds, size) in minds {
            let server = minding(size, way, minds).await;
            let store = bucket(&server, "").await;
            upload(&store, size).await.unwrap();
            let refused = count(&server, minds);
            // Two parts are on their way at the same time.
            assert!((1..=2).contains(&refused), "{way:?}, {size} bytes: {refused}");
            let has_md5 = |head: &str| is(head, "put") && head.contains("content-md5: ");
            assert_eq!(count(&server, has_md5), size.div_ceil(PART), "{way:?}");

            upload_to(&store, "another", size).await.unwrap();
            assert_eq!(count(&server, minds), refused, "{way:?}: it is remembered");
        }
    }
}

/// Some proxies close the connection if a request has a checksum.
#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_closes_the_connection_on_checksums_gets_its_uploads_without() {
    if !is_inside("odd::a_store_that_closes_the_connection_on_checksums_gets_its_uploads_without") {
        return;
    }
    let (good, minds): (_, Minds) = (takes_everything(9), |head| head.contains(CHECKSUM));
    let closes = move |head: &str| {
        if minds(head) { Answer::Bytes(String::new()) } else { good(head) }
    };
    let server = Server::start(closes).await;
    let store = bucket(&server, "").await;
    upload(&store, 9).await.unwrap();
    let refused = count(&server, minds);
    assert!(refused > 0, "no checksum was sent");
    upload_to(&store, "another", 9).await.unwrap();
    assert_eq!(count(&server, minds), refused, "it is remembered");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_refuses_conditions_gets_its_objects_without() {
    if !is_inside("odd::a_store_that_refuses_conditions_gets_its_objects_without") {
        return;
    }
    for way in WAYS {
        for size in [9, PART + 9] {
            let server = minding(size, way, |head| head.contains(CONDITION)).await;
            upload(&bucket(&server, "").await, size).await.unwrap();
            let unconditional = |head: &str| {
                let ends = if size == 9 { "put" } else { "post" };
                is(head, ends) && !head.contains("?uploads") && !head.contains(CONDITION)
            };
            assert_eq!(count(&server, unconditional), 1, "{way:?}, {size} bytes");
            let has_checksum = |head: &str| is(head, "put") && head.contains(CHECKSUM);
            assert!(count(&server, has_checksum) > 0, "{way:?}: checksums are another matter");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_refuses_both_is_found_out_once() {
    if !is_inside("odd::a_store_that_refuses_both_is_found_out_once") {
        return;
    }
    let minds = |head: &str| head.contains(CHECKSUM) || head.contains(CONDITION);
    let good = takes_everything(4);
    let server = Server::start(move |head| match head.split(' ').next() {
        _ if minds(head) => refusal(400, "InvalidArgument"),
        Some("get") => crate::canned::answer(200, "", "mine"),
        _ => good(head),
    })
    .await;
    let store = bucket(&server, "").await;
    let put = store.put_if_absent(&key("x"), Bytes::from_static(b"mine"), None).await;
    assert_eq!(put, Ok(Put::Created));
    assert_eq!(count(&server, minds), 3, "with both, and with either");
    upload(&store, 4).await.unwrap();
    assert_eq!(count(&server, minds), 3, "it is remembered");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_url_says_is_not_tried_out() {
    if !is_inside("odd::what_the_url_says_is_not_tried_out") {
        return;
    }
    for size in [9, PART + 9] {
        let server = minding(size, WAYS[0], |_| false).await;
        let store = bucket(&server, "&checksums=false&conditionalWrites=false").await;
        upload(&store, size).await.unwrap();
        assert_eq!(count(&server, |head| head.contains(CHECKSUM) || head.contains(CONDITION)), 0);

        let server = minding(size, WAYS[0], |head| head.contains(CHECKSUM)).await;
        let refused = upload(&bucket(&server, "&checksums=true").await, size).await.unwrap_err();
        assert_eq!(refused.reason(), "Unsupported", "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_for_another_reason_is_reported_as_it_was() {
    if !is_inside("odd::a_refusal_for_another_reason_is_reported_as_it_was") {
        return;
    }
    let server = minding(9, (403, "AccessDenied"), |head| is(head, "put")).await;
    let store = bucket(&server, "").await;
    let refused = upload(&store, 9).await.unwrap_err().to_string();
    assert!(refused.contains("s3:PutObject"), "{refused}");
    let server = minding(9, (400, "BadDigest"), |head| is(head, "put")).await;
    upload(&bucket(&server, "").await, 9).await.unwrap_err();
    assert_eq!(count(&server, |head| is(head, "put")), 1, "damage on the way is no such refusal");
}
