//! Where and how a database is written.

use std::fs::{File, OpenOptions};
use std::path::Path;

use super::stall::StallTimeout;
use crate::sources::OnProgress;

/// What happens to keys with leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leased {
    /// They stay.
    Keep,
    /// They stay, and [`DatabaseFile::moved_locks`](crate::DatabaseFile::moved_locks) is set.
    Check,
    /// They are left out, and so are the leases.
    Skip,
}

/// Where and how a database is written.
pub struct Destination<'a> {
    /// An existing folder without the files named below. The caller removes it.
    pub folder: &'a Path,
    /// Whether a rebuild keeps the revisions that the log supersedes.
    pub keep_revisions: bool,
    /// Whether retention is kept away from the backup for a day.
    pub pins: bool,
    /// How long the disk may stand still.
    pub stall_timeout: StallTimeout,
    /// Whether the caller will sync the file. Then its space is allocated first, and it goes to the disk during the
    /// download.
    pub is_durable: bool,
    /// If set, the log is appended to the snapshot, unless that makes it larger than this or a rebuild is
    /// faster. That saves a copy, but the file then lacks the trailing digest, without which etcdutl refuses it.
    pub append_up_to: Option<u64>,
    /// What happens to keys with leases.
    pub leased: Leased,
    /// Follows the download.
    pub on_progress: OnProgress<'a>,
}

impl<'a> Destination<'a> {
    /// The name of the database file.
    pub const SNAPSHOT: &'static str = "snapshot.db";
    /// The name of the new database during a rebuild.
    pub const REBUILT: &'static str = "rebuilt.db";
    /// The name of the folder with the log pieces during a rebuild.
    pub const LOG: &'static str = "log";

    /// A destination that pins the backup.
    pub fn new(folder: &'a Path, keep_revisions: bool, on_progress: OnProgress<'a>) -> Self {
        Self {
            folder,
            keep_revisions,
            pins: true,
            is_durable: false,
            append_up_to: None,
            leased: Leased::Keep,
            stall_timeout: StallTimeout::default(),
            on_progress,
        }
    }
}

impl std::fmt::Debug for Destination<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Destination").field("folder", &self.folder).finish_non_exhaustive()
    }
}

/// Only the owner may read the file: a database can hold all Secrets of a Kubernetes cluster.
pub(super) fn create(path: &Path) -> std::io::Result<File> {
    use std::os::unix::fs::OpenOptionsExt;
    OpenOptions::new().read(true).write(true).create(true).truncate(true).mode(0o600).open(path)
}
