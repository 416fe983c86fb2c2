//! A store that throttles requests: each call waits and retries.

use std::sync::Arc;
use std::time::{Duration, Instant};

use archive::stores::retried::with_last_failure;
use archive::stores::{PART, Span, Store, Timeouts};
use bytes::Bytes;
use futures::TryStreamExt;
use tokio::sync::watch;

use crate::{
    canned::{Answer, Server, answer, refusal},
    faults::{is, is_inside, takes_everything, upload},
    s3::open,
    suite::key,
};

/// The default of a minute and a half is too long for a test.
const TIMEOUTS: Timeouts = Timeouts {
    call: Duration::from_secs(20),
    idle: Duration::from_secs(10),
    attempt: Duration::from_secs(5),
};
/// Longer than all retries of the SDK for a small call.
const BUSY: Duration = Duration::from_secs(8);
const LIST: &str = "<ListBucketResult><Contents><Key>p/v1/x</Key><Size>3</Size></Contents>\
                    </ListBucketResult>";

/// A server that throttles all requests for this time and then accepts everything. Responses to HEAD have no body.
async fn busy(busy: Duration, size: usize) -> (Server, Arc<dyn Store>) {
    let (start, good) = (Instant::now(), takes_everything(size));
    let server = Server::start(move |head| -> Answer {
        if start.elapsed() < busy {
            let is_bare = is(head, "head");
            return if is_bare { answer(503, "", "") } else { refusal(503, "SlowDown") };
        }
        match head.split(' ').next() {
            Some("get") if head.contains("list-type=2") => answer(200, "", LIST),
            Some("get") if head.contains("?uploads") => {
                answer(200, "", "<ListMultipartUploadsResult></ListMultipartUploadsResult>")
            }
            Some("get") => answer(200, "", "mine"),
            _ => good(head),
        }
    })
    .await;
    let store = open(&format!("s3://plums/p?endpoint={}", server.endpoint), TIMEOUTS).await;
    (server, store)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_call_outlasts_a_time_in_which_the_store_is_busy() {
    if !is_inside("throttling::every_call_outlasts_a_time_in_which_the_store_is_busy") {
        return;
    }
    let name = key("v1/x");
    let (listing, reading, looking, unfinished, putting, small, large) = tokio::join!(
        async { busy(BUSY, 3).await.1.list(&key("v1")).try_collect::<Vec<_>>().await.map(drop) },
        async { busy(BUSY, 4).await.1.get(&name, Span::ALL).await?.bytes(9).await.map(drop) },
        async {
            let head = busy(BUSY, 4).await.1.head(&name).await;
            if head == Err(archive::Error::NotFound(name.to_string())) {
                Ok(())
            } else {
                head.map(drop)
            }
        },
        async { busy(BUSY, 4).await.1.unfinished(&key("v1")).await.map(drop) },
        async {
            let mine = Bytes::from_static(b"mine");
            busy(BUSY, 4).await.1.put_if_absent(&name, mine, None).await.map(drop)
        },
        async { upload(&busy(BUSY, 9).await.1, 9).await.map(drop) },
        async { upload(&busy(BUSY, PART + 9).await.1, PART + 9).await.map(drop) },
    );
    for (what, outcome) in [
        ("listing", listing),
        ("reading", reading),
        ("looking", looking),
        ("the list of uploads", unfinished),
        ("putting", putting),
        ("a small upload", small),
        ("a large upload", large),
    ] {
        assert_eq!(outcome, Ok(()), "{what}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_stays_busy_is_given_up_after_the_stated_time() {
    if !is_inside("throttling::a_store_that_stays_busy_is_given_up_after_the_stated_time") {
        return;
    }
    let (_server, store) = busy(Duration::MAX, 3).await;
    let start = Instant::now();
    let refused = store.list(&key("v1")).try_collect::<Vec<_>>().await.unwrap_err();
    assert!(start.elapsed() > Duration::from_secs(15), "{:?}", start.elapsed());
    assert_eq!(refused.reason(), "Throttled");
    let sentence = refused.to_string();
    for words in ["throttling requests (SlowDown: said by a test, from s3://", ", for "] {
        assert!(sentence.contains(words), "{sentence}");
    }
    assert!(!sentence.contains("will be retried"), "{sentence}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_learns_the_answer_while_its_call_is_still_retried() {
    if !is_inside("throttling::a_caller_learns_the_answer_while_its_call_is_still_retried") {
        return;
    }
    let (_server, store) = busy(Duration::MAX, 4).await;
    let (name, (sender, mut last)) = (key("v1/x"), watch::channel(None));
    let put = store.put_idempotent(&name, Bytes::from_static(b"mine"), None);
    tokio::select! {
        done = with_last_failure(sender, put) => panic!("the call has ended: {done:?}"),
        changed = last.changed() => changed.unwrap(),
    }
    assert_eq!(last.borrow().as_deref(), Some("HTTP status 503"));
}
