//! Azure Blob Storage, as its emulator Azurite behaves.

use archive::stores::{Span, Timeouts};
use bytes::Bytes;
use futures::TryStreamExt;
use testbed::azurite::{ACCOUNT, Server};

use crate::{
    child,
    s3::open,
    suite::{self, Crash, key},
};

async fn run(test: &str, more: &[(&str, &str)]) {
    let server = Server::with_container("plums").await;
    let environment = server.environment();
    let environment = environment.each_ref().map(|(name, value)| (*name, value.as_str()));
    let url = format!("az://{ACCOUNT}/plums/deep/down");
    child::run(&format!("azurite::{test}"), &url, &[&environment, more].concat());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "runs with --all"]
async fn azurite_keeps_every_promise() {
    let Some(url) = child::inside() else { return run("azurite_keeps_every_promise", &[]).await };
    let store = open(&url, Timeouts::default()).await;
    // Azure does not list uncommitted blocks, and removes them after a week.
    suite::all(&store, Crash::LeavesNothing).await;
    suite::the_clock_is_read_without_a_write(&store).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "runs with --all"]
async fn a_wrong_key_is_reported_as_such() {
    let Some(url) = child::inside() else {
        let wrong = [("AZURE_STORAGE_ACCOUNT_KEY", "Z3Vlc3NlZA==")];
        return run("a_wrong_key_is_reported_as_such", &wrong).await;
    };
    let (store, name) = (open(&url, Timeouts::default()).await, key("v1/x"));
    for error in [
        store.list(&key("v1")).try_collect::<Vec<_>>().await.unwrap_err(),
        store.get(&name, Span::ALL).await.unwrap_err(),
        store.put_if_absent(&name, Bytes::new(), None).await.unwrap_err(),
        store.delete(&name).await.unwrap_err(),
    ] {
        assert_eq!(error.reason(), "Credentials", "{error}");
        assert!(!error.to_string().contains('<'), "{error}");
    }
}
