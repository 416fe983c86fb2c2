//! A store that simulates a killed process: all writes fail after a set number.

use std::sync::atomic::{AtomicUsize, Ordering};

use archive::{
    Error, Result,
    key::Key,
    store::{Entry, Put, Reading, Span, Store, Unfinished, Upload, objects::Objects},
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use jiff::Timestamp;

#[derive(Debug)]
pub(in crate::change_log) struct Mortal {
    pub(in crate::change_log) store: Objects,
    pub(in crate::change_log) left: AtomicUsize,
}

impl Mortal {
    fn change(&self) -> Result<()> {
        let less = |left: usize| left.checked_sub(1);
        let is_alive = self.left.fetch_update(Ordering::SeqCst, Ordering::SeqCst, less).is_ok();
        if is_alive { Ok(()) } else { Err(Error::Unavailable("the process was killed".into())) }
    }
}

#[async_trait]
impl Store for Mortal {
    fn name(&self) -> String {
        self.store.name()
    }

    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        self.change()?;
        self.store.put_if_absent(key, bytes, lock_until).await
    }

    async fn begin_upload(&self, key: &Key, lock: Option<Timestamp>) -> Result<Box<dyn Upload>> {
        self.store.begin_upload(key, lock).await
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        self.store.get(key, span).await
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        self.store.head(key).await
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        self.store.list(folder)
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.change()?;
        self.store.delete(key).await
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        self.store.unfinished(folder).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.store.remove_unfinished(upload).await
    }
}
