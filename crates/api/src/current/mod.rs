//! The status of a `Cluster`, with all fields of today's CRD.
//!
//! [`crate::v1beta1::ClusterStatus`] is exhaustive, so it cannot grow. The copies here describe the same API version,
//! and can. All other types are those of [`crate::v1beta1`].

#![allow(clippy::doc_markdown, reason = "kubectl explain prints the documentation as it is")]

pub mod legacy;
mod modes;
mod records;
pub(crate) mod status;

#[cfg(feature = "crd")]
pub use crate::compat::cluster::Cluster;
pub use modes::{MemberModes, TlsMode};
pub use records::{
    BackupFailure, CredentialsRecord, DroppedChanges, LaterRecord, LostChanges, Records,
    RestoredInPlace, SeenRevision, StartRecord,
};
pub use status::ClusterStatus;
