//! Checks the contract in `store.rs` with every store: memory, files, two real S3 servers and Azurite, and with
//! servers and connections that fail.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "tests fail by panicking, and their futures need not be small"
)]

mod addresses;
mod authority;
mod azurite;
mod batches;
mod child;
mod cloud;
mod credentials;
mod disk;
mod faults;
mod google_login;
mod hung;
mod leftovers;
mod minio;
mod odd;
mod paging;
mod proxies;
mod renewal;
mod s3;
mod suite;
mod throttling;
mod unconditional;
mod undeletion;

use std::sync::Arc;

use archive::stores::files::Files;
use archive::stores::objects::Objects;
use archive::stores::{Store, Timeouts};
use suite::Crash;
use testbed::canned;

#[tokio::test(flavor = "multi_thread")]
async fn memory_keeps_every_promise() {
    let store: Arc<dyn Store> = Arc::new(Objects::memory());
    suite::all(&store, Crash::LeavesNothing).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_keeps_every_promise() {
    let folder = tempfile::tempdir().unwrap();
    let store: Arc<dyn Store> =
        Arc::new(Files::open(folder.path(), Timeouts::default()).await.unwrap());
    suite::all(&store, Crash::LeavesParts).await;
}
