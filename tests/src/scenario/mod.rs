//! What scenarios on a real Kubernetes share.
//!
//! ```text
//! Sandbox ── a namespace that is deleted with the scenario; its contents are printed after a failure
//!    └── TestCluster ── one Cluster: its object, its pods, its etcd
//!            └── Writer ── puts keys all the time and reads them back at the end
//! BackupStore ── a volume, or a Bucket in an S3 server that pods reach
//! WriteCounter ── counts the operator's write requests to the API server
//! operator ── the operator that all scenarios share
//! OwnOperator ── an operator for one sandbox, which the scenario may kill, stop and scale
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
pub mod exposed;
pub mod fault_points;
mod feature;
mod http;
pub mod in_place;
pub mod messages;
mod names;
pub mod namespaced_operator;
mod old_etcd;
pub mod operator;
mod own_operator;
mod pod;
pub mod production;
pub mod protected;
mod replicas;
mod resolve;
mod sandbox;
mod stalls;
pub mod storage_class;
mod strict_writer;
mod upgrade;
pub mod wait;
mod write_counter;
mod writer;

pub use backup_store::{BackupStore, backup_volume};
pub use bucket::Bucket;
pub use cluster::{ETCDCTL_TLS_FLAGS, ReadyCluster, TestCluster, away_from, preferring};
pub use http::get;
pub use names::{MANAGER, MEMBERS, OPERATORS, SIDECARS, XTASK};
pub use old_etcd::{OldEtcd, OldEtcdSetup};
pub use own_operator::{OwnOperator, keep_shared_operator_out};
pub use pod::{
    fingerprints, in_url, ip_of, is_node_ready, is_ready, member_numbers, node_of, restarts, uids,
    wait_for_node, wait_until_unreachable,
};
pub use sandbox::Sandbox;
pub use strict_writer::{FAILED_WRITE, StrictWriter, Written};
pub use wait::{Poll, TIMEOUT, holds_for, request, until, within};
pub use write_counter::{WriteCounter, dispatched_requests};
pub use writer::Writer;
