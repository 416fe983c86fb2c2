//! A store in memory with faults.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use ::archive::key::Key;
use ::archive::store::{Entry, Put, Reading, Span, Store, Unfinished, Upload, objects::Objects};
use ::archive::{Error, Result};
use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt;
use futures::stream::{self, BoxStream, StreamExt};
use jiff::{SignedDuration, Timestamp};

/// The present faults.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    pub(crate) no_lists: AtomicBool,
    pub(crate) no_deletions: AtomicBool,
    /// Listing unfinished uploads fails.
    pub(crate) no_unfinished: AtomicBool,
    /// Deletions never end.
    pub(crate) endless_deletions: AtomicBool,
    /// Listed objects look two days older than they are.
    pub(crate) is_old: AtomicBool,
    /// No small object can be written, not even an empty one.
    pub(crate) is_full: AtomicBool,
    /// Objects whose key contains one of these texts are in an archive tier.
    pub(crate) archived: Mutex<Vec<String>>,
    /// The number of listings, reads and heads so far.
    pub(crate) reads: AtomicUsize,
}

const TWO_DAYS: SignedDuration = SignedDuration::from_hours(48);

#[derive(Debug)]
pub(crate) struct FailingStore {
    pub(crate) store: Arc<Objects>,
    pub(crate) faults: Arc<Faults>,
}

fn check(fails: &AtomicBool) -> Result<()> {
    if fails.load(Ordering::SeqCst) {
        return Err(Error::Unavailable("connection refused".into()));
    }
    Ok(())
}

#[async_trait]
impl Store for FailingStore {
    fn name(&self) -> String {
        self.store.name()
    }

    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        if self.faults.is_full.load(Ordering::SeqCst) {
            return Err(Error::Full("no space left".into()));
        }
        self.store.put_if_absent(key, bytes, lock_until).await
    }

    async fn begin_upload(
        &self,
        key: &Key,
        lock_until: Option<Timestamp>,
    ) -> Result<Box<dyn Upload>> {
        self.store.begin_upload(key, lock_until).await
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        self.faults.reads.fetch_add(1, Ordering::SeqCst);
        if self.faults.archived.lock().unwrap().iter().any(|text| key.as_str().contains(text)) {
            return Err(Error::archived(key, "InvalidObjectState"));
        }
        self.store.get(key, span).await
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        self.faults.reads.fetch_add(1, Ordering::SeqCst);
        self.store.head(key).await
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        self.faults.reads.fetch_add(1, Ordering::SeqCst);
        match check(&self.faults.no_lists) {
            Ok(()) if self.faults.is_old.load(Ordering::SeqCst) => self
                .store
                .list(folder)
                .map_ok(|entry| Entry { modified: entry.modified - TWO_DAYS, ..entry })
                .boxed(),
            Ok(()) => self.store.list(folder),
            Err(error) => stream::iter([Err(error)]).boxed(),
        }
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        check(&self.faults.no_deletions)?;
        if self.faults.endless_deletions.load(Ordering::SeqCst) {
            return std::future::pending().await;
        }
        self.store.delete(key).await
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        check(&self.faults.no_unfinished)?;
        self.store.unfinished(folder).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.store.remove_unfinished(upload).await
    }
}
