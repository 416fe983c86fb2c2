//! The backups of one cluster: listing, reading and deleting them.

pub(crate) mod activity;
pub(crate) mod both;
#[cfg(test)]
mod both_tests;
pub(crate) mod branches;
mod delete;
mod drills;
pub(crate) mod later;
mod log;
pub(crate) mod merged;
pub(crate) mod needed;
mod pages;
mod pins;
pub(crate) mod stored_spec;
pub(crate) mod survey;

use std::sync::Arc;
use std::time::Duration;

use api::sidecar::store_identity;
use archive::{
    Error, Result,
    catalogue::{self, Committed},
    digest::Digest,
    inventory::{Obstacle, Usability},
    keep,
    layout::{ArchivePath, BackupId},
    location::StoreUrl,
    manifest::Manifest,
    store::{Keyed, Reading, Span, Store},
};
use archive_reader::{Backup, Catalog, Inventory, Reader, RestorePlan, Scope, StoreSource, Target};
use bytes::Bytes;
use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};
use tokio::time::timeout;

use crate::clock::Clock;
use pages::{Page, Pages};
use pins::Pins;

/// The first listing of thousands of backups takes seconds.
const LIST_TIMEOUT: Duration = Duration::from_mins(2);
/// The operator waits 90 seconds for an answer that needs an overview.
const OVERVIEW_TIMEOUT: Duration = Duration::from_mins(1);
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// S3 refuses a lock that has already ended, and tolerates a clock that is off by 15 minutes.
const CHECK_LOCK: SignedDuration = SignedDuration::from_mins(16);
/// A manifest holds some kilobytes and the spec, which Kubernetes limits to 1.5 MB.
const MAX_MANIFEST_SIZE: u64 = 8 << 20;

#[derive(Debug)]
pub(crate) struct ClusterArchive {
    store: Arc<dyn Store>,
    /// The same store.
    keyed: Keyed,
    path: ArchivePath,
    /// The store's URL.
    url: String,
    identity: String,
    /// Of all clusters that have had this name.
    reader: Reader,
    pins: Pins,
    pages: Pages,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Listing {
    /// This cluster's backups, newest first.
    pub(crate) own: Vec<Arc<Backup>>,
    /// The backups of earlier clusters with the same name, newest first.
    pub(crate) earlier: Vec<Arc<Backup>>,
}

impl Listing {
    pub(crate) fn newest_good(&self) -> Option<&Arc<Backup>> {
        self.own.iter().find(|known| known.stored.damaged.is_none())
    }

    /// The backup that a recovery would use, or wait for.
    pub(crate) fn latest(&self) -> Option<&Arc<Backup>> {
        self.own.iter().find(|known| known.is_good() || known.stored.is_unread)
    }

    pub(crate) fn has(&self, id: BackupId) -> bool {
        self.own.iter().any(|known| known.id == id)
    }
}

impl ClusterArchive {
    /// `url` is the URL of `store`.
    pub(crate) fn new(keyed: Keyed, path: ArchivePath, url: &str, clock: Clock) -> Self {
        let (store, identity): (Arc<dyn Store>, _) = (Arc::new(keyed.clone()), store_identity(url));
        let name = Scope::new(Some(path.namespace()), Some(path.cluster()), None);
        let reader = Reader::new(StoreSource::new(store.clone(), url, name));
        let (url, pins, pages) = (url.to_owned(), Pins::new(clock), Pages::default());
        Self { store, keyed, path, url, identity, reader, pins, pages }
    }

    /// Identifies the store, see [`store_identity`].
    pub(crate) fn identity(&self) -> &str {
        &self.identity
    }

    pub(crate) fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    pub(crate) fn keyed(&self) -> &Keyed {
        &self.keyed
    }

    pub(crate) fn path(&self) -> &ArchivePath {
        &self.path
    }

    /// Lists the backups of this cluster and of earlier clusters with the same name.
    pub(crate) async fn list(&self) -> Result<Listing> {
        let all = self.catalog().await?.backups.into_iter();
        let (own, earlier): (Vec<_>, _) = all.partition(|backup| backup.archive == self.path);
        if own.is_empty()
            && let Some(hidden) = archive::hidden::hint(&*self.store, &self.path.folder()?).await
        {
            tracing::warn!("{hidden}");
        }
        if let Some(backup) = own.iter().find(|backup| is_withheld(backup)) {
            let why = backup.stored.damaged.as_deref().unwrap_or_default();
            tracing::warn!("some backups cannot be read, such as {}: {why}", backup.id);
        }
        Ok(Listing { own, earlier })
    }

    /// The same in one list.
    pub(crate) async fn catalog(&self) -> Result<Catalog> {
        with_timeout(LIST_TIMEOUT, "listing the backups", self.reader.catalog()).await
    }

    /// The backups of the cluster with this UID; without a UID, those of this cluster.
    pub(crate) async fn catalog_of(&self, uid: Option<&str>) -> Result<Catalog> {
        let reader = self.reader_of(self.archive_of(uid)?.uid());
        with_timeout(LIST_TIMEOUT, "listing the backups", reader.catalog()).await
    }

    /// Everything in this cluster's archive.
    pub(crate) async fn inventory(&self) -> Result<Inventory> {
        let reader = self.reader_of(self.path.uid());
        with_timeout(LIST_TIMEOUT, "listing the archive", reader.inventory()).await
    }

