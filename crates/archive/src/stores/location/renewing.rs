//! Opens a store again if a call fails after its credentials file was renewed.

use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use jiff::Timestamp;

use super::{address::Location, key_files::KeyFiles};
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{
        environment::Environment,
        interface::{Entry, Hidden, Put, Span, Store, Timeouts, Unfinished, Upload, Uploaded},
        moved::Moved,
        reading::Reading,
    },
};

/// A store whose credentials are in files. An upload keeps the credentials with which it began.
#[derive(Clone, Debug)]
pub(super) struct Renewing {
    location: Arc<Location>,
    env: Environment,
    timeouts: Timeouts,
    opened: Arc<Mutex<(Arc<dyn Store>, KeyFiles)>>,
}

impl Renewing {
    /// Returns the plain store if no file has its credentials.
    pub(super) async fn open(
        location: &Location,
        env: &Environment,
        timeouts: Timeouts,
        connecting: impl Future<Output = Result<Arc<dyn Store>>>,
    ) -> Result<Arc<dyn Store>> {
        // Read first, so that a renewal during the connection is not missed.
        let files = KeyFiles::read(location, env, timeouts).await;
        let store = connecting.await?;
        let Some(files) = files else { return Ok(store) };
        let opened = Arc::new(Mutex::new((store, files)));
        Ok(Arc::new(Self {
            location: Arc::new(location.clone()),
            env: env.clone(),
            timeouts,
            opened,
        }))
    }

    fn opened(&self) -> (Arc<dyn Store>, KeyFiles) {
        self.opened.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The store with newer credentials than those that were `used`, if there are any.
    async fn renewed(&self, used: &KeyFiles) -> Option<Arc<dyn Store>> {
        let files = KeyFiles::read(&self.location, &self.env, self.timeouts).await;
        let files = files.filter(|files| files.renews(used))?;
        let (store, current) = self.opened();
        if current == files {
            return Some(store);
        }
        let store = Box::pin(self.location.connect_usable(&self.env, self.timeouts)).await;
        let store = store
            .inspect_err(|error| {
                tracing::warn!(
                    target: "archive::stores::location::renewing",
                    %error,
                    "the renewed credentials cannot be used"
                );
            })
            .ok()?;
        tracing::info!(
            target: "archive::stores::location::renewing",
            "using the renewed credentials for {}",
            store.name()
        );
        *self.opened.lock().unwrap_or_else(PoisonError::into_inner) = (store.clone(), files);
        Some(store)
    }

    async fn call<T, F>(&self, call: impl Fn(Arc<dyn Store>) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let (store, used) = self.opened();
        let error = match call(store).await {
            Err(error) if may_be_revoked(&error) => error,
            result => return result,
        };
        let store = self.renewed(&used).await.ok_or(error)?;
        call(store).await
    }

    /// Takes up newer credentials for later calls, after the failure of one that is not retried.
    async fn renew_after(&self, error: Option<&Error>) {
        if error.is_some_and(may_be_revoked) {
            self.renewed(&self.opened().1).await;
        }
    }

    /// A listing is retried only before its first item, so that no item is repeated.
    fn listing<T: Send + 'static>(
        &self,
        list: impl Fn(Arc<dyn Store>) -> BoxStream<'static, Result<T>> + Send + Sync + 'static,
    ) -> BoxStream<'static, Result<T>> {
        let this = self.clone();
        stream::once(async move { this.call(|store| started(list(store))).await })
            .try_flatten()
            .boxed()
    }
}

/// An upload cannot be repeated here. But if it is refused, as with a read-only key, the next one gets the newer key.
#[derive(Debug)]
struct RenewingUpload {
    upload: Box<dyn Upload>,
    store: Renewing,
}

#[async_trait]
impl Upload for RenewingUpload {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        let written = self.upload.write(bytes).await;
        self.store.renew_after(written.as_ref().err()).await;
        written
    }

    fn expect_bytes(&mut self, bytes: u64) {
        self.upload.expect_bytes(bytes);
    }

    fn moved(&self) -> Moved {
        self.upload.moved()
    }

    async fn finish(self: Box<Self>) -> Result<Uploaded> {
        let finished = self.upload.finish().await;
        self.store.renew_after(finished.as_ref().err()).await;
        finished
    }

    async fn abort(self: Box<Self>) -> Result<()> {
        self.upload.abort().await
    }
}

/// Fails if the first item is an error.
async fn started<T: Send + 'static>(
    mut items: BoxStream<'static, Result<T>>,
) -> Result<BoxStream<'static, Result<T>>> {
    Ok(match items.try_next().await? {
        Some(first) => stream::iter([Ok(first)]).chain(items).boxed(),
        None => stream::empty().boxed(),
    })
}

/// The answer to a HEAD has no error code, so a revoked key may look like a missing permission or a bad request. A key
/// of another account may not see the bucket.
fn may_be_revoked(error: &Error) -> bool {
    matches!(
        error,
        Error::Credentials { .. }
            | Error::NoCredentials(_)
            | Error::Denied { .. }
            | Error::NoBucket(_)
            | Error::Other { .. }
    )
}

#[async_trait]
impl Store for Renewing {
    fn name(&self) -> String {
        self.opened().0.name()
    }

    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        let bytes = &bytes;
        self.call(|store| async move { store.put_if_absent(key, bytes.clone(), lock_until).await })
            .await
    }

    async fn put_idempotent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        let bytes = &bytes;
        self.call(|store| async move { store.put_idempotent(key, bytes.clone(), lock_until).await })
            .await
    }

    async fn begin_upload(
        &self,
        key: &Key,
        lock_until: Option<Timestamp>,
    ) -> Result<Box<dyn Upload>> {
        let upload =
            self.call(|store| async move { store.begin_upload(key, lock_until).await }).await?;
        Ok(Box::new(RenewingUpload { upload, store: self.clone() }))
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        self.call(|store| async move { store.get(key, span).await }).await
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        self.call(|store| async move { store.head(key).await }).await
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let folder = folder.clone();
        self.listing(move |store| store.list(&folder))
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.call(|store| async move { store.delete(key).await }).await
    }

    async fn delete_many(&self, keys: &[Key]) -> Vec<Result<()>> {
        let results = self.opened().0.delete_many(keys).await;
        self.renew_after(results.iter().find_map(|result| result.as_ref().err())).await;
        results
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        self.call(|store| async move { store.unfinished(folder).await }).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.call(|store| async move { store.remove_unfinished(upload).await }).await
    }

    async fn now(&self, absent: &Key) -> Result<Option<Timestamp>> {
        self.call(|store| async move { store.now(absent).await }).await
    }

    async fn lock(&self, key: &Key, until: Timestamp) -> Result<()> {
        self.call(|store| async move { store.lock(key, until).await }).await
    }

    fn hidden(&self, folder: &Key, after: Option<&Key>) -> BoxStream<'static, Result<Hidden>> {
        let (folder, after) = (folder.clone(), after.cloned());
        self.listing(move |store| store.hidden(&folder, after.as_ref()))
    }

    async fn undelete(&self, hidden: &Hidden) -> Result<()> {
        self.call(|store| async move { store.undelete(hidden).await }).await
    }
}
