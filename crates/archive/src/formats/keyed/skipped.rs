//! Leaves unreadable folders out of listings, and remembers them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::{StreamExt, stream, stream::BoxStream};

use crate::{
    base::key::Key,
    error::{Denial, Error, Result},
    formats::layout::ArchivePath,
    stores::Entry,
};

type Entries = BoxStream<'static, Result<Entry>>;

/// Clones share the folders.
#[derive(Clone, Debug)]
pub(super) struct Skipped {
    folders: Arc<Mutex<BTreeSet<Key>>>,
    warn: fn(&str),
}

impl Skipped {
    pub(super) fn new(warn: fn(&str)) -> Self {
        Self { folders: Arc::default(), warn }
    }

    pub(super) fn folders(&self) -> Vec<Key> {
        self.lock().iter().cloned().collect()
    }

    /// The listing of `folder` without the errors of unreadable folders.
    pub(super) fn filter(&self, folder: &Key, entries: Entries) -> Entries {
        let listing = Listing {
            skipped: self.clone(),
            folder: folder.clone(),
            entries,
            met: BTreeSet::new(),
        };
        let next = |mut listing: Listing| async { Some((listing.next().await?, listing)) };
        stream::unfold(listing, next).fuse().boxed()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<Key>> {
        self.folders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Listing {
    skipped: Skipped,
    folder: Key,
    entries: Entries,
    met: BTreeSet<Key>,
}

impl Listing {
    async fn next(&mut self) -> Option<Result<Entry>> {
        while let Some(entry) = self.entries.next().await {
            let Err(error @ Error::Denied { cause: Denial::Folder(denied), .. }) = &entry else {
                return Some(entry);
            };
            let Some(denied) = denied.parse().ok().filter(|key| self.may_skip(key)) else {
                return Some(entry);
            };
            if self.skipped.lock().insert(denied.clone()) {
                (self.skipped.warn)(&format!(
                    "a folder is skipped, and may hold later data: {error}"
                ));
            }
            self.met.insert(denied);
        }
        // Only a complete listing shows that a folder has become readable, or is gone.
        let is_listed = |key: &Key| *key == self.folder || key.below(&self.folder).is_some();
        let mut folders = self.skipped.lock();
        folders.retain(|key| !is_listed(key));
        folders.append(&mut self.met);
        None
    }

    /// If the listed folder itself is an archive or contains archives, nothing would be left to work with.
    fn may_skip(&self, denied: &Key) -> bool {
        *denied != self.folder || denied.folder().is_some_and(|it| ArchivePath::of(&it).is_some())
    }
}
