//! The interface between the operator and the backup sidecar: the configuration file of `etcd-backup-sidecar
//! serve`, and the answers of its API on [`crate::ports::SIDECAR`].
//!
//! Both are JSON. Fields are only added, never removed, so that the operator and the sidecar may be of different
//! releases.

mod backups;
mod config;
mod error;
mod moments;
mod orders;
pub mod paths;
mod status;

pub use backups::{BackupList, StoredBackup, store_identity};
pub use config::{Announcement, ClusterIdentity, SidecarConfig};
pub use error::ApiError;
pub use moments::{CheckedPoint, RestorePoint};
pub use orders::{BackupOrder, BackupRequest, RequestState};
pub use status::{
    ChangeLogReport, CopyReport, Failing, LogHole, LostBackups, ProtectionReport, RecentBackup,
    SidecarStatus,
};
