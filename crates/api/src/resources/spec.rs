//! The parts of a Cluster's spec.

pub(crate) mod adopt;
pub(crate) mod auth;
pub(crate) mod backup;
pub(crate) mod etcd;
pub(crate) mod jwt;
pub(crate) mod pod;
pub(crate) mod protection;
pub(crate) mod recovery;
pub(crate) mod restore;
pub(crate) mod restore_source;
pub(crate) mod retention;
pub(crate) mod self_hosted;
pub(crate) mod service;
pub(crate) mod storage;
pub(crate) mod stores;
pub(crate) mod tls;
