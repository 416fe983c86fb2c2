//! What the backup sidecar reads and answers: its configuration file, the bodies of its HTTP routes, the JSON that its
//! commands print, and the files that it attaches to backups.
//!
//! The operator and the sidecar are of one release. But the sidecar of a paused or deleted Cluster is not replaced, so
//! the configuration file, the status and the requests for backups must stay readable across releases.

pub mod attachments;
pub(crate) mod backups;
pub(crate) mod checks;
pub(crate) mod client_settings;
pub(crate) mod config;
pub mod corruption;
pub(crate) mod error;
pub mod evidence;
pub(crate) mod key_drop;
pub mod later_data;
pub(crate) mod moments;
pub(crate) mod orders;
pub mod paths;
pub mod provenance;
pub(crate) mod report;
pub(crate) mod selection;
pub mod standalone;
pub(crate) mod status;
pub mod survey;
pub mod users;

pub use backups::{BackupList, StoredBackup, store_identity};
pub use checks::{Check, Checks, Finding};
pub use config::{Announcement, ClusterIdentity, SidecarConfig};
pub use error::ApiError;
pub use key_drop::{CountedBackup, KeyDropReport};
pub use moments::{CheckedPoint, RestorePoint};
pub use orders::{BackupOrder, BackupRequest, RequestState};
pub use report::{CheckResults, Report, StoreState};
pub use selection::answer::{Selected, Selection};
pub use selection::request::{Purpose, Wanted};
pub use status::{
    ChangeLogReport, CopyReport, Failing, LogHole, LostBackups, ProtectionReport, RecentBackup,
    SidecarStatus,
};
