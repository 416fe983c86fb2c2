//! The backups of one cluster: listing, reading and deleting them.
//!
//! Manifests never change, so each is read once. The store is listed again each time, because a second sidecar or a
//! person may have changed the archive.

mod delete;
mod log;
mod moments;
mod pages;
mod pins;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::sidecar::{StoredBackup, store_identity};
use archive::{
    Error, Result,
    catalogue::{self, Committed, Listed},
    digest::Digest,
    keep,
    layout::{ArchivePath, BackupId},
    manifest::Manifest,
    store::{Reading, Span, Store},
    timeline::Snapshot,
};
use bytes::Bytes;
use futures::StreamExt;
use jiff::Timestamp;
use tokio::time::timeout;

use crate::clock::Clock;
use crate::stored_backup;
use pages::Pages;
use pins::Pins;

/// The first listing of thousands of backups takes seconds.
const LIST_TIMEOUT: Duration = Duration::from_mins(2);
/// A manifest holds some kilobytes and the spec, which Kubernetes limits to 1.5 MB.
const MAX_MANIFEST_SIZE: u64 = 8 << 20;

#[derive(Debug)]
pub(crate) struct ClusterArchive {
    store: Arc<dyn Store>,
    path: ArchivePath,
    /// The store's URL without its options.
    url: String,
    identity: String,
    known: Mutex<BTreeMap<(ArchivePath, BackupId), Arc<KnownBackup>>>,
    pins: Pins,
    pages: Pages,
}

/// A page of a list, and the token of the next page if there is one.
pub(crate) type Page = (Vec<Arc<KnownBackup>>, Option<String>);

/// What is kept in memory of a backup.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct KnownBackup {
    pub(crate) id: BackupId,
    /// As the API shows it.
    pub(crate) backup: StoredBackup,
    /// The end of the object lock, if the manifest names one.
    locked_until: Option<Timestamp>,
    /// Absent if the manifest cannot be read.
    snapshot: Option<Snapshot>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Listing {
    /// This cluster's backups, newest first.
    pub(crate) own: Vec<Arc<KnownBackup>>,
    /// The backups of earlier clusters with the same name, newest first.
    pub(crate) earlier: Vec<Arc<KnownBackup>>,
    /// Both together, newest first.
    pub(crate) all: Vec<Arc<KnownBackup>>,
}

impl ClusterArchive {
    /// `url` is the URL of `store`.
    pub(crate) fn new(store: Arc<dyn Store>, path: ArchivePath, url: &str, clock: Clock) -> Self {
        let identity = store_identity(url);
        let url = url.split('?').next().unwrap_or(url).trim_end_matches('/').to_owned();
        let pins = Pins::new(clock);
        let (known, pages) = (Mutex::default(), Pages::default());
        Self { store, path, url, identity, known, pins, pages }
    }

    /// Identifies the store, see [`store_identity`].
    pub(crate) fn identity(&self) -> &str {
        &self.identity
    }

    pub(crate) fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    /// Lists the backups of this cluster and of earlier clusters with the same name. The list includes damaged
    /// backups and leaves out those that are deleted meanwhile. Any other error fails the whole list.
    pub(crate) async fn list(&self) -> Result<Listing> {
        with_timeout(LIST_TIMEOUT, "listing the backups", self.list_all()).await
    }

    async fn list_all(&self) -> Result<Listing> {
        let (namespace, cluster) = (self.path.namespace(), self.path.cluster());
        let listed = catalogue::list_of_name(&*self.store, namespace, cluster).await?;
        self.forget_all_but(&listed);
        let unknown = listed.iter().filter(|one| self.known_of(one).is_none()).cloned().collect();
        let mut unreadable = BTreeMap::new();
        let mut read = std::pin::pin!(catalogue::read_all(&self.store, unknown));
        while let Some((one, committed)) = read.next().await {
            match committed {
                Ok(committed) => drop(self.insert(&one.archive, &committed)),
                Err(Error::NotFound(_)) => {}
                Err(error @ (Error::Damaged { .. } | Error::UnknownFormat { .. })) => {
                    unreadable.insert((one.archive, one.id), error);
                }
                Err(error) => return Err(error),
            }
        }
        let mut listing = Listing::default();
        for one in &listed {
            let error = unreadable.remove(&(one.archive.clone(), one.id));
            let Some(known) = self.row(one, error.as_ref()) else { continue };
            listing.all.push(known.clone());
            let is_own = one.archive == self.path;
            if is_own { &mut listing.own } else { &mut listing.earlier }.push(known);
        }
        Ok(listing)
    }

    /// The first `limit` backups of a list.
    pub(crate) fn page(&self, rows: Vec<Arc<KnownBackup>>, limit: usize) -> Page {
        self.pages.begin(rows, limit)
    }

    /// The page for a token; nothing if the rest of that list is not kept any more.
    pub(crate) fn next_page(&self, token: &str, limit: usize) -> Option<Page> {
        self.pages.next(token, limit)
    }

