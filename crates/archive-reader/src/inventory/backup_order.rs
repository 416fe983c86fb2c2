//! Orders the backups of archives that share a name.
//!
//! Within an archive the revision decides. Between archives, a backup comes before all that its writer has seen. Clocks
//! decide only where that leaves a choice.

use std::collections::BTreeMap;

use archive::layout::{ArchivePath, BackupId};
use archive::manifest::Follows;

use crate::inventory::backup::Backup;

struct Item<'a> {
    /// Its place in the order of the clocks.
    place: usize,
    backup: &'a Backup,
    follows: Option<&'a Follows>,
}

impl Item<'_> {
    /// The newest backup of an archive when this one began.
    fn found_in(&self, archive: &ArchivePath) -> Option<BackupId> {
        self.follows?.seen(archive.uid())?.backup
    }

    /// A writer has seen all lower IDs too, except those whose own writers found its backup.
    fn is_after(&self, other: &Item<'_>) -> bool {
        let Backup { archive, id, .. } = other.backup;
        let has_seen = self.follows.is_some_and(|follows| follows.has_backup(archive, *id));
        has_seen && other.found_in(&self.backup.archive) != Some(self.backup.id)
    }

    /// Sorts by ID. But after the clock went back, an unchanged etcd gets a lower ID than that of its last backup.
    fn rank(&self) -> (BackupId, bool, BackupId) {
        let id = self.backup.id;
        let found = self.found_in(&self.backup.archive);
        let higher = found.filter(|found| found.revision() == id.revision() && *found > id);
        (higher.unwrap_or(id), higher.is_some(), id)
    }
}

/// Corrects a list that is sorted by time, newest first. The backups of each name keep the places that they have.
pub fn newest_first<T>(by_time: Vec<T>, backup: impl Fn(&T) -> &Backup) -> Vec<T> {
    let mut names: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (place, backup) in by_time.iter().map(backup).enumerate() {
        let name = (backup.archive.namespace(), backup.archive.cluster());
        let follows = backup.follows.as_ref();
        names.entry(name).or_default().push(Item { place, backup, follows });
    }
    let mut new_places = BTreeMap::new();
    for items in names.into_values() {
        let places: Vec<_> = items.iter().map(|item| item.place).collect();
        new_places.extend(merge(items).into_iter().zip(places));
    }
    let mut moved: Vec<_> = new_places.into_values().zip(by_time).collect();
    moved.sort_by_key(|(place, _)| *place);
    moved.into_iter().map(|(_, one)| one).collect()
}

/// The places of the items of one name, newest first.
fn merge(items: Vec<Item<'_>>) -> Vec<usize> {
    let mut archives = oldest_first(items);
    let mut places = Vec::new();
    while let Some(archive) = with_newest(&archives) {
        let newest = archives.get_mut(archive).and_then(Vec::pop);
        places.extend(newest.map(|item| item.place));
    }
    places
}

fn oldest_first(items: Vec<Item<'_>>) -> BTreeMap<&ArchivePath, Vec<Item<'_>>> {
    let mut archives: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for item in items {
        let backup = item.backup;
        archives.entry(&backup.archive).or_default().push(item);
    }
    let has_namesakes = archives.len() > 1;
    for items in archives.values_mut() {
        if has_namesakes {
            items.sort_by_key(Item::rank);
        } else {
            items.sort_by_key(|item| item.backup.id);
        }
        // A backup whose manifest cannot be read is at least as late as the one before it.
        let mut before = None;
        for item in items {
            if !item.backup.has_manifest() {
                item.follows = before;
            }
            before = item.follows;
        }
    }
    archives
}

fn with_newest<'a>(archives: &BTreeMap<&'a ArchivePath, Vec<Item<'a>>>) -> Option<&'a ArchivePath> {
    let mut heads: Vec<_> = archives.values().filter_map(|items| items.last()).collect();
    heads.sort_by_key(|item| item.place);
    let is_followed = |item: &Item<'_>| {
        heads.iter().any(|other| other.place != item.place && other.is_after(item))
    };
    // All are followed only if an archive was deleted and written again.
    let newest: &'a Backup = heads.iter().find(|item| !is_followed(item)).or(heads.first())?.backup;
    Some(&newest.archive)
}
