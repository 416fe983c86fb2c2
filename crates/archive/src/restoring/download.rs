//! Reads the data of a backup, checks every byte, and resumes after a broken connection.
//!
//! ```text
//! Origin ─ ranged reads, resumed ─> SHA-256 or age ─> gunzip ─> SHA-256 ─> next()
//!          (a task)                 (one thread, off the async ones; gunzip on more)
//! ```
//!
//! Decryption authenticates every stored byte, so the stored bytes of an encrypted backup are not hashed.
//!
//! [`Download::next`] returns raw bytes before all are checked. The bytes must not be used until it has returned
//! [`None`]: then the sizes and digests of the stored and the raw bytes match the manifest. With [`Download::unproven`]
//! and [`Download::for_restore`] the caller checks the digest of the raw bytes. Both channels are bounded, so a slow caller
//! slows down the reading.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use encryption::Keys;
use futures::{StreamExt, stream, stream::BoxStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, spawn_blocking};

use crate::{
    base::{digest::Digest, key::Key},
    error::{Error, Result},
    formats::{encoding::Encoding, layout::ArchivePath, manifest::Manifest},
    stores::{Reading, Span, Store},
};

mod check;
mod decrypt;
mod inbox;
mod origin;
mod resume;

use check::{Decoding, Digests, Expected};
use decrypt::Decryption;
use inbox::Inbox;

pub use crate::base::retry::retry;
pub use origin::Origin;

/// Pieces that wait in each channel. Pieces of a store have at most 1 MiB, those of the decoder 256 KiB.
const MAX_WAITING: usize = 4;
/// Fewer stored bytes are hashed within milliseconds, so there is no time to save.
const LARGE: u64 = 1 << 20;

/// A running download. Dropping it stops the reading.
#[derive(Debug)]
pub struct Download {
    raw: mpsc::Receiver<Result<Option<Bytes>>>,
    received: Arc<AtomicU64>,
    waited: Arc<Mutex<Duration>>,
    stored_size: u64,
    reading: AbortHandle,
}

impl Download {
    /// Begins to read a backup from its store.
    pub fn open(store: Arc<dyn Store>, archive: &ArchivePath, manifest: &Manifest) -> Result<Self> {
        Self::of(object(store, archive, manifest)?, manifest)
    }

    /// Begins to read a backup from another source, such as the API of the sidecar. Fails for unknown encodings.
    pub fn of(origin: Arc<dyn Origin>, manifest: &Manifest) -> Result<Self> {
        Self::begin(origin, manifest, Digests::Both)
    }

    /// Like [`Self::of`], for callers that compute the SHA-256 of the raw bytes themselves, as `snapshot::Checker`
    /// does, and check it with [`prove`]. Computing the digest twice would take half a second for each GB.
    pub fn unproven(origin: Arc<dyn Origin>, manifest: &Manifest) -> Result<Self> {
        Self::begin(origin, manifest, Digests::Stored)
    }

    /// Like [`Self::unproven`], but does not hash the stored bytes of a large backup. The caller's digest of the raw bytes
    /// still finds all damage to the database. It misses a change that leaves it intact, such as one in a gzip header.
    pub fn for_restore(origin: Arc<dyn Origin>, manifest: &Manifest) -> Result<Self> {
        let digests = if manifest.stored.size < LARGE { Digests::Stored } else { Digests::Neither };
        Self::begin(origin, manifest, digests)
    }

    fn begin(origin: Arc<dyn Origin>, manifest: &Manifest, digests: Digests) -> Result<Self> {
        let what = format!("backup {}", manifest.id);
        let decoding = if origin.is_raw() {
            Decoding::None
        } else if Encoding::of(&what, &manifest.stored.encodings)?.is_encrypted {
            Decoding::Encrypted(Decryption::of(&what, origin.keys(), manifest)?)
        } else {
            Decoding::Gzip
        };
        let expected = Expected::of(manifest, decoding, digests);
        let received = Arc::new(AtomicU64::new(0));
        let (send_stored, stored) = mpsc::channel(MAX_WAITING);
        let (send_raw, raw) = mpsc::channel(MAX_WAITING);
        let size = manifest.stored.size;
        let reading = resume::read(what.clone(), origin, size, received.clone(), send_stored);
        let reading = tokio::spawn(reading).abort_handle();
        let waited = Arc::default();
        let stored = Inbox { stored, waited: Arc::clone(&waited) };
        let checking = spawn_blocking(move || check::run(&what, &expected, stored, &send_raw));
        // The thread ends by itself when the channels are closed.
        drop(checking);
        Ok(Self { raw, received, waited, stored_size: size, reading })
    }

    /// The next raw bytes; `None` once all have arrived and match the manifest.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        self.raw.recv().await.unwrap_or_else(|| {
            Err(Error::Other { what: "decoding a backup".into(), detail: "it ended early".into() })
        })
    }

    /// The number of stored bytes that have arrived.
    pub fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    /// How long there was nothing to decode, because the bytes had not arrived.
    pub fn waited(&self) -> Duration {
        *self.waited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of all stored bytes.
    pub fn stored_size(&self) -> u64 {
        self.stored_size
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        self.reading.abort();
    }
}

/// The data of a backup in its store.
pub fn object(
    store: Arc<dyn Store>,
    archive: &ArchivePath,
    manifest: &Manifest,
) -> Result<Arc<dyn Origin>> {
    let key = archive.object(manifest.id, &manifest.stored.object)?;
    Ok(Arc::new(Object { store, key, size: manifest.stored.size }))
}

/// The `size` stored bytes of an origin, unchecked. Resumes after a broken connection.
pub fn stored(what: &str, origin: Arc<dyn Origin>, size: u64) -> BoxStream<'static, Result<Bytes>> {
    let (send, mut bytes) = mpsc::channel(MAX_WAITING);
    // The task ends when the stream is dropped.
    drop(tokio::spawn(resume::read(what.to_owned(), origin, size, Arc::default(), send)));
    stream::poll_fn(move |context| bytes.poll_recv(context)).boxed()
}

/// Checks the digest of the raw bytes after [`Download::unproven`] or [`Download::for_restore`].
pub fn prove(manifest: &Manifest, raw_sha256: Digest) -> Result<()> {
    if manifest.raw.sha256 == raw_sha256 {
        return Ok(());
    }
    Err(check::other_digest(&format!("backup {}", manifest.id), "decoded"))
}

struct Object {
    store: Arc<dyn Store>,
    key: Key,
    /// The size in the manifest.
    size: u64,
}

#[async_trait]
impl Origin for Object {
    async fn read(&self, from: u64) -> Result<BoxStream<'static, Result<Bytes>>> {
        let reading = self.store.get(&self.key, Span::from(from)).await?;
        if reading.size() != self.size {
            let [there, said] = [reading.size(), self.size];
            let problem = format!("it has {there} bytes, but its manifest says {said}");
            return Err(Error::damaged(&self.key, problem));
        }
        let next = |mut reading: Reading| async {
            Ok(reading.next().await?.map(|bytes| (bytes, reading)))
        };
        Ok(stream::try_unfold(reading, next).boxed())
    }

    fn keys(&self) -> Keys {
        self.store.keys()
    }
}

#[cfg(test)]
mod tests;
