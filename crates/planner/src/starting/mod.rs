//! Rules for a new Cluster: it creates a first member, or adopts a running etcd cluster.

pub(crate) mod adoption;
pub(crate) mod create;
