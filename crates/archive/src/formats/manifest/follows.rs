//! What a writer found under its cluster's name. This orders archives without a clock.
//!
//! A counter would not do. It starts again in an empty store, and once that store is copied to one with earlier
//! backups, those would have the higher numbers.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::formats::{
    layout::{ArchivePath, BackupId},
    log::{PieceName, RunId},
};

/// Keeps the manifest small whatever the store holds. Clocks order the archives beyond this number.
const MAX_ARCHIVES: usize = 1000;

/// The end of each archive of one name when a backup began, by UID. The backup is later than all of that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follows(BTreeMap<String, Seen>);

/// The end of one archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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

/// The date and the revision in the name of a backup or a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dated {
    /// By the clock of its writer.
    pub time: Timestamp,
    /// Its last revision.
    pub revision: u64,
}

impl From<BackupId> for Dated {
    fn from(id: BackupId) -> Self {
        Self { time: id.start(), revision: id.revision() }
    }
}

impl From<PieceName> for Dated {
    fn from(name: PieceName) -> Self {
        Self { time: name.time, revision: name.last }
    }
}

/// The end of a change log. Runs sort in the order in which they began, whatever the clocks say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    /// The last run.
    pub run: RunId,
    /// That run's last revision, if it has a piece.
    pub revision: Option<u64>,
}

impl Follows {
    /// Adds a backup.
    pub fn add_backup(&mut self, archive: &ArchivePath, id: BackupId) {
        let last = Some(id.into());
        self.add(
            archive,
            Seen { backup: Some(id), revision: id.revision(), last, ..Seen::default() },
        );
    }

    /// Adds a backup in the copy, whose change logs were not listed.
    pub fn add_copied_backup(&mut self, archive: &ArchivePath, id: BackupId) {
        self.add_backup(archive, id);
        if let Some(seen) = self.0.get_mut(archive.uid()) {
            seen.is_log_unknown = seen.log.is_none();
        }
    }

    /// Notes that the copy may have more of this archive's change log than was listed.
    pub fn set_log_unknown(&mut self, uid: &str) {
        if let Some(seen) = self.0.get_mut(uid) {
            seen.is_log_unknown = true;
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

    pub(crate) fn add(&mut self, archive: &ArchivePath, found: Seen) {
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
