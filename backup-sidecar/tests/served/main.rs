//! `serve` as it runs in Kubernetes: real etcd, real stores, mutual TLS.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "tests fail by panicking, and their futures need not be small"
)]

mod api;
mod both;
mod changed_spec;
mod client;
mod damaged_original;
mod ends;
mod failures;
mod families;
mod golden;
mod live;
mod locks;
mod lost;
mod rivals;
mod saved;
mod sidecar;
mod sources;
mod times;

#[path = "../commands/harness.rs"]
#[allow(dead_code, reason = "some of it is only for the other tests")]
mod harness;
