//! Finds the members of an etcd cluster and chooses one of them.

pub(crate) mod announced;
pub(crate) mod announced_cluster;
pub(crate) mod announcement_file;
pub(crate) mod choice;
pub(crate) mod cluster_info;
mod connection;
mod known;
pub(crate) mod source;

pub(crate) use connection::{EtcdConnection, TlsFiles};
pub(crate) use known::KnownMembers;
