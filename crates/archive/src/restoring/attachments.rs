//! Reads the files that are attached to a backup.

use bytes::Bytes;
use encryption::OpenError;

use crate::{
    base::digest::Digest,
    error::{Error, Result},
    formats::{
        attachments::{Attached, Files, MAX_SIZE},
        layout::{ATTACHMENTS, ArchivePath, BackupId},
        manifest::Manifest,
    },
    stores::{Span, Store},
};

/// Reads, checks and decrypts the attachments of a backup, without reading its data. `None` if the manifest names
/// none. Fails like [`read_stored`], or for lack of the key.
pub async fn read(store: &dyn Store, manifest: &Manifest) -> Result<Option<Files>> {
    let Some(attached) = manifest.attachments.valid() else { return Ok(None) };
    let archive = manifest.archive()?;
    let stored = read_stored(store, &archive, manifest.id, attached).await?;
    let key = archive.object(manifest.id, ATTACHMENTS)?;
    let tar = store.keys().decrypt(key.as_str(), &stored).map_err(|error| match error {
        OpenError::KeyMissing(id) => Error::key_missing(&key, id),
        _ => Error::not_authentic(&key),
    })?;
    Files::unpack(&tar, attached.missing.clone())
        .map(Some)
        .map_err(|error| Error::damaged(&key, error))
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
