//! An open store of the crate `object_store`, and what all calls to it share.

use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;
use object_store::{ObjectStore, path::Path};

use super::error;
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{interface::Timeouts, limits::with_timeout},
};

/// How an upload becomes visible only if its key is free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::stores) enum Commit {
    /// By a rename that fails if the target exists.
    Rename,
    /// By a check just before the end.
    Check,
}

/// A store of the crate `object_store`.
#[derive(Clone, Debug)]
pub struct Objects {
    pub(in crate::stores) inner: Arc<dyn ObjectStore>,
    pub(in crate::stores) name: String,
    pub(in crate::stores) prefix: Option<Key>,
    pub(in crate::stores) commit: Commit,
    /// The size of the parts of an upload.
    pub(in crate::stores) part: usize,
    /// The size of the pieces for reading, if those of `object_store` are too small.
    pub(in crate::stores) piece: Option<u64>,
    pub(in crate::stores) timeouts: Timeouts,
    /// The most objects that one request deletes. `None` if the store has no batches.
    pub(in crate::stores) batch: Option<usize>,
    /// `None` if the store is not reached by HTTP.
    pub(in crate::stores) date: Option<Arc<LastDate>>,
}

/// The header `Date` of the store's last answer to a HEAD request.
#[derive(Debug, Default)]
pub(in crate::stores) struct LastDate(Mutex<Option<Timestamp>>);

impl LastDate {
    pub(in crate::stores) fn set(&self, date: Option<Timestamp>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = date;
    }

    pub(super) fn get(&self) -> Option<Timestamp> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Objects {
    /// A store in memory, for tests.
    pub fn memory() -> Self {
        Self {
            inner: Arc::new(object_store::memory::InMemory::new()),
            name: "the memory".to_owned(),
            prefix: None,
            commit: Commit::Rename,
            part: 1 << 20,
            piece: None,
            timeouts: Timeouts::default(),
            batch: None,
            date: None,
        }
    }

    pub(in crate::stores) fn path(&self, key: &Key) -> Path {
        match &self.prefix {
            Some(prefix) => Path::from(format!("{prefix}/{key}")),
            None => Path::from(key.as_str()),
        }
    }

    pub(super) async fn call<T>(
        &self,
        what: &str,
        key: &Key,
        call: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        let what = format!("{what} {key}");
        let translated = async { call.await.map_err(|error| self.translate(&what, error)) };
        with_timeout(self.timeouts.call, || what.clone(), translated).await
    }

    pub(in crate::stores) fn translate(&self, what: &str, error: object_store::Error) -> Error {
        error::translate(&self.name, what, error)
    }

    pub(super) fn translate_read(&self, key: &Key, error: object_store::Error) -> Error {
        error::translate_read(&self.name, key.as_str(), error)
    }
}
