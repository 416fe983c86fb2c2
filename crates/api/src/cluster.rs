//! The `Cluster` with all fields of today's CRD.
//!
//! The types of the same names in [`crate::v1beta1`] are exhaustive, so they cannot grow. These describe the same API
//! version, and can. The status is in [`crate::current`].

#![allow(clippy::doc_markdown, reason = "kubectl explain prints the documentation as it is")]

mod restore;
#[cfg(feature = "crd")]
mod root;
mod spec;
mod tls;

pub use restore::{IfNoBackup, RestorePolicy};
#[cfg(feature = "crd")]
pub use root::Cluster;
pub use spec::ClusterSpec;
pub use tls::{PlainClients, TlsPolicy};
