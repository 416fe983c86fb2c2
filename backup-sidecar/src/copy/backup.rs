//! Copies one backup. The manifest is written last, after the data was read back, so a listed copy is whole.

use std::sync::Arc;

use archive::base::digest::Digest;
use archive::formats::layout::{ArchivePath, BackupId, ESCROWED_KEYS};
use archive::formats::manifest::{Encryption, Manifest};
use archive::formats::verification::{Depth, Verification};
use archive::listing::catalogue;
use archive::restoring::download::{self, Origin};
use archive::stores::{Span, Store, Upload};
use archive::{Error, Result};
use archive_reader::Finding;
use bytes::Bytes;
use futures::TryStreamExt;
use jiff::Timestamp;
use snapshot::Hasher;

use super::attachments;
use super::objects::{in_target, put};
use super::side::Side;

/// `key.age` has a key file of at most 64 KiB.
const MAX_ESCROWED_SIZE: u64 = 1 << 20;

/// Returns the problem if the backup cannot be copied. If it is damaged in `from`, it is marked there.
pub(super) async fn copy(
    from: &Side,
    to: &Side,
    archive: &ArchivePath,
    id: BackupId,
) -> Result<Option<String>> {
    // A folder is named after the start alone, so another ID could claim the data of a backup that is there.
    if let Some(other) = catalogue::list_in(&to.store, archive, id.start()).await?.first() {
        // Another process has copied it since the listing.
        if other.id == id {
            return Box::pin(check(to, archive, id)).await;
        }
        return Ok(Some(format!(
            "its folder in {} holds the backup {}",
            to.store.name(),
            other.id
        )));
    }
    let (committed, bytes) = catalogue::read_with_bytes(&from.store, archive, id).await?;
    let (manifest, lock) = (&committed.manifest, to.lock_until(id.start()));
    // No mark: the cluster's key still restores the backup.
    let escrowed = match escrowed(&from.store, archive, id, manifest.encryption.valid()).await {
        Err(error @ Error::Damaged { .. }) => return Ok(Some(error.to_string())),
        read => read?,
    };
    let copying = async {
        data(from, to, archive, manifest, lock).await?;
        fault::point("copy-after-data");
        if let Some(escrowed) = escrowed {
            put(to, &archive.object(id, ESCROWED_KEYS)?, escrowed, lock).await?;
        }
        attachments::copy(from, to, archive, id, manifest.attachments.valid().cloned()).await?;
        put(to, &archive.manifest(id)?, bytes, lock).await
    };
    let copied = Box::pin(copying).await;
    fault::point("copy-after-manifest");
    mark_if_damaged(from, archive, id, committed.digest, copied).await
}

/// Like [`copy`], but only reads. Only an unpacked backup shows that all of its manifest is true.
pub(super) async fn check(
    side: &Side,
    archive: &ArchivePath,
    id: BackupId,
) -> Result<Option<String>> {
    let committed = catalogue::read(&side.store, archive, id).await?;
    let manifest = &committed.manifest;
    match escrowed(&side.store, archive, id, manifest.encryption.valid()).await {
        Err(error @ Error::Damaged { .. }) => return Ok(Some(error.to_string())),
        read => drop(read?),
    }
    let checked = if manifest.is_encrypted() && side.store.keys().is_empty() {
        read(side, archive, manifest, None).await
    } else {
        match Box::pin(side.reader.verify(archive, id, None, &|_, _| {})).await.0 {
            Finding::Good { .. } => Ok(()),
            Finding::Damaged(problem) => Err(Error::damaged(side.store.name(), problem)),
            Finding::Removed => Err(Error::NotFound(format!("backup {id}"))),
            Finding::Unknown(error) => Err(error),
        }
    };
    mark_if_damaged(side, archive, id, committed.digest, checked).await
}

