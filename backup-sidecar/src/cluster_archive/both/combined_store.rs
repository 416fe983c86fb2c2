//! Presents the first store and its copy as one [`Store`], for the commands that read keys and backups.
//!
//! The copy supplies the objects that the first store lacks, the [`Substitutes`] for the backups that are damaged there,
//! and the pieces of the change log that turn out to be damaged when they are read. This hides the state of the first
//! store, so commands that check or change a store, such as `verify`, must not use it.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use archive::base::key::Key;
use archive::formats::keyed::Keyed;
use archive::formats::log::{MAX_PIECE_SIZE, Step};
use archive::formats::stored_piece::{damage_recorded_at, piece_stored_at, reading_of};
use archive::stores::{Entry, Hidden, Put, Reading, Span, Store, Unfinished, Upload};
use archive::{Error, Result};
use archive_reader::Scope;
use async_trait::async_trait;
use bytes::Bytes;
use encryption::Keys;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use jiff::Timestamp;
use tokio::time::{Instant, timeout};

use super::piece;
use super::preference::{empty_if_gone, is_absent};
use super::substitutes::Substitutes;
use crate::cluster_archive::{merged::is_whole, with_timeout};

/// How long a command waits for the copy's list before it continues without the copy.
const LIST_TIMEOUT: Duration = Duration::from_secs(15);
/// Comparing the stores reads every manifest, which takes seconds for thousands of backups.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(30);
/// After a failed listing, the copy is left out for this long.
const PAUSE: Duration = Duration::from_mins(1);

/// Reads two stores as one, and writes only to the first. The first store may hold newer data, so it must answer.
#[derive(Clone, Debug)]
pub(crate) struct CombinedStore {
    first: Arc<dyn Store>,
    copy: Arc<dyn Store>,
    /// The first store with the encryption keys, which are needed to check a piece.
    decoder: Keyed,
    pub(crate) substitutes: Arc<Substitutes>,
    /// The pieces for which the user has been told that the copy supplies them.
    reported_pieces: Arc<Mutex<BTreeSet<Step>>>,
    /// When a listing of the copy last failed.
    last_failure: Arc<Mutex<Option<Instant>>>,
    /// Shows a warning to the user.
    warn: fn(String),
}

/// The warning for a command that continues without the copy.
pub(crate) fn copy_fails(error: &Error) -> String {
    format!("only the first store is read, because the copy fails: {error}")
}

impl CombinedStore {
    /// Compares the stores once, to find the substitutes for the clusters in `scope`. `keys` authenticate the
    /// manifests. If the comparison fails, this warns and continues without substitutes.
    pub(crate) async fn open(
        first: Arc<dyn Store>,
        copy: Arc<dyn Store>,
        keys: &Keys,
        scope: &Scope,
        warn: fn(String),
    ) -> Result<Self> {
        let mut store = Self {
            decoder: Keyed::new(first.clone(), keys.clone()),
            first,
            copy,
            substitutes: Arc::default(),
            reported_pieces: Arc::default(),
            last_failure: Arc::default(),
            warn,
        };
        // This also pauses a copy that is down, so that the command waits for it only once.
        if store.list_copy(&scope.folder()?).await.is_empty() {
            return Ok(store);
        }
        let copy = Keyed::new(store.copy.clone(), keys.clone());
        let comparing = Box::pin(Substitutes::find(&store.decoder, &copy, scope));
        let compared = with_timeout(COMPARE_TIMEOUT, "comparing the stores", comparing).await;
        match compared {
            Ok(substitutes) => store.substitutes = Arc::new(substitutes),
            Err(error) => warn(format!("cannot compare the first store with the copy: {error}")),
        }
        Ok(store)
    }

    fn last_failure(&self) -> MutexGuard<'_, Option<Instant>> {
        self.last_failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_copy_paused(&self) -> bool {
        self.last_failure().is_some_and(|time| time.elapsed() < PAUSE)
    }

    /// Lists each object below `folder` once, as the store that supplies it describes it.
    async fn entries(self, folder: Key) -> Result<Vec<Entry>> {
        let (first, copied) =
            tokio::join!(self.first.list(&folder).try_collect::<Vec<_>>(), self.list_copy(&folder));
        let mut entries = empty_if_gone(first)?;
        // A paused copy supplies nothing, so the first store's entries stay, even the damaged ones.
        if !self.is_copy_paused() {
            self.remove_substituted(&mut entries, &copied);
        }
        entries.extend(only_in_copy(&entries, copied));
        Ok(entries)
    }

    /// Removes the first store's entries whose substitutes the copy still lists. Also removes the records of damaged
    /// pieces that the copy has intact, because readers would avoid those pieces.
    fn remove_substituted(&self, first: &mut Vec<Entry>, copied: &[Entry]) {
        // A substitute's `key` is a backup's folder, so several entries share it.
        let substitute_of = |entry: &Entry| Some(&self.substitutes.of_object(&entry.key)?.key);
        let available: BTreeSet<_> = copied.iter().filter_map(substitute_of).collect();
        first.retain(|entry| {
            let is_substituted = substitute_of(entry).is_some_and(|key| available.contains(key));
            !is_substituted && !self.substitutes.is_damage_record(&entry.key)
        });
    }

