//! The change log with real etcd and real stores. The log contains every acknowledged write, also if a process is
//! killed, slow or unreachable.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "tests fail by panicking, and their futures need not be small"
)]

mod alone;
mod announced;
mod failures;
mod following;
mod handover;
mod large;
mod logged_keys;
mod members;
mod reading;
mod restores;
mod resuming;
mod scene;
mod served;
mod standalone;
mod store;
mod suspects;
mod users;
mod writer;

#[path = "../commands/harness.rs"]
#[allow(dead_code, reason = "some of it is only for the other tests")]
mod harness;

#[path = "../faults/proxy.rs"]
#[allow(dead_code, reason = "some of it is only for the other tests")]
mod proxy;

#[path = "../served/client.rs"]
#[allow(dead_code, reason = "some of it is only for the other tests")]
mod client;

#[path = "../served/sidecar.rs"]
#[allow(dead_code, reason = "some of it is only for the other tests")]
mod sidecar;
