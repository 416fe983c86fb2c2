//! Sorts everything below a folder into archives, backups and runs, from one listing.
//!
//! Nothing is left out because it cannot be used. `archive_reader::Inventory` adds the manifests.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;

use super::catalogue::{self, Folder, Listed};
use crate::{
    base::key::Key,
    error::Result,
    formats::{
        layout::{ArchivePath, BackupId, Kind, ObjectPath},
        lineage::Marker,
        log::{self, Run, Step},
        manifest::{Follows, Seen},
    },
    stores::Store,
};

mod runs;
mod usability;

pub use crate::formats::manifest::follows::{Dated, LogEnd};
use runs::RunCollector;
pub use runs::StoredRun;
pub use usability::{Obstacle, Usability};

/// Archives whose runs are read concurrently.
const CONCURRENT_ARCHIVES: usize = 4;

/// The selected archives of one store.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// The backups that have a manifest, newest first: by revision within an archive, and by time between archives.
    pub backups: Vec<Listed>,
    /// Every archive that has an object, even if it has no backup.
    pub archives: BTreeMap<ArchivePath, Contents>,
}

/// What an archive holds besides its committed backups.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contents {
    /// The starts of the backups that have data but no manifest. Their state is [`Usability::Incomplete`].
    pub incomplete: Vec<Timestamp>,
    /// The runs of its change log in every state, oldest first.
    pub runs: Vec<StoredRun>,
    /// The pieces that a verification has found damaged.
    pub damaged_pieces: BTreeSet<Step>,
    /// Whether another cluster of this name was backed up at the same time, see [`ArchivePath::concurrent`].
    pub is_concurrent: bool,
    /// The folders whose objects are missing from this listing, see [`Store::skipped_folders`].
    pub unreadable_folders: Vec<Key>,
    /// The backup with the latest start. Backups sort by revision, so this differs from the newest if etcd went back to
    /// a lower revision, for example by a restore.
    pub last_started: Option<BackupId>,
    /// The stored results of comparing this archive's etcd with earlier ones of the same name, see [`crate::formats::lineage`].
    pub markers: BTreeSet<Marker>,
}

impl Contents {
    /// The last run and its highest revision. `None` without a change log.
    pub fn log_end(&self) -> Option<LogEnd> {
        let last = &self.runs.last()?.run;
        let revision = last.pieces.iter().map(|piece| piece.name.last).max();
        Some(LogEnd { run: last.id, revision })
    }

    /// The backup or the change with the latest date, whatever its revision.
    pub fn last_dated(&self) -> Option<Dated> {
        let pieces = self.runs.iter().flat_map(|stored| &stored.run.pieces).map(|piece| piece.name);
        let changes = pieces.filter(|name| !name.is_empty()).map(Dated::from);
        changes.chain(self.last_started.map(Dated::from)).max()
    }

    /// The damaged pieces that still exist. The record of damage stays when its piece is deleted.
    pub fn stored_damage(&self) -> impl Iterator<Item = Step> {
        self.damaged_pieces.iter().copied().filter(|step| self.has(step))
    }

    /// Whether one of the [signed runs](Self::signed_runs) has this piece.
    pub fn has(&self, step: &Step) -> bool {
        let mut runs = self.signed_runs().filter(|stored| stored.run.id == step.run);
        runs.any(|stored| {
            stored.run.pieces.binary_search_by_key(&step.piece, |piece| piece.name).is_ok()
        })
    }

    /// All runs except the unsigned ones. Without encryption keys, no run counts as unsigned.
    pub fn signed_runs(&self) -> impl Iterator<Item = &StoredRun> {
        self.runs.iter().filter(|stored| stored.usability != Usability::Unsigned)
    }

    /// The signed runs as [`crate::listing::log::list`] returns them: a run has an `info` only if its `run.json` is readable.
    pub fn listed_runs(&self) -> Vec<Run> {
        self.signed_runs().map(StoredRun::as_listed).collect()
    }
}

impl Follows {
    /// Records where each archive in the listing of one cluster name ends. A new backup stores this in its manifest, to
    /// show without a clock that it is later than all of that. Only names of objects are used, so unreadable and
    /// unsigned data is included.
    pub fn of(listing: &Listing) -> Self {
        let mut follows = Self::default();
        for listed in &listing.backups {
            follows.add_backup(&listed.archive, listed.id);
        }
        for (archive, contents) in &listing.archives {
            let revision = contents.runs.iter().filter_map(last_changed_revision).max();
            let log = contents.log_end();
            let has_backup = follows.seen(archive.uid()).is_some();
            // An archive with neither changes nor a backup holds no data, and is left out. With a backup, even a log
            // without changes is recorded, or a reader would take that log for one that was written later.
            if revision.is_some() || (log.is_some() && has_backup) {
                let revision = revision.unwrap_or_default();
                let last = contents.last_dated();
                // `add` keeps the higher value of each field, so this does not lower what the backups have recorded.
                follows.add(archive, Seen { revision, last, log, ..Seen::default() });
            }
        }
        follows
    }
}

