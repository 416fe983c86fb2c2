//! Google Cloud Storage and Azure with prepared answers: variables, retention and batches.

use std::sync::atomic::{AtomicBool, Ordering};

use archive::deleting::{hidden, log};
use archive::formats::layout::ArchivePath;
use archive::stores::Timeouts;
use jiff::Timestamp;

use crate::{
    canned::{Answer, Server, answer, refusal},
    child,
    s3::open,
    suite::key,
};

const DATE: &str = "Date: Tue, 24 Nov 2026 03:00:00 GMT\r\n";

fn run_with_azure(test: &str, server: &Server) {
    let variables = [
        ("AZURE_STORAGE_ENDPOINT", &*server.endpoint),
        ("AZURE_ALLOW_HTTP", "true"),
        ("AZURE_STORAGE_ACCOUNT_KEY", "cXVpbmNl"),
        ("AZURE_STORAGE_KEY_FILE", ""),
        ("AZURE_STORAGE_TOKEN", ""),
        ("AZURE_STORAGE_USE_EMULATOR", ""),
        ("AZURE_TIMEOUT", " "),
    ];
    child::run(&format!("cloud::{test}"), "az://testbed/plums", &variables);
}

/// Azure's answer to a batch, with this status for the first deletion.
fn batch(first: &str) -> Answer {
    let part = format!(
        "Content-Type: application/http\r\nContent-ID: 0\r\n\r\nHTTP/1.1 {first}\r\nA: b\r\n\r\n"
    );
    answer(
        202,
        "Content-Type: multipart/mixed; boundary=b\r\n",
        &format!("--b\r\n{part}\r\n--b--\r\n"),
    )
}

/// In the child: the clock can be read, and a locked object fails no work.
async fn retention_is_respected(url: &str) {
    let store = open(url, Timeouts::default()).await;
    let archive = ArchivePath::new("shop", "kv", "u1").unwrap();
    let now = archive::listing::log::now(&*store, &archive, Timestamp::UNIX_EPOCH).await.unwrap();
    assert_eq!(now.to_string(), "2026-11-24T03:00:00Z");
    assert_eq!(store.delete(&key("x")).await.unwrap_err().reason(), "Locked");
    log::delete(&*store, &[key("x")]).await.unwrap();
    assert_eq!(hidden::hint(&*store, &key("v1")).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retention_policy_of_google_is_a_lock() {
    if let Some(url) = child::inside() {
        return retention_is_respected(&url).await;
    }
    let server = Server::start(|head| match head.split(' ').next() {
        Some("head") => answer(404, DATE, ""),
        _ => refusal(403, "RetentionPolicyNotMet"),
    })
    .await;
    let variables = [
        ("GOOGLE_BASE_URL", &*server.endpoint),
        ("GOOGLE_ALLOW_HTTP", "true"),
        ("GOOGLE_BEARER_TOKEN", "quince"),
        ("GOOGLE_SKIP_SIGNATURE", "true"),
        ("GOOGLE_APPLICATION_CREDENTIALS", ""),
        ("GOOGLE_SERVICE_ACCOUNT_KEY", ""),
        ("SERVICE_ACCOUNT", ""),
    ];
    child::run("cloud::a_retention_policy_of_google_is_a_lock", "gs://plums", &variables);
    assert!(!server.heads().iter().any(|head| head.starts_with("put")));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_immutable_container_of_azure_is_a_lock() {
    if let Some(url) = child::inside() {
        return retention_is_respected(&url).await;
    }
    let server = Server::start(|head| match head.split(' ').next() {
        Some("head") => answer(404, DATE, ""),
        _ => batch("409 This operation is not permitted as the blob is immutable due to a policy."),
    })
    .await;
    run_with_azure("an_immutable_container_of_azure_is_a_lock", &server);
    assert!(!server.heads().iter().any(|head| head.starts_with("put")));
}

#[tokio::test(flavor = "multi_thread")]
async fn azure_gets_deletions_in_batches_and_again_after_a_lost_connection() {
    if let Some(url) = child::inside() {
        let keys: Vec<_> = (0..600).map(|number| key(&number.to_string())).collect();
        let outcomes = open(&url, Timeouts::default()).await.delete_many(&keys).await;
        return assert_eq!(outcomes, vec![Ok(()); 600]);
    }
    let is_first = AtomicBool::new(true);
    let server = Server::start(move |_| {
        let is_lost = is_first.swap(false, Ordering::SeqCst);
        if is_lost { Answer::Bytes(String::new()) } else { batch("404 The blob does not exist.") }
    })
    .await;
    run_with_azure("azure_gets_deletions_in_batches_and_again_after_a_lost_connection", &server);
    assert_eq!(server.heads().len(), 1 + 3);
}
