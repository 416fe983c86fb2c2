//! Orders the backups of clusters that share a name, even if their clocks were wrong.
//!
//! Within an archive the backup ID decides, which sorts by revision and then by start time. Between archives, revisions
//! mean nothing. So a backup is later than all that its writer has seen ([`Follows`]). Clocks decide only where these
//! records leave a choice.

use std::collections::BTreeMap;

use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Follows;

use crate::inventory::backup::Backup;

/// A backup with the facts that order it.
struct OrderedBackup<'a> {
    /// Its index in the input, which is newest first by the clocks.
    position: usize,
    backup: &'a Backup,
    /// What its writer has seen.
    follows: Option<&'a Follows>,
}

impl OrderedBackup<'_> {
    /// The newest backup that `archive` had when this backup began.
    fn newest_seen_in(&self, archive: &ArchivePath) -> Option<BackupId> {
        self.follows?.seen(archive.uid())?.backup
    }

    /// Whether the records show that this backup was taken after `other`, which is in another archive.
    ///
    /// Having seen a backup counts as having seen all lower IDs of its archive. But a lower ID can be written later, so
    /// `other` is not earlier if its own record names `self`.
    fn is_after(&self, other: &OrderedBackup<'_>) -> bool {
        let Backup { archive, id, .. } = other.backup;
        let has_seen_other = self.follows.is_some_and(|follows| follows.has_backup(archive, *id));
        let is_seen_by_other = other.newest_seen_in(&self.backup.archive) == Some(self.backup.id);
        has_seen_other && !is_seen_by_other
    }

    /// The key that sorts the backups of one archive, oldest first. It normally follows the ID.
    ///
    /// After the clock went back, a backup of an unchanged etcd gets a lower ID than the previous backup. It then sorts
    /// directly after that previous backup.
    fn sort_key(&self) -> (BackupId, bool, BackupId) {
        let id = self.backup.id;
        let previous = self.newest_seen_in(&self.backup.archive);
        let higher_previous =
            previous.filter(|previous| previous.revision() == id.revision() && *previous > id);
        let has_clock_gone_back = higher_previous.is_some();
        (higher_previous.unwrap_or(id), has_clock_gone_back, id)
    }
}

/// Corrects a list that is sorted by time, newest first, with what the manifests record about the order. A backup swaps
/// positions only with backups of the same cluster name.
pub fn newest_first<T>(by_time: Vec<T>, backup: impl Fn(&T) -> &Backup) -> Vec<T> {
    let mut names: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (position, backup) in by_time.iter().map(backup).enumerate() {
        let name = (backup.archive.namespace(), backup.archive.cluster());
        let follows = backup.follows.as_ref();
        names.entry(name).or_default().push(OrderedBackup { position, backup, follows });
    }
    let mut old_to_new = BTreeMap::new();
    for items in names.into_values() {
        let positions: Vec<_> = items.iter().map(|item| item.position).collect();
        // The n-th newest backup moves to the n-th of this name's positions.
        old_to_new.extend(merge(items).into_iter().zip(positions));
    }
    // The map has every old position, so its values line up with the input.
    let mut moved: Vec<_> = old_to_new.into_values().zip(by_time).collect();
    moved.sort_by_key(|(position, _)| *position);
    moved.into_iter().map(|(_, element)| element).collect()
}

/// Merges the archives of one name. Returns the input positions of their backups, newest backup first.
fn merge(items: Vec<OrderedBackup<'_>>) -> Vec<usize> {
    let mut archives = by_archive_oldest_first(items);
    let mut positions = Vec::new();
    while let Some(archive) = archive_with_newest(&archives) {
        let newest = archives.get_mut(archive).and_then(Vec::pop);
        positions.extend(newest.map(|item| item.position));
    }
    positions
}

fn by_archive_oldest_first(
    items: Vec<OrderedBackup<'_>>,
) -> BTreeMap<&ArchivePath, Vec<OrderedBackup<'_>>> {
    let mut archives: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for item in items {
        let backup = item.backup;
        archives.entry(&backup.archive).or_default().push(item);
    }
    let is_name_shared = archives.len() > 1;
    for items in archives.values_mut() {
        // The merge compares only the last backup of each archive. That must be the one with the latest record, even if
        // the clock went back. A single archive is compared with nothing, and keeps the plain order of its IDs.
        if is_name_shared {
            items.sort_by_key(OrderedBackup::sort_key);
        } else {
            items.sort_by_key(|item| item.backup.id);
        }
        // A backup whose manifest cannot be read has seen at least as much as the backup before it.
        let mut previous_record = None;
        for item in items {
            if !item.backup.has_manifest() {
                item.follows = previous_record;
            }
            previous_record = item.follows;
        }
    }
    archives
}

/// The archive whose *head*, its last remaining backup, is the newest. The clocks choose among the heads that no other
/// head is recorded to come after. `None` if no backups remain.
fn archive_with_newest<'a>(
    archives: &BTreeMap<&'a ArchivePath, Vec<OrderedBackup<'a>>>,
) -> Option<&'a ArchivePath> {
    let mut heads: Vec<_> = archives.values().filter_map(|items| items.last()).collect();
    heads.sort_by_key(|item| item.position);
    let has_later_head = |item: &OrderedBackup<'_>| {
        heads.iter().any(|other| other.position != item.position && other.is_after(item))
    };
    // The records form a cycle only if an archive was deleted and written again. The clocks decide then.
    let newest: &'a Backup =
        heads.iter().find(|item| !has_later_head(item)).or(heads.first())?.backup;
    Some(&newest.archive)
}
