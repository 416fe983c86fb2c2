//! Describes the data of a restore, so that [`later`](crate::later) can search the stores for anything later.

use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::lineage::Lineage;
use archive::formats::manifest::{Ancestry, Follows};
use jiff::Timestamp;

use crate::inventory::backup::Backup;

/// The data that is about to be restored or served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// Its archive. It is compared only with archives of the same namespace and cluster name.
    pub archive: ArchivePath,
    /// The backup that it starts from.
    pub backup: Option<BackupId>,
    /// Its last revision.
    pub revision: u64,
    /// When it was last known to be etcd's state.
    pub time: Option<Timestamp>,
    /// How far each archive of the name went when its backup began, if the manifest records that.
    pub follows: Option<Follows>,
    /// The etcds that were backed up under the name before this one, if the manifest records them.
    pub lineage: Option<Lineage>,
    /// The clusters whose data it began from, or whose data the user has given up, if the manifest records them.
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

    /// The data of this backup alone, without any changes from the change log.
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

    /// Whether the clocks put this data before `time`. Data without a time is before everything.
    pub(super) fn is_dated_before(&self, time: Timestamp) -> bool {
        self.time.is_none_or(|held_time| held_time < time)
    }
}
