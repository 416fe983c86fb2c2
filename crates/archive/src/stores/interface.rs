//! The trait that every kind of store implements, and the types in its calls.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use encryption::Keys;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use jiff::Timestamp;

use super::{moved::Moved, reading::Reading};
use crate::{
    base::key::Key,
    error::{Error, Result},
};

/// The largest size of a part of an upload in bytes. See [`Upload::expect_bytes`] for smaller ones.
pub const PART: usize = 8 << 20;
/// Parts that one upload sends concurrently, while the next part is filled.
pub const PARTS_IN_FLIGHT: usize = 2;
const CONCURRENT_DELETIONS: usize = 32;

/// An object as a list shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its key.
    pub key: Key,
    /// Its size in bytes.
    pub size: u64,
    /// When it was written, by the clock of the store.
    pub modified: Timestamp,
}

/// The result of writing an object only if it is absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Put {
    /// The object exists with exactly these bytes. It may have existed before with the same bytes: after a lost
    /// answer this makes no difference.
    Created,
    /// Another object with this key exists and is unchanged.
    AlreadyThere,
}

/// The bytes to read of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The first byte.
    pub start: u64,
    /// The byte after the last. Absent: up to the end of the object.
    pub end: Option<u64>,
}

impl Span {
    /// The whole object.
    pub const ALL: Self = Self { start: 0, end: None };

    /// From this byte to the end.
    pub fn from(start: u64) -> Self {
        Self { start, end: None }
    }

    /// From `start` up to but excluding `end`, which must be greater.
    pub fn between(start: u64, end: u64) -> Self {
        Self { start, end: Some(end) }
    }

    /// The first byte and the byte after the last in an object of this size. The span may end after the object, but
    /// must not begin after it.
    pub(crate) fn within(self, key: &Key, size: u64) -> Result<(u64, u64)> {
        let end = self.end.unwrap_or(size).min(size);
        if self == Self::ALL || self.start < end {
            return Ok((self.start, end));
        }
        let asked = self.end.map_or_else(String::new, |end| end.to_string());
        Err(Error::BadInput(format!(
            "bytes {}..{asked} of {key} do not exist; it has {size} bytes",
            self.start
        )))
    }
}

/// An uploaded object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uploaded {
    /// Its size in bytes, as the store confirmed it.
    pub size: u64,
    /// The `ETag`, if the store has one.
    pub etag: Option<String>,
}

/// An upload that was neither finished nor aborted: its writer has crashed or is still writing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfinished {
    /// The key of the object.
    pub key: Key,
    /// The upload ID.
    pub upload: String,
    /// When it was last changed.
    pub modified: Timestamp,
}

/// An object that a plain deletion has hidden in a bucket with versioning. Its bytes are still stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hidden {
    /// Its key.
    pub key: Key,
    /// The version IDs of its delete markers.
    pub markers: Vec<String>,
}

/// An object store.
#[async_trait]
pub trait Store: fmt::Debug + Send + Sync {
    /// The name of the store in messages, such as `the bucket backups`.
    fn name(&self) -> String;

    /// The keys with which backups are written and read, see [`Keyed`](crate::formats::keyed::Keyed).
    fn keys(&self) -> Keys {
        Keys::default()
    }

    /// Writes a small object if no object with this key exists. When this returns [`Put::Created`], the object is
    /// durable and completely visible. After an error it may exist or not. If several writers write different
    /// bytes, at most one gets [`Put::Created`].
    ///
    /// The store refuses to delete the object before `lock_until`.
    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put>;

