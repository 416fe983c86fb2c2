//! Small files that are stored with an encrypted backup, such as the keys of a control plane.
//!
//! They are one tar file in the age file `files.age`. The signed manifest has that object's SHA-256, and a fingerprint
//! of each file. The fingerprints are keyed, so that nobody can test a guessed password against them.
//!
//! Attachments that are missing or damaged never make a backup damaged: its data can still be restored, and release
//! dfdbd306 copies a backup without them.

mod files;
mod name;

use std::collections::BTreeMap;

use bytes::Bytes;
use encryption::OpenError;
use serde::{Deserialize, Serialize};

use crate::{
    authenticity::NOT_AUTHENTIC,
    digest::Digest,
    error::{Error, Result},
    layout::{ATTACHMENTS, ArchivePath, BackupId},
    manifest::Manifest,
    store::{Span, Store},
};

pub use files::Files;
pub use name::Name;

/// The limit for the size of `files.age`.
pub const MAX_SIZE: u64 = 1 << 20;

/// What a manifest records about the attachments of its backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Attached {
    /// The SHA-256 of `files.age`.
    pub sha256: Digest,
    /// The fingerprint of each file, by name.
    pub files: BTreeMap<String, Digest>,
    /// Why a file was left out, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub missing: BTreeMap<String, String>,
}

impl Attached {
    /// The names of the stored files, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    /// Which files were left out, and why.
    pub fn problem(&self) -> Option<String> {
        files::problem(&self.missing)
    }
}

/// Reads, checks and decrypts the attachments of a backup, without reading its data. `None` if the manifest names
/// none. Fails like [`read_stored`], or for lack of the key.
pub async fn read(store: &dyn Store, manifest: &Manifest) -> Result<Option<Files>> {
    let Some(attached) = manifest.attachments() else { return Ok(None) };
    let archive = manifest.archive()?;
    let stored = read_stored(store, &archive, manifest.id, &attached).await?;
    let key = archive.object(manifest.id, ATTACHMENTS)?;
    let tar = store.keys().decrypt(key.as_str(), &stored).map_err(|error| match error {
        OpenError::KeyMissing(id) => Error::key_missing(&key, id),
        _ => Error::damaged(&key, NOT_AUTHENTIC),
    })?;
    Files::unpack(&tar, attached.missing).map(Some).map_err(|error| Error::damaged(&key, error))
}

/// The bytes of `files.age`, which needs no key. Fails with [`Error::NotFound`] if the object is missing, and with
/// [`Error::Damaged`] if it differs from the manifest.
pub async fn read_stored(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
    attached: &Attached,
) -> Result<Bytes> {
    let key = archive.object(id, ATTACHMENTS)?;
    let bytes = store.get(&key, Span::ALL).await?.bytes(MAX_SIZE).await?;
    if Digest::of(&bytes) != attached.sha256 {
        return Err(Error::damaged(key, "its SHA-256 does not match the manifest"));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests;
