//! What reconciles: Clusters, Backups, their deletion, and restores in place.

pub mod backoff;
pub mod backup;
pub mod cluster;
pub mod context;
pub mod decision;
pub mod deletion;
pub mod earlier_data;
pub mod etcd_restore;
pub mod evidence;
pub mod freeze;
pub mod frozen_users;
pub mod instance_label;
pub mod memory;
pub mod observation;
pub mod other_operator;
pub mod pod_shutdown;
pub mod progress;
pub mod report;
pub mod slots;
pub mod staggered_start;
pub mod waiting_pods;