    /// Like [`Store::put_if_absent`], for an object whose key determines its content. Writers that overlap may all get
    /// [`Put::Created`], and the bytes of any of them stay. So a store without conditional writes need not wait for
    /// the others. A store that wraps another one should forward this call.
    async fn put_idempotent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        self.put_if_absent(key, bytes, lock_until).await
    }

    /// Begins an upload of unknown size. Nothing is visible under `key` before
    /// [`Upload::finish`] returns.
    async fn begin_upload(
        &self,
        key: &Key,
        lock_until: Option<Timestamp>,
    ) -> Result<Box<dyn Upload>>;

    /// Reads a part of an object.
    async fn get(&self, key: &Key, span: Span) -> Result<Reading>;

    /// Size and age of an object.
    async fn head(&self, key: &Key) -> Result<Entry>;

    /// Lists all objects below a folder, in any order. Leaves out unfinished uploads and objects whose names are no
    /// [`Key`].
    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>>;

    /// Like [`Store::list`], but with the names under which the objects are stored, and without hiding any, see
    /// [`Keyed`](crate::formats::keyed::Keyed).
    fn list_stored(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        self.list(folder)
    }

    /// The unreadable folders that the last listings have left out, see
    /// [`Keyed::skipping_unreadable`](crate::formats::keyed::Keyed::skipping_unreadable).
    fn skipped_folders(&self) -> Vec<Key> {
        Vec::new()
    }

    /// Deletes an object. Succeeds if the object does not exist. The deletion is durable when this returns.
    async fn delete(&self, key: &Key) -> Result<()>;

    /// Deletes many objects in any order, each as [`Store::delete`] does. The results have the order of `keys`.
    async fn delete_many(&self, keys: &[Key]) -> Vec<Result<()>> {
        one_by_one(self, keys).await
    }

    /// Lists the uploads below a folder that were neither finished nor aborted.
    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>>;

    /// Removes an unfinished upload. Succeeds if it does not exist.
    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()>;

    /// Reads the store's clock without writing, by asking for a key that does not exist. `None` if the store does not
    /// report its time.
    async fn now(&self, _absent: &Key) -> Result<Option<Timestamp>> {
        Ok(None)
    }

    /// Locks an existing object until at least this time. Never shortens a lock.
    async fn lock(&self, _key: &Key, _until: Timestamp) -> Result<()> {
        Err(no_locks())
    }

    /// Lists the hidden objects below a folder, in the order of their keys. Skips the keys up to `after`.
    fn hidden(&self, _folder: &Key, _after: Option<&Key>) -> BoxStream<'static, Result<Hidden>> {
        stream::iter([Err(no_markers())]).boxed()
    }

    /// Removes the delete markers of a hidden object. The object is visible when this returns.
    async fn undelete(&self, _hidden: &Hidden) -> Result<()> {
        Err(no_markers())
    }
}

/// A running upload. Dropping it tries to remove what was stored so far; [`Store::unfinished`] finds the rest.
#[async_trait]
pub trait Upload: fmt::Debug + Send {
    /// Writes the next bytes. Waits while [`PARTS_IN_FLIGHT`] parts are being sent. After an error the upload
    /// cannot be used any more.
    async fn write(&mut self, bytes: Bytes) -> Result<()>;

    /// Announces roughly how large the object will be at most, so that the upload may use smaller parts and less
    /// memory. Has no effect after the first write.
    fn expect_bytes(&mut self, _bytes: u64) {}

    /// Counts the progress of the upload.
    fn moved(&self) -> Moved;

    /// Makes the object visible. When this returns, the object is complete and durable. After an error it may
    /// exist, but must not be used. [`Error::AlreadyExists`]: another object has the key and is unchanged.
    async fn finish(self: Box<Self>) -> Result<Uploaded>;

    /// Removes what was stored so far.
    async fn abort(self: Box<Self>) -> Result<()>;
}

/// The timeouts for calls to a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// For a small call with all its attempts.
    pub call: Duration,
    /// For a stream or an upload without progress.
    pub idle: Duration,
    /// For one attempt of a small call.
    pub attempt: Duration,
}

impl Timeouts {
    /// How long a call is retried while the store is throttling: a minute and a half by default.
    pub fn throttled(self) -> Duration {
        self.call * 3 / 2
    }
}

impl Default for Timeouts {
    fn default() -> Self {
        let [call, idle, attempt] = [60, 60, 25].map(Duration::from_secs);
        Self { call, idle, attempt }
    }
}

pub(super) fn no_locks() -> Error {
    Error::Unsupported("object lock; only S3 does".to_owned())
}

fn no_markers() -> Error {
    Error::Unsupported("delete markers; only S3 does".to_owned())
}

/// Parses the HTTP header `Date`.
pub(super) fn http_date(text: &str) -> Option<Timestamp> {
    jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).ok()
}

/// Deletes many objects with one call for each.
pub(super) async fn one_by_one<S: Store + ?Sized>(store: &S, keys: &[Key]) -> Vec<Result<()>> {
    let calls: Vec<_> = keys.iter().map(|key| store.delete(key)).collect();
    stream::iter(calls).buffered(CONCURRENT_DELETIONS).collect().await
}

/// Compares the existing object with the bytes that were to be written. If the store has refused the key but the object
/// cannot be read, another upload of it is still running.
pub(super) async fn compare(store: &dyn Store, key: &Key, bytes: &Bytes) -> Result<Put> {
    let there = match store.get(key, Span::ALL).await {
        Err(missing @ Error::NotFound(_)) => return Err(Error::Unavailable(missing.to_string())),
        there => there?,
    };
    let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    if there.size() != length || there.bytes(length).await? != bytes {
        return Ok(Put::AlreadyThere);
    }
    Ok(Put::Created)
}
