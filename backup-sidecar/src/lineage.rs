//! Relates this etcd to the earlier ones that a store knows.

pub(crate) mod ancestry;
pub(crate) mod compare;
pub(crate) mod continuity;
pub(crate) mod destination;
pub(crate) mod earlier;
pub(crate) mod earlier_database;
pub(crate) mod fingerprints;
pub(crate) mod log_boundary;
pub(crate) mod log_end;
pub(crate) mod log_start;
pub(crate) mod logged_keys;
mod owner;
pub(crate) mod present;
mod records;
pub(crate) mod rollback;
mod search;
pub(crate) mod succession;

pub(crate) use owner::Owner;
