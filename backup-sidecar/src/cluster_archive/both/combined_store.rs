//! In a sidecar's pod, commands that only read also see what the first store has lost and the copy still has.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use archive::{
    Error, Result,
    key::Key,
    store::{Entry, Hidden, Put, Reading, Span, Store, Unfinished, Upload},
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use jiff::Timestamp;
use tokio::time::{Instant, timeout};

use crate::cluster_archive::both::{empty_if_gone, is_absent};
use crate::flags::config;
use crate::terminal::output;

/// The URL of the copy of the store in [`STORE`].
const COPY: &str = "ETCD_BACKUP_COPY";
const STORE: &str = "ETCD_BACKUP_STORE";
const LIST_TIMEOUT: Duration = Duration::from_secs(15);
/// After a failure, the copy is left out for this long.
const PAUSE: Duration = Duration::from_mins(1);

/// `first`, whose URL is `url`, together with its copy if it has one.
pub(crate) async fn add_copy(url: &str, first: Arc<dyn Store>) -> anyhow::Result<Arc<dyn Store>> {
    let is_own_store = std::env::var(STORE).is_ok_and(|own| own == url);
    let copy = std::env::var(COPY).unwrap_or_default();
    if !is_own_store || copy.is_empty() {
        return Ok(first);
    }
    match config::location(&copy)?.open(config::store_timeouts()?).await {
        Ok(copy) => Ok(Arc::new(WithCopy { first, copy, failed: Arc::default() })),
        Err(error) => {
            warn_of_copy(&error);
            Ok(first)
        }
    }
}

fn warn_of_copy(error: &Error) {
    output::warn(format_args!("only the first store is read, because the copy fails: {error}"));
}

/// Reads two stores as one, and writes only to the first. The first store may hold newer data, so it must answer.
#[derive(Clone, Debug)]
struct WithCopy {
    first: Arc<dyn Store>,
    copy: Arc<dyn Store>,
    /// When the copy could not be listed.
    failed: Arc<Mutex<Option<Instant>>>,
}

impl WithCopy {
    fn failed(&self) -> MutexGuard<'_, Option<Instant>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_paused(&self) -> bool {
        self.failed().is_some_and(|time| time.elapsed() < PAUSE)
    }

    async fn entries(self, folder: Key) -> Result<Vec<Entry>> {
        let (first, copied) =
            tokio::join!(self.first.list(&folder).try_collect::<Vec<_>>(), self.copied(&folder));
        let mut entries = empty_if_gone(first)?;
        let keys: BTreeSet<_> = entries.iter().map(|entry| &entry.key).collect();
        let manifests = keys.iter().filter(|key| key.as_str().contains("/manifest-"));
        let backups: BTreeSet<_> = manifests.filter_map(|key| key.folder()).collect();
        // What is known about an object in the copy, such as its damage, does not hold for the one in the first store.
        let is_lacking = |Entry { key, .. }: &Entry| {
            !keys.contains(key)
                && key.folder().is_none_or(|folder| !backups.contains(&folder))
                && !key.as_str().contains("/damaged-pieces/")
        };
        let lacking: Vec<_> = copied.into_iter().filter(is_lacking).collect();
        entries.extend(lacking);
        Ok(entries)
    }

    async fn copied(&self, folder: &Key) -> Vec<Entry> {
        if self.is_paused() {
            return Vec::new();
        }
        let listed = timeout(LIST_TIMEOUT, self.copy.list(folder).try_collect::<Vec<_>>()).await;
        let listed = listed.unwrap_or_else(|_| Err(Error::Timeout("listing the copy".into())));
        listed.unwrap_or_else(|error| {
            warn_of_copy(&error);
            *self.failed() = Some(Instant::now());
            Vec::new()
        })
    }

    /// The first store's answer, or the copy's if only that has the object.
    async fn or_copy<T>(
        &self,
        first: Result<T>,
        copied: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let error = match first {
            Err(Error::NoBucket(bucket)) => Error::NotFound(bucket),
            Err(error) if is_absent(&error) || error.is_inaccessible() => error,
            first => return first,
        };
        if self.is_paused() {
            return Err(error);
        }
        copied.await.map_err(|of_copy| if is_absent(&of_copy) { error } else { of_copy })
    }
}

#[async_trait]
impl Store for WithCopy {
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
        let first = self.first.get(key, span).await;
        self.or_copy(first, self.copy.get(key, span)).await
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        let first = self.first.head(key).await;
        self.or_copy(first, self.copy.head(key)).await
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
