//! What `etcd-restore-init` and the operator tell each other: whose data a volume must hold, the results of a restore and
//! of a drill, and whether a member's preStop hook may let etcd stop.

pub mod data_owner;
pub mod drill;
pub mod pre_stop;
pub mod restore_report;
