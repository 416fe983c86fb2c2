//! Removes abandoned backups: unfinished uploads, and folders without a manifest.
//!
//! A backup that is still being written, perhaps by another sidecar, looks the same. So a backup is removed only if it
//! is older than [`AGE`] by two clocks: the store's, which dates each object, and the writer's, which named the folder.
//!
//! The clock of the program that removes them may be a day ahead. So before anything is deleted, the ages are
//! checked again with the present time of the store. In a folder the object `attempt.json` is deleted first:
//! without it the writer cannot commit any more. The data comes last, after another check for a manifest.
//!
//! The same pass removes outdated records from the folders of complete backups, because it lists them anyway.

use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};

use super::outdated;
use crate::{
    base::key::Key,
    error::{Error, Result},
    formats::layout::{Kind, ObjectPath},
    listing::{catalogue::folders_below, clock},
    stores::{Entry, Store, Unfinished},
};

/// No backup takes this long.
pub const AGE: SignedDuration = SignedDuration::from_hours(24);

/// Abandoned uploads and folders.
#[derive(Debug)]
pub struct Abandoned {
    /// Unfinished uploads.
    pub uploads: Vec<Unfinished>,
    /// Folders of backups without a manifest.
    folders: Vec<AbandonedFolder>,
    /// Records of complete backups, see [`outdated`]. They are not counted.
    outdated: Vec<Entry>,
    /// The local time of the search.
    searched: Timestamp,
}

#[derive(Debug)]
struct AbandonedFolder {
    folder: Key,
    /// The start of the backup, by the clock of its writer.
    start: Timestamp,
    /// The last change, by the clock of the store.
    modified: Timestamp,
    /// In the order of their deletion.
    keys: Vec<Key>,
}

impl Abandoned {
    /// The number of uploads and objects.
    pub fn len(&self) -> usize {
        self.uploads.len().saturating_add(self.folders.iter().map(|one| one.keys.len()).sum())
    }

    /// Whether nothing is abandoned.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The objects.
    pub fn objects(&self) -> impl Iterator<Item = &Key> {
        self.folders.iter().flat_map(|one| &one.keys)
    }

    fn any_folder(&self) -> Option<Key> {
        let of_uploads = self.uploads.iter().filter_map(|upload| upload.key.folder());
        self.folders.iter().map(|one| one.folder.clone()).chain(of_uploads).next()
    }
}

/// Finds abandoned uploads and folders below a folder. Changes nothing.
pub async fn find(store: &dyn Store, folder: &Key, now: Timestamp) -> Result<Abandoned> {
    let mut found =
        Abandoned { uploads: Vec::new(), folders: Vec::new(), outdated: Vec::new(), searched: now };
    for ((archive, start), folder) in folders_below(store, folder).await? {
        let modified = folder.entries.iter().map(|(_, entry)| entry.modified).max();
        let modified = modified.unwrap_or(start);
        if folder.is_committed() {
            found.outdated.extend(outdated::find(&folder));
        } else if is_old(start, now) && is_old(modified, now) {
            let mut entries = folder.entries;
            entries.sort_by_key(|(kind, _)| (*kind == Kind::Data, *kind != Kind::Attempt));
            let keys: Vec<_> = entries.into_iter().filter_map(known_key).collect();
            if !keys.is_empty() {
                let folder = archive.backup(start)?;
                found.folders.push(AbandonedFolder { folder, start, modified, keys });
            }
        }
    }
    let uploads = store.unfinished(folder).await?.into_iter();
    found.uploads = uploads.filter(|upload| is_abandoned(upload, now)).collect();
    Ok(found)
}

/// Removes the results of [`find`] that are also old by the store's clock. Returns the number of removed uploads and
/// objects. Continues after an error and returns the first one. Skips locked objects.
///
/// Also deletes the results of checks, and the pins, that later ones have replaced.
pub async fn remove(store: &dyn Store, found: &Abandoned) -> Result<usize> {
    Box::pin(outdated::remove(store, &found.outdated)).await;
    let Some(folder) = found.any_folder() else { return Ok(0) };
    let now = clock::now(store, &folder, found.searched).await?;
    remove_as_of(store, found, now).await
}

/// Like [`remove`], with the store's current time as an argument. Leaves complete backups as they are.
pub async fn remove_as_of(store: &dyn Store, found: &Abandoned, now: Timestamp) -> Result<usize> {
    let mut removal = Removal::default();
    for upload in found.uploads.iter().filter(|upload| is_abandoned(upload, now)) {
        removal.count(store.remove_unfinished(upload).await);
    }
    let is_old = |one: &&AbandonedFolder| is_old(one.start, now) && is_old(one.modified, now);
    for one in found.folders.iter().filter(is_old) {
        // Checked before each deletion, because they may take a while.
        for key in &one.keys {
            match has_manifest(store, &one.folder).await {
                Ok(true) => break,
                Ok(false) => removal.count(store.delete(key).await),
                Err(error) => removal.count(Err(error)),
            }
        }
    }
    removal.first_error.map_or(Ok(removal.removed), Err)
}

#[derive(Default)]
struct Removal {
    removed: usize,
    first_error: Option<Error>,
}

impl Removal {
    fn count(&mut self, outcome: Result<()>) {
        match outcome {
            Ok(()) => self.removed = self.removed.saturating_add(1),
            Err(Error::Locked(_)) => {}
            Err(error) => self.first_error = self.first_error.take().or(Some(error)),
        }
    }
}

/// A writer that was suspended for a day may have continued since the search.
async fn has_manifest(store: &dyn Store, folder: &Key) -> Result<bool> {
    let entries: Vec<Entry> = store.list(folder).try_collect().await?;
    let is_manifest = |entry: &Entry| {
        ObjectPath::parse(&entry.key).is_some_and(|path| matches!(path.kind, Kind::Manifest(_)))
    };
    Ok(entries.iter().any(is_manifest))
}

fn is_old(time: Timestamp, now: Timestamp) -> bool {
    now.duration_since(time) > AGE
}

fn is_abandoned(upload: &Unfinished, now: Timestamp) -> bool {
    let begun = ObjectPath::parse(&upload.key).is_none_or(|path| is_old(path.start, now));
    begun && is_old(upload.modified, now)
}

/// `None` for an object that a person or a later version wrote. Such objects are not deleted.
fn known_key((kind, entry): (Kind, Entry)) -> Option<Key> {
    (kind != Kind::Unknown).then_some(entry.key)
}

#[cfg(test)]
mod tests;
