//! A store together with the keys of its backups.
//!
//! The code for backups asks for the keys with [`Store::keys`]. The code for change logs knows nothing of encryption:
//! this store shows an encrypted run under the names and with the content of an unencrypted one.
//!
//! With keys, unencrypted runs are hidden, because anybody could have written them. Without keys, both kinds are
//! listed, so that they can be pruned and copied, and reading an encrypted piece fails with `KeyMissing`.

mod content;
mod names;
mod skipped;

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use encryption::{KeyId, Keys};
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use jiff::Timestamp;

use super::{
    layout::ArchivePath,
    log::{MAX_INFO_SIZE, MAX_PIECE_SIZE, RunId},
};
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{Entry, Hidden, Put, Reading, Span, Store, Timeouts, Unfinished, Upload},
};
use names::Object;
pub(crate) use names::Object as RunObject;
use skipped::Skipped;

/// A store with keys, or with none. Clones share what they have listed.
#[derive(Clone, Debug)]
pub struct Keyed {
    inner: Arc<dyn Store>,
    keys: Keys,
    /// The folders of the encrypted runs that were listed, with the key in the name of each run's file.
    runs: Arc<Mutex<BTreeMap<Key, Option<KeyId>>>>,
    /// `None` if an unreadable folder fails the listing.
    skipped: Option<Skipped>,
}

impl Keyed {
    /// Makes no call.
    pub fn new(inner: Arc<dyn Store>, keys: Keys) -> Self {
        Self { inner, keys, runs: Arc::default(), skipped: None }
    }

    /// Lets listings continue after a folder that this user may not read, and calls `warn` once for each. Callers must
    /// ask [`Store::skipped_folders`] before they conclude that something is absent.
    #[must_use]
    pub fn skipping_unreadable(self, warn: fn(&str)) -> Self {
        Self { skipped: Some(Skipped::new(warn)), ..self }
    }

    /// The store with the objects as they are.
    pub fn inner(&self) -> &Arc<dyn Store> {
        &self.inner
    }

    /// Whether a listed run has encrypted objects.
    pub fn is_encrypted(&self, archive: &ArchivePath, run: RunId) -> bool {
        run.folder(archive).is_ok_and(|folder| self.runs().contains_key(&folder))
    }

    /// The key of a listed run. `None` if it is not encrypted, or has lost its file.
    pub fn key_of_run(&self, archive: &ArchivePath, run: RunId) -> Option<KeyId> {
        *self.runs().get(&run.folder(archive).ok()?)?
    }

    /// The key under which a listed object is stored.
    pub fn stored_key(&self, key: &Key) -> Result<Key> {
        match self.encrypted(key) {
            Some((run, object)) => object.key(&run),
            None => Ok(key.clone()),
        }
    }

    /// What [`Store::get`] returns for an object with this stored key and these stored bytes.
    pub async fn decode(&self, stored_key: &Key, bytes: Bytes) -> Result<Bytes> {
        match Object::parse(stored_key) {
            Some((_, Object::SignedInfo(id))) => {
                content::open_info(&self.keys, id, stored_key, &bytes)
            }
            Some((_, Object::EncryptedPiece(_))) => {
                content::decrypt_piece(&self.keys, stored_key, bytes).await
            }
            _ => Ok(bytes),
        }
    }

    /// The run's folder and the stored form of the object, if it belongs to an encrypted run.
    fn encrypted(&self, key: &Key) -> Option<(Key, Object)> {
        let (run, object) = Object::parse(key)?;
        let listed = self.runs().get(&run).copied();
        let object = match object {
            _ if listed.is_none() && self.keys.is_empty() => return None,
            Object::Info => Object::SignedInfo(listed.flatten().or(self.keys.current())?),
            Object::Piece(name) => Object::EncryptedPiece(name),
            Object::SignedInfo(_) | Object::EncryptedPiece(_) => return None,
        };
        Some((run, object))
    }

    /// The key that writes into a run. Merged pieces keep the key of their run.
    fn writing_key(&self, run: &Key) -> Result<KeyId> {
        match self.runs().get(run).copied().flatten().or(self.keys.current()) {
            Some(id) if self.keys.contains(id) => Ok(id),
            Some(id) => Err(Error::key_missing(run, id)),
            None => {
                Err(Error::Unsupported(format!("unencrypted pieces in the encrypted run {run}")))
            }
        }
    }

    fn entries(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let entries = self.inner.list(folder);
        match &self.skipped {
            Some(skipped) => skipped.filter(folder, entries),
            None => entries,
        }
    }

    /// The entry under its unencrypted name; `None` if it is hidden.
    fn shown(&self, entry: Entry) -> Result<Option<Entry>> {
        let Some((run, object)) = Object::parse(&entry.key) else { return Ok(Some(entry)) };
        if object == object.plain() {
            return Ok(self.keys.is_empty().then_some(entry));
        }
        let key = object.plain().key(&run)?;
        let mut runs = self.runs();
        let known = runs.entry(run).or_default();
        // A planted file that names another key must not replace the real one.
        if let Object::SignedInfo(id) = object
            && (known.is_none() || self.keys.contains(id))
        {
            *known = Some(id);
        }
        Ok(Some(Entry { key, ..entry }))
    }

