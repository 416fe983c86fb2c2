//! The list of the selected clusters' backups, and the choice of the latest backup or of one by ID.
//!
//! A backup's ID is unique only within its archive.

use std::collections::BTreeSet;
use std::sync::Arc;

use archive::formats::layout::{ArchivePath, BackupId};

use crate::inventory::backup::{Backup, State};

/// Backups, newest first.
///
/// Within an archive, that is the order of their IDs. Between archives, the manifests record which backup came first.
/// Clocks decide only where those records leave a choice.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Catalog {
    /// All backups, including damaged ones.
    pub backups: Vec<Arc<Backup>>,
}

impl Catalog {
    /// The newest backup that is not known to be damaged.
    ///
    /// A backup that cannot be read now ([`State::Unread`]), for instance without its encryption key, is not skipped.
    /// The restore must fail then, because an older backup would silently lack data.
    pub fn latest(&self) -> Option<&Arc<Backup>> {
        self.backups.iter().find(|backup| !matches!(backup.state(), State::Damaged(_)))
    }

    /// The backup with this ID. Fails if there is none, or if several archives have one.
    pub fn by_id(&self, id: BackupId) -> archive::Result<&Arc<Backup>> {
        let mut found = self.backups.iter().filter(|backup| backup.id == id);
        match (found.next(), found.next()) {
            (Some(one), None) => Ok(one),
            (None, _) => Err(archive::Error::NotFound(format!("the backup {id}"))),
            (Some(one), Some(other)) => Err(archive::Error::BadInput(format!(
                "{id} exists under both UID {} and UID {}; specify the UID",
                one.archive.uid(),
                other.archive.uid()
            ))),
        }
    }

    /// The archives that have these backups.
    pub fn archives(&self) -> BTreeSet<ArchivePath> {
        self.backups.iter().map(|backup| backup.archive.clone()).collect()
    }
}
