//! The ranges in which the change log can restore every revision.

use archive::layout::{ArchivePath, BackupId};
use jiff::Timestamp;
use serde::Serialize;

/// Revisions without a gap, in one history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Range {
    /// The archive.
    #[serde(skip)]
    pub archive: ArchivePath,
    /// The first revision, which is a backup's.
    pub first: u64,
    /// The last revision.
    pub last: u64,
    /// When the first backup was started.
    pub from: Timestamp,
    /// The time of the last mark.
    pub to: Timestamp,
    /// The backups that the range needs.
    pub backups: Vec<BackupId>,
}