    /// Calls `write` with the stored key and the stored bytes of an object.
    async fn put<F: Future<Output = Result<Put>>>(
        &self,
        key: &Key,
        bytes: Bytes,
        write: impl FnOnce(Key, Bytes) -> F,
    ) -> Result<Put> {
        let Some((run, object)) = self.encrypted(key) else {
            return write(key.clone(), bytes).await;
        };
        let (id, path) = (self.writing_key(&run)?, object.key(&run)?);
        if let Object::SignedInfo(_) = object {
            let signed = content::sign_info(&self.keys, id, &path, &bytes)?;
            return write(path, signed).await;
        }
        let stored = content::encrypt_piece(&self.keys, id, &path, bytes.clone()).await?;
        match write(path.clone(), stored).await? {
            // Each encryption of the same piece gives other bytes.
            Put::AlreadyThere if self.read(&path).await? == bytes => Ok(Put::Created),
            put => Ok(put),
        }
    }

    async fn read(&self, stored_key: &Key) -> Result<Bytes> {
        let is_info = matches!(Object::parse(stored_key), Some((_, Object::SignedInfo(_))));
        let limit = if is_info { MAX_INFO_SIZE } else { MAX_PIECE_SIZE };
        let bytes = self.inner.get(stored_key, Span::ALL).await?.bytes(limit).await?;
        self.decode(stored_key, bytes).await
    }

    fn runs(&self) -> MutexGuard<'_, BTreeMap<Key, Option<KeyId>>> {
        self.runs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl Store for Keyed {
    fn name(&self) -> String {
        self.inner.name()
    }

    fn keys(&self) -> Keys {
        self.keys.clone()
    }

    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        self.put(key, bytes, |path, stored| async move {
            self.inner.put_if_absent(&path, stored, lock_until).await
        })
        .await
    }

    async fn put_idempotent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        self.put(key, bytes, |path, stored| async move {
            self.inner.put_idempotent(&path, stored, lock_until).await
        })
        .await
    }

    async fn begin_upload(
        &self,
        key: &Key,
        lock_until: Option<Timestamp>,
    ) -> Result<Box<dyn Upload>> {
        self.inner.begin_upload(key, lock_until).await
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        let Some((run, object)) = self.encrypted(key) else {
            return self.inner.get(key, span).await;
        };
        if span != Span::ALL {
            return Err(Error::Unsupported("reading a part of an encrypted piece".to_owned()));
        }
        let bytes = self.read(&object.key(&run)?).await?;
        let size = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        Ok(Reading::new(key, size, size, Timeouts::default().idle, stream::iter([Ok(bytes)])))
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        let entry = self.inner.head(&self.stored_key(key)?).await?;
        Ok(Entry { key: key.clone(), ..entry })
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let store = self.clone();
        self.entries(folder).try_filter_map(move |entry| ready(store.shown(entry))).boxed()
    }

    fn list_stored(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let store = self.clone();
        // Reading a run depends on what `shown` has noted about it.
        let noted = move |entry: Entry| ready(store.shown(entry.clone()).map(|_| entry));
        self.entries(folder).and_then(noted).boxed()
    }

    fn skipped_folders(&self) -> Vec<Key> {
        self.skipped.as_ref().map_or_default(Skipped::folders)
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.inner.delete(&self.stored_key(key)?).await
    }

    async fn delete_many(&self, keys: &[Key]) -> Vec<Result<()>> {
        let outcomes = match keys.iter().map(|key| self.stored_key(key)).collect::<Result<Vec<_>>>()
        {
            Ok(stored) => self.inner.delete_many(&stored).await,
            Err(error) => vec![Err(error); keys.len()],
        };
        // A run expires with its `run.json`, after its pieces.
        for (key, outcome) in keys.iter().zip(&outcomes) {
            if let (Some((run, Object::Info)), Ok(())) = (Object::parse(key), outcome) {
                self.runs().remove(&run);
            }
        }
        outcomes
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        self.inner.unfinished(folder).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.inner.remove_unfinished(upload).await
    }

    async fn now(&self, absent: &Key) -> Result<Option<Timestamp>> {
        self.inner.now(absent).await
    }

    async fn lock(&self, key: &Key, until: Timestamp) -> Result<()> {
        self.inner.lock(&self.stored_key(key)?, until).await
    }

    fn hidden(&self, folder: &Key, after: Option<&Key>) -> BoxStream<'static, Result<Hidden>> {
        self.inner.hidden(folder, after)
    }

    async fn undelete(&self, hidden: &Hidden) -> Result<()> {
        self.inner.undelete(hidden).await
    }
}

#[cfg(test)]
mod tests;
