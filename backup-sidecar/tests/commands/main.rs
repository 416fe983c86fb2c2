//! The commands, run as a person runs them, on real etcd and real stores.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "a test fails by panicking, and its futures need not be small"
)]

mod access;
mod at_rest;
mod attachments;
mod auth;
mod aws_files;
mod brought_files;
mod bumping;
mod copies;
mod damage;
mod data_dirs;
mod declined;
mod emptied;
mod encrypted;
mod endings;
mod errors;
mod exact;
mod exporting;
mod faults;
mod file_alarms;
mod files;
mod followed;
mod harness;
mod histories;
mod hold;
mod home;
mod interrupted;
mod key_drops;
mod known_damage;
mod kubeadm;
mod lagging;
mod lease_bursts;
mod leased;
mod log_kills;
mod log_refusals;
mod logged;
mod moments;
mod newest;
mod objects;
mod oversized;
mod overtaken;
mod pruning;
mod put_back;
mod put_back_guards;
mod quiet;
mod restored_histories;
mod reverting;
mod samples;
mod source;
mod succession;
mod surroundings;
mod taking;
mod tls;
mod typing;
mod ui;
mod undoing;
mod unreadable;
mod usage;
mod users;
mod verifying;
mod warnings;

#[path = "../../../crates/snapshot/tests/database/support/restored.rs"]
#[allow(dead_code, reason = "some of it is only for the other tests")]
mod restored;
