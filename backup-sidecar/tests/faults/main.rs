//! Stores and members that fail in many ways: the program never reports success, and the next attempt works.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "tests fail by panicking, and their futures need not be small"
)]

mod archived;
mod behind_proxy;
mod copying;
mod credentials;
mod denied;
mod disk;
mod endless;
mod leader;
mod many;
mod odd;
mod proxy;
mod pruning;
mod reading;
mod rivals;
mod slow;
mod versions;
mod writing;

#[path = "../commands/harness.rs"]
#[allow(dead_code, reason = "some of it is only for the other tests")]
mod harness;