fn last_changed_revision(stored: &StoredRun) -> Option<u64> {
    let names = stored.run.pieces.iter().map(|piece| piece.name);
    names.filter(|name| !name.is_empty()).map(|name| name.last).max()
}

/// Lists the folder once, and reads the `run.json` of each run. Fails only if the store as a whole fails.
pub async fn list(
    store: &dyn Store,
    folder: &Key,
    is_selected: &(dyn Fn(&ArchivePath) -> bool + Sync),
) -> Result<Listing> {
    let Listing { backups, archives } = list_names(store, folder, is_selected).await?;
    let reads: Vec<_> = archives
        .into_iter()
        .map(|(archive, contents)| read_run_infos(store, archive, contents))
        .collect();
    let archives = stream::iter(reads).buffered(CONCURRENT_ARCHIVES).try_collect().await?;
    Ok(Listing { backups, archives })
}

/// Like [`list`], but reads no object, not even `run.json`. So no run has an `info`, and each counts as unsigned or
/// incomplete.
pub async fn list_names(
    store: &dyn Store,
    folder: &Key,
    is_selected: &(dyn Fn(&ArchivePath) -> bool + Sync),
) -> Result<Listing> {
    // These are encryption keys, whereas `entry.key` is the path of an object.
    let keys = store.keys();
    // The objects of each backup, by its archive and start time.
    let mut folders: BTreeMap<_, Folder> = BTreeMap::new();
    let mut collected: BTreeMap<ArchivePath, (Contents, RunCollector)> = BTreeMap::new();
    // Unlike `Store::list`, this includes unsigned runs, and shows encrypted pieces under their stored names.
    let mut entries = store.list_stored(folder);
    while let Some(entry) = entries.try_next().await? {
        let Some(archive) = ArchivePath::of(&entry.key).filter(is_selected) else { continue };
        let (contents, runs) = collected.entry(archive.clone()).or_default();
        if let Some(ObjectPath { start, kind, .. }) = ObjectPath::parse(&entry.key) {
            folders.entry((archive, start)).or_default().entries.push((kind, entry));
        } else if let Some(step) = log::damage::parse(&archive, &entry.key) {
            contents.damaged_pieces.insert(step);
        } else if let Some(marker) = Marker::parse(&archive, &entry.key) {
            contents.markers.insert(marker);
        } else if entry.key == archive.concurrent()? {
            contents.is_concurrent = true;
        } else {
            runs.add(&entry, &keys);
        }
    }
    // The store also reports the unreadable folders of other listings, so some may be outside `folder`.
    for skipped in store.skipped_folders() {
        let is_below_folder = skipped.below(folder).is_some();
        if is_below_folder && let Some(archive) = ArchivePath::of(&skipped).filter(is_selected) {
            let (contents, _) = collected.entry(archive).or_default();
            contents.unreadable_folders.push(skipped);
        }
    }
    let mut archives = BTreeMap::new();
    for (archive, (contents, runs)) in collected {
        archives.insert(archive, Contents { runs: runs.sorted(), ..contents });
    }
    for ((archive, start), backup_folder) in &folders {
        let has_data = backup_folder.entries.iter().any(|(kind, _)| *kind == Kind::Data);
        if has_data
            && !backup_folder.is_committed()
            && let Some(contents) = archives.get_mut(archive)
        {
            contents.incomplete.push(*start);
        }
    }
    let backups = catalogue::backups_in(folders);
    for listed in &backups {
        if let Some(contents) = archives.get_mut(&listed.archive)
            && contents.last_started.is_none_or(|last| last.start() < listed.id.start())
        {
            contents.last_started = Some(listed.id);
        }
    }
    Ok(Listing { backups, archives })
}

async fn read_run_infos(
    store: &dyn Store,
    archive: ArchivePath,
    mut contents: Contents,
) -> Result<(ArchivePath, Contents)> {
    contents.runs = runs::read_all(store, &archive, contents.runs).await?;
    Ok((archive, contents))
}