    /// Combines what the list shows with what the manifest says, or with the error of reading the manifest.
    fn row(&self, listed: &Listed, error: Option<&Error>) -> Option<Arc<KnownBackup>> {
        let known = match error {
            Some(error) => Arc::new(KnownBackup {
                id: listed.id,
                backup: stored_backup::unreadable(&self.url, listed, error),
                locked_until: None,
                snapshot: None,
            }),
            None => self.known_of(listed)?,
        };
        let backup = stored_backup::with_findings(known.backup.clone(), listed);
        if backup == known.backup {
            return Some(known);
        }
        Some(Arc::new(KnownBackup { backup, ..KnownBackup::clone(&known) }))
    }

    fn known_of(&self, listed: &Listed) -> Option<Arc<KnownBackup>> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.get(&(listed.archive.clone(), listed.id)).cloned()
    }

    fn forget_all_but(&self, listed: &[Listed]) {
        let there: BTreeSet<_> = listed.iter().map(|one| (&one.archive, one.id)).collect();
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.retain(|(archive, id), _| there.contains(&(archive, *id)));
    }

    /// Adds a backup that was just stored. `verified` is the time at which it was read back and found good.
    pub(crate) fn remember(
        &self,
        manifest: &Manifest,
        digest: Digest,
        verified: Option<Timestamp>,
    ) -> Arc<KnownBackup> {
        let known = self.insert(&self.path, &Committed { manifest: manifest.clone(), digest });
        let backup = StoredBackup { verified, ..known.backup.clone() };
        Arc::new(KnownBackup { backup, ..KnownBackup::clone(&known) })
    }

    fn insert(&self, archive: &ArchivePath, committed: &Committed) -> Arc<KnownBackup> {
        let manifest = &committed.manifest;
        let known = Arc::new(KnownBackup {
            id: manifest.id,
            backup: stored_backup::stored(&self.url, archive, committed),
            locked_until: manifest.locked_until,
            snapshot: Some(manifest.into()),
        });
        let mut all = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert((archive.clone(), manifest.id), known.clone());
        known
    }

    /// Whether the UID is that of this cluster, or absent.
    pub(crate) fn is_own(&self, uid: Option<&str>) -> bool {
        uid.is_none_or(|uid| uid == self.path.uid())
    }

    /// The archive of the cluster with this UID and the same name; without a UID, that of this cluster.
    fn archive_of(&self, uid: Option<&str>) -> Result<ArchivePath> {
        let Some(uid) = uid else { return Ok(self.path.clone()) };
        ArchivePath::new(self.path.namespace(), self.path.cluster(), uid)
    }

    pub(crate) async fn committed(&self, id: BackupId, uid: Option<&str>) -> Result<Committed> {
        catalogue::read(&*self.store, &self.archive_of(uid)?, id).await
    }

    /// The bytes of a backup's manifest as they were written.
    pub(crate) async fn manifest(&self, id: BackupId, uid: Option<&str>) -> Result<Bytes> {
        let archive = self.archive_of(uid)?;
        let key = archive.manifest(id)?;
        self.store.head(&key).await?;
        // The pin comes before the read: if the backup is deleted in between, the read fails.
        self.pins.add(&*self.store, &archive, id).await;
        self.store.get(&key, Span::ALL).await?.bytes(MAX_MANIFEST_SIZE).await
    }

    /// The stored bytes of a backup, compressed.
    pub(crate) async fn data(
        &self,
        manifest: &Manifest,
        uid: Option<&str>,
        span: Span,
    ) -> Result<Reading> {
        let archive = self.archive_of(uid)?;
        self.pins.add(&*self.store, &archive, manifest.id).await;
        let key = archive.object(manifest.id, &manifest.stored.object)?;
        self.store.get(&key, span).await
    }

    /// Keeps a backup permanently, or leaves it to retention again.
    pub(crate) async fn set_kept(
        &self,
        id: BackupId,
        uid: Option<&str>,
        is_kept: bool,
    ) -> Result<()> {
        let archive = self.archive_of(uid)?;
        if is_kept {
            keep::begin(&*self.store, &archive, id).await
        } else {
            keep::end(&*self.store, &archive, id).await
        }
    }

    /// The time at which the data was written, according to the store.
    pub(crate) async fn written(
        &self,
        manifest: &Manifest,
        uid: Option<&str>,
    ) -> Result<Timestamp> {
        let key = self.archive_of(uid)?.object(manifest.id, &manifest.stored.object)?;
        Ok(self.store.head(&key).await?.modified)
    }

    /// The database of a backup, decompressed and checked while it is read.
    pub(crate) async fn database(
        &self,
        manifest: &Manifest,
        uid: Option<&str>,
    ) -> Result<archive::download::Download> {
        let archive = self.archive_of(uid)?;
        self.pins.add(&*self.store, &archive, manifest.id).await;
        archive::download::Download::open(self.store.clone(), &archive, manifest)
    }
}

async fn with_timeout<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T>>,
) -> Result<T> {
    let result = timeout(limit, call).await;
    result.unwrap_or_else(|_| Err(Error::Timeout(format!("{what} ({limit:?})"))))
}
