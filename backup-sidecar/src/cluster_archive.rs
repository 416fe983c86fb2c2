//! One cluster's archive in one store: listing, reading and deleting its backups.
//!
//! A Cluster that is deleted and created again gets a new UID, so one name can have several archives. A `uid` argument
//! selects among them, and `None` means this cluster unless a method says otherwise.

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
mod raised;
pub(crate) mod small_backups;
pub(crate) mod stored_spec;
pub(crate) mod survey;

use std::sync::Arc;
use std::time::Duration;

use api::sidecar_protocol::store_identity;
use archive::base::digest::Digest;
use archive::deleting::keep;
use archive::formats::keyed::Keyed;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Manifest;
use archive::listing::catalogue::{self, Committed};
use archive::listing::inventory::{Obstacle, Usability};
use archive::stores::location::StoreUrl;
use archive::stores::{Reading, Span, Store};
use archive::{Error, Result};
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
/// How long Object Lock holds the object of [`ClusterArchive::try_write`] at most. S3 refuses a lock that has already
/// ended, so this exceeds the 15 minutes of clock skew that S3 tolerates.
const WRITE_CHECK_LOCK: SignedDuration = SignedDuration::from_mins(16);
/// A manifest holds some kilobytes and the spec, which Kubernetes limits to 1.5 MB.
const MAX_MANIFEST_SIZE: u64 = 8 << 20;

/// The sidecar's handle on its cluster's archive in one store.
#[derive(Debug)]
pub(crate) struct ClusterArchive {
    /// The same store as `keyed`, as a trait object.
    store: Arc<dyn Store>,
    /// The store together with the encryption keys of its backups, if there are any.
    keyed: Keyed,
    /// The namespace, name and UID of this cluster.
    path: ArchivePath,
    /// The store's URL.
    url: String,
    identity: String,
    /// Reads the archives of all clusters that have had this name, and caches their manifests.
    reader: Reader,
    pins: Pins,
    clock: Clock,
    pages: Pages,
}

/// The backups under the cluster's name.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Listing {
    /// This cluster's backups, newest first.
    pub(crate) own: Vec<Arc<Backup>>,
    /// The backups of earlier clusters with the same name, newest first.
    pub(crate) earlier: Vec<Arc<Backup>>,
}

impl Listing {
    /// Returns this cluster's newest good backup.
    pub(crate) fn newest_good(&self) -> Option<&Arc<Backup>> {
        // This is the same test as `is_good`, because `damaged` also holds the reason why a backup is unreadable.
        self.own.iter().find(|backup| backup.stored.damaged.is_none())
    }

    /// Returns the backup that a recovery would use. If that backup is *unread* (perhaps intact, but not readable now,
    /// as when its key is missing), the recovery waits instead of using an older backup.
    pub(crate) fn latest(&self) -> Option<&Arc<Backup>> {
        self.own.iter().find(|backup| backup.is_good() || backup.stored.is_unread)
    }

    pub(crate) fn has(&self, id: BackupId) -> bool {
        self.own.iter().any(|backup| backup.id == id)
    }
}

impl ClusterArchive {
    /// Makes no request. `url` is the URL of the store `keyed`.
    pub(crate) fn new(keyed: Keyed, path: ArchivePath, url: &str, clock: Clock) -> Self {
        let store: Arc<dyn Store> = Arc::new(keyed.clone());
        let all_uids = Scope::new(Some(path.namespace()), Some(path.cluster()), None);
        let reader = Reader::new(StoreSource::new(store.clone(), url, all_uids));
        Self {
            store,
            keyed,
            path,
            url: url.to_owned(),
            identity: store_identity(url),
            reader,
            pins: Pins::new(clock.clone()),
            clock,
            pages: Pages::default(),
        }
    }