    /// Lists the copy. A failure causes a warning, and the copy then counts as empty for [`PAUSE`].
    async fn list_copy(&self, folder: &Key) -> Vec<Entry> {
        if self.is_copy_paused() {
            return Vec::new();
        }
        let listed = timeout(LIST_TIMEOUT, self.copy.list(folder).try_collect::<Vec<_>>()).await;
        let listed = listed.unwrap_or_else(|_| Err(Error::Timeout("listing the copy".into())));
        listed.unwrap_or_else(|error| {
            (self.warn)(copy_fails(&error));
            *self.last_failure() = Some(Instant::now());
            Vec::new()
        })
    }

    /// Reads and checks the piece that is stored under `key`.
    async fn read_piece(&self, key: &Key, step: Step) -> Result<Bytes> {
        let from_first =
            async { self.first.get(key, Span::ALL).await?.bytes(MAX_PIECE_SIZE).await };
        let from_copy = async { self.copy.get(key, Span::ALL).await?.bytes(MAX_PIECE_SIZE).await };
        let is_intact = |stored| async move {
            match self.decoder.decode(key, stored).await {
                // `is_whole` parses the decrypted piece to its end.
                Ok(plain) => is_whole(step, plain).await,
                // A missing encryption key is not damage, and the copy's piece needs the same key.
                Err(error) => !matches!(error, Error::Damaged { .. }),
            }
        };
        let piece = match piece::read(from_first, is_intact, from_copy).await {
            // A bucket that no longer exists counts as empty.
            Err(Error::NoBucket(bucket)) => return Err(Error::NotFound(bucket)),
            piece => piece?,
        };
        let mut reported = self.reported_pieces.lock().unwrap_or_else(PoisonError::into_inner);
        if piece.replaces_damaged && reported.insert(step) {
            self.warn_of_substitute(key, "it is damaged");
        }
        Ok(piece.bytes)
    }

    fn warn_of_substitute(&self, key: &Key, damage: &str) {
        (self.warn)(format!(
            "reading {key} from the copy; the problem in the first store: {damage}"
        ));
    }

    /// Sends a request for an object to the store that supplies it, and to the other store if the object is not there.
    /// The copy is also asked for an object that is inaccessible in the first store.
    async fn read<T>(
        &self,
        key: &Key,
        from_first: impl Future<Output = Result<T>>,
        from_copy: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        if let Some(substitute) = self.substitutes.of_object(key)
            && !self.is_copy_paused()
        {
            substitute.warning.call_once(|| {
                self.warn_of_substitute(&substitute.key, &substitute.damage);
            });
            return match from_copy.await {
                // `is_absent`: the store has answered that the object or its bucket does not exist.
                Err(error) if is_absent(&error) => from_first.await,
                answer => answer,
            };
        }
        let error = match from_first.await {
            // A bucket that no longer exists counts as empty.
            Err(Error::NoBucket(bucket)) => Error::NotFound(bucket),
            // An inaccessible object is in an archive tier, or its KMS key is disabled.
            Err(error) if is_absent(&error) || error.is_inaccessible() => error,
            answer => return answer,
        };
        if self.is_copy_paused() {
            return Err(error);
        }
        from_copy.await.map_err(|of_copy| if is_absent(&of_copy) { error } else { of_copy })
    }
}

/// Returns the copy's entries that `first` lacks.
///
/// Verifications leave their results as objects, in the backup's folder or in `damaged-pieces`. The copy's results say
/// nothing about the first store. So `damaged-pieces` is left out, and so is the folder of each backup that `first`
/// has.
fn only_in_copy(first: &[Entry], mut copied: Vec<Entry>) -> Vec<Entry> {
    let keys: BTreeSet<_> = first.iter().map(|entry| &entry.key).collect();
    let manifests = keys.iter().filter(|key| key.as_str().contains("/manifest-"));
    let backup_folders: BTreeSet<_> = manifests.filter_map(|key| key.folder()).collect();
    copied.retain(|Entry { key, .. }| {
        !keys.contains(key)
            && key.folder().is_none_or(|folder| !backup_folders.contains(&folder))
            && damage_recorded_at(key).is_none()
    });
    copied
}

#[async_trait]
impl Store for CombinedStore {
    fn name(&self) -> String {
        self.first.name()
    }

    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        self.first.put_if_absent(key, bytes, lock_until).await
    }

    async fn begin_upload(
        &self,
        key: &Key,
        lock_until: Option<Timestamp>,
    ) -> Result<Box<dyn Upload>> {
        self.first.begin_upload(key, lock_until).await
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        // A piece can be checked for damage only as a whole, so a partial read is treated like any other object.
        if let Some(step) =
            piece_stored_at(key).filter(|_| span == Span::ALL && !self.is_copy_paused())
        {
            return Ok(reading_of(key, self.read_piece(key, step).await?));
        }
        self.read(key, self.first.get(key, span), self.copy.get(key, span)).await
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        self.read(key, self.first.head(key), self.copy.head(key)).await
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let entries = self.clone().entries(folder.clone());
        entries.map_ok(|all| stream::iter(all).map(Ok)).try_flatten_stream().boxed()
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.first.delete(key).await
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        self.first.unfinished(folder).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.first.remove_unfinished(upload).await
    }

    async fn now(&self, absent: &Key) -> Result<Option<Timestamp>> {
        self.first.now(absent).await
    }

    fn hidden(&self, folder: &Key, after: Option<&Key>) -> BoxStream<'static, Result<Hidden>> {
        self.first.hidden(folder, after)
    }
}
