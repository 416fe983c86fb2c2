//! The flags that several commands share, and the checked values that they stand for.

pub(crate) mod args;
pub(crate) mod at_rest;
pub(crate) mod attach;
pub(crate) mod config;
pub(crate) mod etcd_prefix;
pub(crate) mod etcdctl;
pub(crate) mod user;