    /// Everything in the archives of all clusters with this name.
    pub(crate) async fn inventory_of_name(&self) -> Result<Inventory> {
        with_timeout(LIST_TIMEOUT, "listing the archives", self.reader.inventory()).await
    }

    /// The same with only the newest backups. A bucket that no longer exists holds nothing.
    pub(crate) async fn overview(&self) -> Result<Inventory> {
        let listing = Box::pin(self.reader.overview());
        match with_timeout(OVERVIEW_TIMEOUT, "listing the archives", listing).await {
            Err(Error::NoBucket(_)) => Ok(Inventory::default()),
            listed => listed,
        }
    }

    pub(crate) fn reader_of(&self, uid: &str) -> Reader {
        let scope = Scope::new(Some(self.path.namespace()), Some(self.path.cluster()), Some(uid));
        self.reader.narrowed(StoreSource::new(self.store.clone(), &self.url, scope))
    }

    /// Resolves a moment. Without a UID, all clusters that have had this name count.
    pub(crate) async fn plan(&self, target: Target, uid: Option<&str>) -> Result<RestorePlan> {
        let reader = uid.map_or_else(|| self.reader.clone(), |uid| self.reader_of(uid));
        let planning = async {
            reader.plan(target).await.map_err(|error| match error {
                archive_reader::Error::Store(error) => error,
                refusal => Error::NotFound(format!("that moment ({refusal})")),
            })
        };
        with_timeout(LIST_TIMEOUT, "reading the change log", Box::pin(planning)).await
    }

    /// The first `limit` backups of a list.
    pub(crate) fn page(&self, rows: Vec<Arc<Backup>>, limit: usize) -> Page {
        self.pages.begin(rows, limit)
    }

    /// The page for a token; nothing if the rest of that list is not kept any more.
    pub(crate) fn next_page(&self, token: &str, limit: usize) -> Option<Page> {
        self.pages.next(token, limit)
    }

    /// Adds a backup that was just stored. `verified` is the time at which it was read back and found good.
    pub(crate) fn remember(
        &self,
        manifest: &Manifest,
        digest: Digest,
        verified: Option<Timestamp>,
    ) -> Arc<Backup> {
        let known =
            self.reader.remember(&self.path, &Committed { manifest: manifest.clone(), digest });
        let mut backup = Backup::clone(&known);
        backup.stored.verified = verified;
        Arc::new(backup)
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
    pub(crate) async fn manifest(
        &self,
        id: BackupId,
        uid: Option<&str>,
        pins: bool,
    ) -> Result<Bytes> {
        let archive = self.archive_of(uid)?;
        let key = archive.manifest(id)?;
        self.store.head(&key).await?;
        // The pin comes before the read: if the backup is deleted in between, the read fails.
        if pins {
            self.pins.add(&*self.store, &archive, id).await;
        }
        if self.store.keys().is_empty() {
            return self.store.get(&key, Span::ALL).await?.bytes(MAX_MANIFEST_SIZE).await;
        }
        Ok(catalogue::read_with_bytes(&*self.store, &archive, id).await?.1)
    }

    /// The stored bytes of a backup, compressed.
    pub(crate) async fn data(
        &self,
        manifest: &Manifest,
        uid: Option<&str>,
        span: Span,
        pins: bool,
    ) -> Result<Reading> {
        let archive = self.archive_of(uid)?;
        if pins {
            self.pins.add(&*self.store, &archive, manifest.id).await;
        }
        let key = archive.object(manifest.id, &manifest.stored.object)?;
        self.store.get(&key, span).await
    }

    /// Writes and deletes a small object. What a lock keeps is deleted by a later call.
    pub(crate) async fn try_write(&self, now: Timestamp) -> Result<()> {
        let folder = self.path.folder()?.join("write-checks")?;
        // The store would not even try to write an object that exists.
        let key = folder.join(&format!("{:016x}", fastrand::u64(..)))?;
        // Locking needs a permission of its own.
        let lock = self.url.parse::<StoreUrl>()?.lock();
        let lock_until = lock.and_then(|lock| now.checked_add(lock.min(CHECK_LOCK)).ok());
        let writing = self.store.put_if_absent(&key, Bytes::from_static(b"{}\n"), lock_until);
        with_timeout(WRITE_TIMEOUT, "writing to the store", writing).await?;
        let deleting = self.store.list(&folder).try_for_each(|entry| async move {
            drop(self.store.delete(&entry.key).await);
            Ok(())
        });
        drop(timeout(WRITE_TIMEOUT, deleting).await);
        Ok(())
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

/// Whether the store has the backup's manifest but does not return it, as in an archive tier. That says nothing about
/// its bytes, whereas an unexpected key or format may mean that it was overwritten.
pub(crate) fn is_withheld(backup: &Backup) -> bool {
    matches!(backup.usability(), Usability::Unreadable(Obstacle::Inaccessible | Obstacle::Denied))
}

pub(crate) async fn with_timeout<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T>>,
) -> Result<T> {
    let result = timeout(limit, call).await;
    result.unwrap_or_else(|_| Err(Error::Timeout(format!("{what} ({limit:?})"))))
}
