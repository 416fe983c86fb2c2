//! The ranges in which the change log can restore every revision.

use archive::formats::layout::{ArchivePath, BackupId};
use jiff::Timestamp;
use serde::Serialize;

/// Consecutive revisions of one etcd, each of which can be restored from a backup and the changes after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Range {
    /// The folder of the cluster, with its backups and its change log.
    #[serde(skip)]
    pub archive: ArchivePath,
    /// The first revision, which is a backup's.
    pub first: u64,
    /// The last revision.
    pub last: u64,
    /// When the first backup was started.
    pub from: Timestamp,
    /// The last time in the range at which the change log has recorded etcd's revision.
    pub to: Timestamp,
    /// The backups that the range needs.
    pub backups: Vec<BackupId>,
}
