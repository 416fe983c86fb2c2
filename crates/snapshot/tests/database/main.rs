//! Reading, checking and building etcd's database. These tests are one binary, so that `support` is optimized only once.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "tests fail by panicking, and their futures need not be small"
)]

mod alarms;
mod append;
mod build;
mod damage;
mod key_sample;
mod memory;
mod random;
mod real_etcd;
mod rebuild;
#[allow(dead_code, reason = "the tests of the sidecar share a part of it")]
mod support;
