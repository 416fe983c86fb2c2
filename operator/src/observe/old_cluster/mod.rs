//! Calls the running etcd that a Cluster adopts or copies.

pub mod copy_source;
pub mod obstacle;
pub mod old_members;
