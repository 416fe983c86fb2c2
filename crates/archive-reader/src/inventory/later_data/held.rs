//! The data that other data is compared with.

use archive::{
    internal::Ancestry,
    layout::{ArchivePath, BackupId},
    lineage::Lineage,
    manifest::Follows,
};
use jiff::Timestamp;

use crate::inventory::backup::Backup;

/// The data that is about to be restored or served.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Held {
    /// Its archive. Only archives of the same namespace and name count.
    pub archive: ArchivePath,
    /// The backup that it starts from.
    pub backup: Option<BackupId>,
    /// Its last revision.
    pub revision: u64,
    /// When it was last known to be etcd's state.
    pub time: Option<Timestamp>,
    /// What the writer of its backup has seen.
    pub follows: Option<Follows>,
    /// The history of its backup.
    pub lineage: Option<Lineage>,
    pub(crate) ancestry: Option<Ancestry>,
}

impl Held {
    /// No data at all, so that everything under the name is later.
    pub fn nothing(archive: &ArchivePath) -> Self {
        Self {
            archive: archive.clone(),
            backup: None,
            revision: 0,
            time: None,
            follows: None,
            lineage: None,
            ancestry: None,
        }
    }

    /// A backup without the change log.
    pub fn of_backup(backup: &Backup) -> Self {
        Self {
            archive: backup.archive.clone(),
            backup: Some(backup.id),
            revision: backup.id.revision(),
            time: Some(backup.id.start()),
            follows: backup.follows.clone(),
            lineage: backup.lineage.clone(),
            ancestry: backup.ancestry.clone(),
        }
    }
}
