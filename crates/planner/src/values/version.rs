//! Versions of etcd, and which of them this operator runs.

pub use etcd_version::{DEFAULT, LOWEST, ParseError, Version};
