//! What scenarios on a real Kubernetes share.
//!
//! ```text
//! Sandbox ── a namespace that is deleted with the scenario; its contents are printed after a failure
//!    └── TestCluster ── one Cluster: its object, its pods, its etcd
//!            └── Writer ── puts keys all the time and reads them back at the end
//! BackupStore ── a volume, or a Bucket in an S3 server that pods reach
//! WriteCounter ── counts the operator's write requests to the API server
//! operator ── the operator that all scenarios share
//! namespaced_operator ── an operator for one sandbox, from any images
//! ```
//!
//! Scenarios do not wait by sleeping. [`until`] polls a condition and names what was seen last when time is over. Every
//! poll and every call has a time limit.

mod backup_store;
pub mod bucket;
pub mod certificates;
pub mod cluster;
pub mod data;
mod dump;
pub mod fault_points;
mod http;
pub mod in_place;
pub mod namespaced_operator;
mod old_etcd;
pub mod operator;
mod pod;
pub mod protected;
mod sandbox;
mod strict_writer;
mod upgrade;
pub mod wait;
mod write_counter;
mod writer;

pub use backup_store::{BackupStore, backup_volume};
pub use bucket::Bucket;
pub use cluster::{ETCDCTL_TLS_FLAGS, ReadyCluster, TestCluster, away_from};
pub use http::get;
pub use old_etcd::{OldEtcd, OldEtcdSetup};
pub use pod::{
    fingerprints, in_url, ip_of, is_node_ready, is_ready, member_numbers, node_of, restarts, uids,
    wait_for_node,
};
pub use sandbox::Sandbox;
pub use strict_writer::{FAILED_WRITE, StrictWriter, Written};
pub use wait::{Poll, holds_for, until, within};
pub use write_counter::{WriteCounter, dispatched_requests};
pub use writer::Writer;

use std::time::Duration;

use anyhow::Result;

/// The field manager of what scenarios apply.
pub const MANAGER: &str = "etcd-operator-tests";

/// Selects the pods of the operator.
pub const OPERATORS: &str = "app.kubernetes.io/name=etcd-operator";
/// Selects the pods of backup sidecars.
pub const SIDECARS: &str = "app=etcd_backup_tool";
/// Selects the pods of members.
pub const MEMBERS: &str = "app=etcd,etcd_node";

/// The variable with the path of the program `cargo xtask`, for scenarios that run it.
pub const XTASK: &str = "ETCD_OPERATOR_XTASK";

/// Time limit of one request to Kubernetes.
const REQUEST: Duration = Duration::from_secs(20);

/// How long a scenario waits for a change of a small cluster on a busy machine with two cores. The limit is generous
/// and does not test speed.
pub const TIMEOUT: Duration = Duration::from_mins(3);

/// Runs one request to Kubernetes with a time limit.
pub async fn request<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T> {
    Ok(within("a request to Kubernetes", REQUEST, request).await??)
}
