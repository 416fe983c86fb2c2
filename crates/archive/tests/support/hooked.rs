//! A store in memory whose calls a test can count, record or fail. The unit tests of several crates include this file.

#![allow(dead_code, reason = "each crate's tests use only some of it")]

use std::fmt::Debug;
use std::ops::Deref;
use std::sync::Arc;

use ::archive::Result;
use ::archive::base::key::Key;
use ::archive::stores::objects::Objects;
use ::archive::stores::{Entry, Put, Reading, Span, Store, Unfinished, Upload};
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use jiff::Timestamp;

/// A call to the store. The times are the ends of locks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Call<'a> {
    Put(&'a Key, Option<Timestamp>),
    Upload,
    Get(&'a Key),
    Head,
    List,
    Delete(&'a Key),
    Unfinished,
    RemoveUnfinished,
    Lock(&'a Key, Timestamp),
}

pub(crate) trait Hook: Debug + Send + Sync + 'static {
    /// Whether the hook stands in for object lock, which the store in memory refuses.
    const HAS_LOCKS: bool = false;

    /// An error keeps the call from reaching the store.
    fn before(&self, call: Call<'_>) -> Result<()>;

    /// Whether deletions never end.
    fn stalls_deletions(&self) -> bool {
        false
    }

    /// The time of an object in a listing.
    fn modified(&self, entry: &Entry) -> Timestamp {
        entry.modified
    }

    /// The store's clock, if it reports one.
    fn time(&self) -> Option<Timestamp> {
        None
    }
}

#[derive(Debug)]
pub(crate) struct Hooked<H> {
    /// The objects, without the hook.
    pub(crate) store: Arc<Objects>,
    pub(crate) hook: Arc<H>,
}

impl<H> Hooked<H> {
    pub(crate) fn new(hook: H) -> Self {
        Self { store: Arc::new(Objects::memory()), hook: Arc::new(hook) }
    }
}

impl<H> Deref for Hooked<H> {
    type Target = H;

    fn deref(&self) -> &H {
        &self.hook
    }
}

#[async_trait]
impl<H: Hook> Store for Hooked<H> {
    fn name(&self) -> String {
        self.store.name()
    }

    async fn put_if_absent(&self, key: &Key, bytes: Bytes, lock: Option<Timestamp>) -> Result<Put> {
        self.hook.before(Call::Put(key, lock))?;
        self.store.put_if_absent(key, bytes, if H::HAS_LOCKS { None } else { lock }).await
    }

    async fn begin_upload(&self, key: &Key, lock: Option<Timestamp>) -> Result<Box<dyn Upload>> {
        self.hook.before(Call::Upload)?;
        self.store.begin_upload(key, lock).await
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        self.hook.before(Call::Get(key))?;
        self.store.get(key, span).await
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        self.hook.before(Call::Head)?;
        self.store.head(key).await
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        if let Err(error) = self.hook.before(Call::List) {
            return stream::iter([Err(error)]).boxed();
        }
        let hook = self.hook.clone();
        let dated = move |entry| Entry { modified: hook.modified(&entry), ..entry };
        self.store.list(folder).map_ok(dated).boxed()
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.hook.before(Call::Delete(key))?;
        if self.hook.stalls_deletions() {
            return std::future::pending().await;
        }
        self.store.delete(key).await
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        self.hook.before(Call::Unfinished)?;
        self.store.unfinished(folder).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.hook.before(Call::RemoveUnfinished)?;
        self.store.remove_unfinished(upload).await
    }

    async fn now(&self, _: &Key) -> Result<Option<Timestamp>> {
        Ok(self.hook.time())
    }

    async fn lock(&self, key: &Key, until: Timestamp) -> Result<()> {
        self.hook.before(Call::Lock(key, until))?;
        if H::HAS_LOCKS { Ok(()) } else { self.store.lock(key, until).await }
    }
}