/// The mark keeps the next round from reading the backup again.
async fn mark_if_damaged(
    side: &Side,
    archive: &ArchivePath,
    id: BackupId,
    digest: Digest,
    outcome: Result<()>,
) -> Result<Option<String>> {
    let problem = match outcome {
        Err(error @ Error::Damaged { .. }) => error.to_string(),
        other => return other.map(|()| None),
    };
    let time = side.clock.now();
    let record = Verification::new(id, digest, Depth::Stored, [time, time], Some(problem.clone()));
    let key = archive.verification(id, time, false)?;
    if let Err(error) = side.store.put_if_absent(&key, record.to_bytes()?, None).await {
        tracing::warn!(backup = %id, "cannot mark the backup as damaged: {error}");
    }
    Ok(Some(problem))
}

/// The bytes of `key.age`, if the manifest names that object.
pub(crate) async fn escrowed(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
    encryption: Option<&Encryption>,
) -> Result<Option<Bytes>> {
    let Some(escrowed) = encryption.and_then(|it| it.escrow.as_ref()) else { return Ok(None) };
    let key = archive.object(id, ESCROWED_KEYS)?;
    let bytes = match store.get(&key, Span::ALL).await {
        // Unless the whole backup is gone.
        Err(Error::NotFound(_)) => {
            store.head(&archive.manifest(id)?).await?;
            return Err(Error::damaged(key, "it is missing"));
        }
        reading => reading?.bytes(MAX_ESCROWED_SIZE).await?,
    };
    if Digest::of(&bytes) != escrowed.sha256 {
        return Err(Error::damaged(key, "its SHA-256 does not match the manifest"));
    }
    Ok(Some(bytes))
}

/// Fails with [`Error::Damaged`] only for damage in `from`.
async fn data(
    from: &Side,
    to: &Side,
    archive: &ArchivePath,
    manifest: &Manifest,
    lock: Option<Timestamp>,
) -> Result<()> {
    let key = archive.object(manifest.id, &manifest.stored.object)?;
    // A round that was interrupted may have left the data.
    match to.store.head(&key).await {
        Err(Error::NotFound(_)) => {}
        Err(error) => return Err(in_target(error)),
        Ok(_) => match read(to, archive, manifest, None).await {
            Err(Error::Damaged { .. }) => to.store.delete(&key).await.map_err(in_target)?,
            read => return read.map_err(in_target),
        },
    }
    let mut upload = to.store.begin_upload(&key, lock).await.map_err(in_target)?;
    upload.expect_bytes(manifest.stored.size);
    if let Err(error) = read(from, archive, manifest, Some(&mut upload)).await {
        if let Err(left) = upload.abort().await {
            tracing::warn!(%left, "cannot remove the failed upload now; it will be removed after a day");
        }
        return Err(error);
    }
    match upload.finish().await {
        // The sidecar and `copy` may both be copying it. Reading it back shows whether it is whole.
        Ok(_) | Err(Error::AlreadyExists(_)) => {}
        Err(error) => return Err(in_target(error)),
    }
    fault::point("copy-before-read-back");
    read(to, archive, manifest, None).await.map_err(in_target)
}

/// Reads the stored bytes into `upload`, and compares them with the manifest. Resumes after a broken connection.
async fn read(
    side: &Side,
    archive: &ArchivePath,
    manifest: &Manifest,
    mut upload: Option<&mut Box<dyn Upload>>,
) -> Result<()> {
    let origin: Arc<dyn Origin> =
        download::object(Arc::new(side.store.clone()), archive, manifest)?;
    let what = format!("backup {} in {}", manifest.id, side.store.name());
    let (mut stored, mut sha256) =
        (download::stored(&what, origin, manifest.stored.size), Hasher::new());
    while let Some(bytes) = stored.try_next().await? {
        sha256.update(&bytes);
        if let Some(upload) = &mut upload {
            upload.write(bytes).await.map_err(in_target)?;
            fault::point("mid-copy");
        }
    }
    if Digest::from(sha256) != manifest.stored.sha256 {
        return Err(Error::damaged(what, "the SHA-256 of its data does not match its manifest"));
    }
    Ok(())
}
