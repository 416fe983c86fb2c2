//! The real program with real etcd processes and with misbehaving peers.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "a test fails by panicking, and its futures need not be small"
)]

mod arguments;
mod harness;
mod joining;
mod misbehaving;
mod mixed_schemes;
mod ownership;
mod states;
mod without_proxy;
