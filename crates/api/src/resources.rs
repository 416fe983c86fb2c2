//! The custom resources `Cluster`, `Backup` and `EtcdRestore`.
//!
//! `cluster.rs` has the Cluster, and `spec` and `status` its parts. `rules` has what admission checks, and `crd` generates the CRDs.
//! `kubectl explain` prints the documentation of each field, so it addresses the person who writes a manifest.

#![allow(clippy::doc_markdown, reason = "kubectl explain prints the documentation as it is")]

pub(crate) mod backup;
pub(crate) mod cluster;
#[cfg(feature = "crd")]
pub mod crd;
#[cfg(feature = "crd")]
mod defaults;
pub mod duration;
pub(crate) mod etcd_restore;
pub(crate) mod pinned_backup;
pub mod quantity;
#[cfg(feature = "crd")]
pub(crate) mod rules;
pub mod spec;
pub mod status;

#[cfg(feature = "crd")]
pub use backup::Backup;
pub use backup::{BackupPhase, BackupSpec, BackupStatus, DeletionPolicy};
#[cfg(feature = "crd")]
pub use cluster::Cluster;
pub use cluster::ClusterSpec;
#[cfg(feature = "crd")]
pub use etcd_restore::EtcdRestore;
pub use etcd_restore::{
    EtcdRestorePhase, EtcdRestoreSpec, EtcdRestoreStatus, InPlaceRestoreStatus, SelectedData,
};
pub use pinned_backup::PinnedBackup;

/// API group.
pub const GROUP: &str = "etcd.coreos.com";

/// Version within [`GROUP`].
pub const VERSION: &str = "v1beta1";

/// Kind of the cluster resource.
pub const CLUSTER_KIND: &str = "Cluster";
