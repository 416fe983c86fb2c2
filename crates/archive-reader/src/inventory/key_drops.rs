//! Finds the backups in which most keys have vanished, from the counts in the manifests.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::sidecar_protocol::CountedBackup;
use archive::formats::layout::{ArchivePath, BackupId};
use jiff::Timestamp;

use crate::base::cluster_name::has_same_name;
use crate::inventory::backup::Backup;

/// In a small etcd, a few expired leases can halve the number of keys.
const FEWEST_VANISHED_KEYS: u64 = 100;

/// A backup that has under half the keys of the one before, and at least 100 fewer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyDrop {
    /// The backup that still has the keys.
    pub earlier: KeyCount,
    /// The backup that lacks them.
    pub later: KeyCount,
    /// Whether `later` records that no backup came between them. If retention has deleted one, the drop may be older.
    pub is_consecutive: bool,
}

/// A good backup whose keys were counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyCount {
    /// The folder of its UID.
    pub archive: ArchivePath,
    /// Its ID.
    pub id: BackupId,
    /// The number of its keys.
    pub keys: u64,
}

impl KeyCount {
    /// `None` if the backup is damaged or unreadable, or if its manifest has no count.
    pub fn of(backup: &Backup) -> Option<Self> {
        let keys = backup.live_keys.filter(|_| backup.is_good())?;
        Some(Self { archive: backup.archive.clone(), id: backup.id, keys })
    }

    /// Whether it describes this backup. An ID is unique only within its archive.
    pub fn is(&self, backup: &Backup) -> bool {
        self.id == backup.id && self.archive == backup.archive
    }
}

impl From<&KeyCount> for CountedBackup {
    fn from(KeyCount { archive, id, keys }: &KeyCount) -> Self {
        let cluster_uid = archive.uid().to_owned();
        Self { id: id.to_string(), cluster_uid, revision: id.revision(), keys: *keys }
    }
}

/// All drops among these backups, which are newest first.
///
/// Each backup is compared with the one that was taken before it in its archive. An emptied or restored etcd begins
/// another archive, so the first backup of an archive is compared with the last one of the archive that ended before
/// it. Backups without a [`KeyCount`] are skipped, so that they neither cause a drop nor hide one.
pub fn key_drops<'a>(newest_first: impl IntoIterator<Item = &'a Backup>) -> Vec<KeyDrop> {
    let counted: Vec<_> =
        newest_first.into_iter().filter(|it| it.is_good() && it.live_keys.is_some()).collect();
    let mut archives: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (position, backup) in counted.iter().enumerate() {
        archives.entry(&backup.archive).or_default().push((position, *backup));
    }
    for backups in archives.values_mut() {
        backups.sort_by_key(|(_, backup)| order_taken(backup));
    }
    let mut drops = Vec::new();
    for (archive, backups) in &archives {
        let oldest = backups.iter().map(|(position, _)| *position).max().unwrap_or_default();
        let older = counted.iter().skip(oldest + 1).find(|it| has_same_name(&it.archive, archive));
        // An archive that went on is of another running cluster, which may be much larger.
        let ended = older
            .and_then(|older| archives.get(&older.archive))
            .filter(|backups| backups.iter().all(|(position, _)| *position > oldest));
        let predecessor = ended.and_then(|backups| backups.last());
        let pairs = predecessor.into_iter().chain(backups);
        let pairs = pairs.clone().zip(pairs.skip(1));
        drops.extend(pairs.filter_map(|((_, earlier), (_, later))| between(earlier, later)));
    }
    drops
}

fn between(earlier_backup: &Backup, later_backup: &Backup) -> Option<KeyDrop> {
    let (earlier, later) = (KeyCount::of(earlier_backup)?, KeyCount::of(later_backup)?);
    let vanished = earlier.keys.saturating_sub(later.keys);
    let is_consecutive = highest_seen(later_backup, &earlier.archive) == Some(earlier.id);
    let is_drop = vanished > later.keys && vanished >= FEWEST_VANISHED_KEYS;
    is_drop.then_some(KeyDrop { earlier, later, is_consecutive })
}

/// Sorts an archive's backups, oldest first. After etcd has gone back, a backup follows the higher one that it has seen.
fn order_taken(backup: &Backup) -> (BackupId, bool, Timestamp) {
    let higher = highest_seen(backup, &backup.archive).filter(|seen| *seen > backup.id);
    (higher.unwrap_or(backup.id), higher.is_some(), backup.id.start())
}

pub(super) fn highest_seen(backup: &Backup, archive: &ArchivePath) -> Option<BackupId> {
    backup.follows.as_ref()?.seen(archive.uid())?.backup
}
