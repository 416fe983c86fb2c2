//! The real program for each version of etcd, with good and damaged backups of real etcd.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "a test fails by panicking, and its futures need not be small"
)]

mod again;
mod alarms;
mod backup;
mod brought_files;
mod clients;
mod direct;
mod drill_ranges;
mod drills;
mod etcdutls;
mod file_alarms;
mod files;
mod gateway;
mod installed;
mod killed;
mod logged;
mod members;
mod moments;
pub(crate) mod network;
mod original;
mod owner;
mod program;
mod refused;
mod s3;
mod samples;
mod selection;
mod sidecar;
mod space;
mod standalone;
mod tokens;
mod versions;
mod warnings;
mod whole;
mod witnesses;