    /// Returns the string by which the operator tells this store from others, see [`store_identity`].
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
        // In a versioned bucket, deleted backups may still exist behind delete markers.
        if own.is_empty()
            && let Some(hidden) =
                archive::deleting::hidden::hint(&*self.store, &self.path.folder()?).await
        {
            tracing::warn!("{hidden}");
        }
        if let Some(backup) = own.iter().find(|backup| is_withheld(backup)) {
            let why = backup.stored.damaged.as_deref().unwrap_or_default();
            tracing::warn!("some backups cannot be read, such as {}: {why}", backup.id);
        }
        Ok(Listing { own, earlier })
    }

    /// Lists the backups of all clusters with this name in one list, newest first.
    pub(crate) async fn catalog(&self) -> Result<Catalog> {
        with_timeout(LIST_TIMEOUT, "listing the backups", self.reader.catalog()).await
    }

    /// The backups of the cluster with this UID; without a UID, those of this cluster.
    pub(crate) async fn catalog_of(&self, uid: Option<&str>) -> Result<Catalog> {
        let reader = self.reader_of(self.archive_of(uid)?.uid());
        with_timeout(LIST_TIMEOUT, "listing the backups", reader.catalog()).await
    }

    /// Lists everything in this cluster's archive: backups, unfinished uploads and the change log.
    pub(crate) async fn inventory(&self) -> Result<Inventory> {
        let reader = self.reader_of(self.path.uid());
        with_timeout(LIST_TIMEOUT, "listing the archive", reader.inventory()).await
    }

    /// Everything in the archives of all clusters with this name.
    pub(crate) async fn inventory_of_name(&self) -> Result<Inventory> {
        with_timeout(LIST_TIMEOUT, "listing the archives", self.reader.inventory()).await
    }

    /// Like [`Self::inventory_of_name`], but cheaper: it includes only the newest backup of each archive, unless older
    /// ones matter, as when the newest is unusable. A bucket that no longer exists counts as empty, because callers
    /// look for the data of other clusters, and it has none.
    pub(crate) async fn overview(&self) -> Result<Inventory> {
        let listing = Box::pin(self.reader.overview());
        match with_timeout(OVERVIEW_TIMEOUT, "listing the archives", listing).await {
            Err(Error::NoBucket(_)) => Ok(Inventory::default()),
            listed => listed,
        }
    }

    /// Returns a reader of one UID's archive, which shares the cache of manifests.
    pub(crate) fn reader_of(&self, uid: &str) -> Reader {
        let scope = Scope::new(Some(self.path.namespace()), Some(self.path.cluster()), Some(uid));
        self.reader.narrowed(StoreSource::new(self.store.clone(), &self.url, scope))
    }

    /// Selects the backup and the logged changes that restore `target`. Without a UID, all clusters that have had this
    /// name count. A target that cannot be restored is reported as [`Error::NotFound`].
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

    /// Returns the first `limit` backups of a list, and keeps the rest for [`Self::next_page`].
    pub(crate) fn page(&self, rows: Vec<Arc<Backup>>, limit: usize) -> Page {
        self.pages.begin(rows, limit)
    }

    /// The page for a token; nothing if the rest of that list is not kept any more.
    pub(crate) fn next_page(&self, token: &str, limit: usize) -> Option<Page> {
        self.pages.next(token, limit)
    }

    /// Caches the manifest of a backup that was just stored, and returns the backup as a listing would. `digest` is the
    /// manifest's hash, and `verified` the time at which the backup was read back and found good.
    pub(crate) fn remember(
        &self,
        manifest: &Manifest,
        digest: Digest,
        verified: Option<Timestamp>,
    ) -> Arc<Backup> {
        let cached =
            self.reader.remember(&self.path, &Committed { manifest: manifest.clone(), digest });
        let mut backup = Backup::clone(&cached);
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

    /// Reads a backup's manifest, parsed and with its hash.
    pub(crate) async fn committed(&self, id: BackupId, uid: Option<&str>) -> Result<Committed> {
        catalogue::read(&*self.store, &self.archive_of(uid)?, id).await
    }

    /// The bytes of a backup's manifest as they were written. `should_pin` also pins the backup.
    pub(crate) async fn manifest(
        &self,
        id: BackupId,
        uid: Option<&str>,
        should_pin: bool,
    ) -> Result<Bytes> {
        let archive = self.archive_of(uid)?;
        let key = archive.manifest(id)?;
        // A backup that does not exist must not get a pin.
        self.store.head(&key).await?;
        // The pin comes before the read: if the backup is deleted in between, the read fails.
        if should_pin {
            self.pins.add(&*self.store, &archive, id).await;
        }
        if self.store.keys().is_empty() {
            return self.store.get(&key, Span::ALL).await?.bytes(MAX_MANIFEST_SIZE).await;
        }
        // With encryption keys, the manifest is returned only if one of them has signed it.
        let (_parsed, bytes) = catalogue::read_with_bytes(&*self.store, &archive, id).await?;
        Ok(bytes)
    }

    /// Streams the byte range `span` of a backup's data as it is stored: compressed, and perhaps encrypted.
    pub(crate) async fn data(
        &self,
        manifest: &Manifest,
        uid: Option<&str>,
        span: Span,
        should_pin: bool,
    ) -> Result<Reading> {
        let archive = self.archive_of(uid)?;
        if should_pin {
            self.pins.add(&*self.store, &archive, manifest.id).await;
        }
        let key = archive.object(manifest.id, &manifest.stored.object)?;
        self.store.get(&key, span).await
    }

    /// Checks that the store accepts writes, by writing and deleting a small object. If Object Lock prevents the
    /// deletion, a later call deletes the object.
    pub(crate) async fn try_write(&self, now: Timestamp) -> Result<()> {
        let folder = self.path.folder()?.join("write-checks")?;
        // The name is random, because the store would not even try to write an object that exists.
        let key = folder.join(&format!("{:016x}", fastrand::u64(..)))?;
        // If the URL asks for Object Lock, the check locks too, because that needs a separate permission.
        let lock = self.url.parse::<StoreUrl>()?.lock();
        let lock_until = lock.and_then(|lock| now.checked_add(lock.min(WRITE_CHECK_LOCK)).ok());
        let writing = self.store.put_if_absent(&key, Bytes::from_static(b"{}\n"), lock_until);
        with_timeout(WRITE_TIMEOUT, "writing to the store", writing).await?;
        let deleting = self.store.list(&folder).try_for_each(|entry| async move {
            drop(self.store.delete(&entry.key).await);
            Ok(())
        });
        drop(timeout(WRITE_TIMEOUT, deleting).await);
        Ok(())
    }

    /// Keeps a backup permanently, or leaves it to the policy's rules, without any hold.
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
            keep::end(&*self.store, &archive, id).await?;
            keep::release(&*self.store, &archive, id, self.clock.now()).await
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

    /// Pins a backup, and returns its database, which is decompressed and checked while it is read.
    pub(crate) async fn database(
        &self,
        manifest: &Manifest,
        uid: Option<&str>,
    ) -> Result<archive::restoring::download::Download> {
        let archive = self.archive_of(uid)?;
        self.pins.add(&*self.store, &archive, manifest.id).await;
        archive::restoring::download::Download::open(self.store.clone(), &archive, manifest)
    }
}

/// Whether the store has the backup's manifest but refuses to return it, as in S3 Glacier or without permission.
///
/// A withheld manifest is not known to be bad, so no repair overwrites it with the other store's version. One with an
/// unknown encryption key or format does not count as withheld, because somebody may have overwritten it.
pub(crate) fn is_withheld(backup: &Backup) -> bool {
    matches!(backup.usability(), Usability::Unreadable(Obstacle::Inaccessible | Obstacle::Denied))
}

/// Fails with [`Error::Timeout`] if `call` takes longer than `limit`. `what` names the call in that error.
pub(crate) async fn with_timeout<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T>>,
) -> Result<T> {
    let result = timeout(limit, call).await;
    result.unwrap_or_else(|_| Err(Error::Timeout(format!("{what} ({limit:?})"))))
}
