//! A real Kubernetes on this machine: API server, controllers, scheduler, kubelets, containers, DNS,
//! service addresses, volumes, with one to three nodes in network namespaces of their own.
//!
//! [`up()`] and [`down`] start and end it; there is one per machine, owned by the checkout that started it. Scenarios
//! run inside its control namespace, find it by [`LocalKube::attach`] and inject [faults]. Nothing in it can reach, or
//! be reached from, anything outside of the machine.

pub mod age;
mod built;
pub mod cache;
mod cgroup;
mod checkout;
mod conda;
mod control_plane;
pub(crate) mod error;
pub mod etcd_alerts;
pub mod faults;
mod files;
mod handle;
pub mod images;
mod import;
mod kubectl;
pub mod layout;
mod lock;
mod network;
pub mod node;
mod node_config;
pub mod npm;
pub mod packages;
pub mod patroni;
mod pki;
pub mod process;
pub mod programs;
pub mod provisioner;
mod spare_cpu;
mod state;
pub mod status;
pub mod stores;
mod teardown;
pub mod tools;
pub(crate) mod toolset;
mod up;

pub use checkout::workspace;
pub use error::Error;
pub use faults::ProcessFault;
pub use handle::LocalKube;
pub use kubectl::Kubectl;
pub use layout::Node;
pub use spare_cpu::SpareCpu;
pub use state::State;
pub use up::{down, load, up, up_with};
