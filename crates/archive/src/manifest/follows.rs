//! What a writer found under its cluster's name. This orders archives without a clock.
//!
//! A counter would not do. It starts again in an empty store, and once that store is copied to one with earlier
//! backups, those would have the higher numbers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    inventory::{Dated, Listing, LogEnd, StoredRun},
    layout::{ArchivePath, BackupId},
};

/// Keeps the manifest small whatever the store holds. Clocks order the archives beyond this number.
const MAX_ARCHIVES: usize = 1000;

/// The end of each archive of one name when a backup began, by UID. The backup is later than all of that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follows(BTreeMap<String, Seen>);

/// The end of one archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Seen {
    /// Its newest backup, if it had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupId>,
    /// The highest revision in its backups and its change log.
    pub revision: u64,
    /// Its backup or change with the latest date. This moves on even if the archive gets an etcd with lower revisions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Dated>,
    /// The end of its change log, which also moves on if a clock goes back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<LogEnd>,
    /// The writer has not listed its change log, which may go beyond `revision`.
    #[serde(default, rename = "logUnknown", skip_serializing_if = "std::ops::Not::not")]
    pub is_log_unknown: bool,
}

impl Follows {
    /// From the listing of one name. Only names of objects count, so it includes what the writer cannot read.
    pub fn of(listing: &Listing) -> Self {
        let mut follows = Self::default();
        for listed in &listing.backups {
            follows.add_backup(&listed.archive, listed.id);
        }
        for (archive, contents) in &listing.archives {
            let revision = contents.runs.iter().filter_map(last_change).max();
            let log = contents.log_end();
            if revision.is_some() || log.is_some() && follows.seen(archive.uid()).is_some() {
                let revision = revision.unwrap_or_default();
                let last = contents.last_dated();
                follows.add(archive, Seen { revision, last, log, ..Seen::default() });
            }
        }
        follows
    }

    /// Adds a backup.
    pub fn add_backup(&mut self, archive: &ArchivePath, id: BackupId) {
        let last = Some(id.into());
        self.add(
            archive,
            Seen { backup: Some(id), revision: id.revision(), last, ..Seen::default() },
        );
    }

    /// Adds a backup in a second store, whose change logs were not listed.
    pub fn add_copied_backup(&mut self, archive: &ArchivePath, id: BackupId) {
        self.add_backup(archive, id);
        if let Some(seen) = self.0.get_mut(archive.uid()) {
            seen.is_log_unknown = seen.log.is_none();
        }
    }

    /// `None` if the writer found nothing under this UID.
    pub fn seen(&self, uid: &str) -> Option<Seen> {
        self.0.get(uid).copied()
    }

    /// Whether the writer found this backup, or a newer one of its archive.
    pub fn has_backup(&self, archive: &ArchivePath, id: BackupId) -> bool {
        self.seen(archive.uid()).is_some_and(|seen| seen.backup >= Some(id))
    }

    /// The backup with the latest start among the newest of each archive.
    pub fn last_started(&self) -> Option<BackupId> {
        self.0.values().filter_map(|seen| seen.backup).max_by_key(BackupId::start)
    }

    /// The highest revision of all archives.
    pub fn highest_revision(&self) -> Option<u64> {
        self.0.values().map(|seen| seen.revision).max()
    }

    fn add(&mut self, archive: &ArchivePath, found: Seen) {
        if self.0.len() >= MAX_ARCHIVES && !self.0.contains_key(archive.uid()) {
            return;
        }
        let seen = self.0.entry(archive.uid().to_owned()).or_default();
        seen.backup = seen.backup.max(found.backup);
        seen.revision = seen.revision.max(found.revision);
        seen.last = seen.last.max(found.last);
        seen.log = seen.log.max(found.log);
    }
}

fn last_change(stored: &StoredRun) -> Option<u64> {
    let names = stored.run.pieces.iter().map(|piece| piece.name);
    names.filter(|name| !name.is_empty()).map(|name| name.last).max()
}
