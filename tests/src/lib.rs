//! The library of the scenarios: a real Kubernetes on this machine, its faults, and the display of progress.
//!
//! `localkube` is what `cargo xtask kube` runs. The scenarios are in `tests/tests/` and run inside the control
//! namespace of that Kubernetes; they share `scenario`. `writer` puts keys for scenarios, demo and benchmarks,
//! and `watcher` follows them; `keys` compares keys before and after a restore;
//! `api_server` stores objects in an etcd as Kubernetes does.

pub mod api_server;
pub mod command;
pub mod keys;
pub mod localkube;
pub mod opt_out;
pub mod plugin;
pub mod previous_release;
pub mod progress;
pub mod restore_steps;
pub mod scenario;
pub mod watcher;
pub mod writer;
