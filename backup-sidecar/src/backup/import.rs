//! Stores a snapshot file as a backup.

use std::sync::Arc;

use anyhow::bail;
use archive::formats::layout::ArchivePath;
use archive::formats::manifest::{Follows, Manifest};
use archive::listing::catalogue;
use archive::stores::Store;
use archive_reader::{FileSource, KeyDrop};
use futures::TryStreamExt;
use jiff::SignedDuration;
use tokio_util::sync::CancellationToken;

use super::{folder, job::Progress, pipeline::StreamError, read_back, upload};
use crate::clock::now;
use crate::lineage::earlier::{self, BackgroundListing};

/// Uploads `file` as a new backup in `archive`, the folder of one cluster's backups. Once the backup was read back and
/// checked, returns its manifest, and the drop if it lacks most keys of the one before. `keys` is the number of its keys.
/// `lock` is how long the store's object lock protects the backup.
pub(crate) async fn run(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    file: &FileSource,
    keys: Option<u64>,
    lock: Option<SignedDuration>,
    progress: &Progress,
) -> anyhow::Result<(Manifest, Option<Box<KeyDrop>>)> {
    let database = file.database().await?.map_err(StreamError::from);
    // The listing shows what is stored under the cluster's name, so that the new folder sorts after recent backups.
    let mut listing = BackgroundListing::start(store, archive);
    let attempt = folder::reserve(store, archive, &mut listing).await?;
    let mut manifest = file.manifest_in(archive, attempt.start());
    manifest.counts.live_keys = keys;
    manifest.locked_until = lock.and_then(|lock| attempt.start().checked_add(lock).ok());
    progress.expect_bytes(manifest.raw.size);
    let never_stop = CancellationToken::new();
    let rate_limit = None;
    let uploading =
        upload::run(&attempt, database, manifest.locked_until, progress, rate_limit, &never_stop);
    match Box::pin(uploading).await {
        // Adds the size, the checksum and the encodings of the uploaded object.
        Ok(streamed) => streamed.record(&mut manifest),
        Err(error) => {
            // Removes the partial upload, unless the error shows that the folder may be another writer's.
            attempt.give_up(error.store_error()).await;
            match error {
                // The file passed the same check when it was opened.
                StreamError::Damaged(_) => {
                    bail!("the file has changed while it was read; try again")
                }
                error => return Err(error.into()),
            }
        }
    }
    // Record what was already stored under this name, so that backups can be ordered without clocks.
    // If the listing failed or timed out, `finish` warns and the import goes on without that record.
    let before = listing.finish().await;
    manifest.follows = before.as_ref().map(Follows::of).into();
    // `started` is the second that names the folder, which is in the future if backups follow each other quickly.
    manifest.finished = now().max(manifest.started);
    // Sealing adds what an encrypted backup needs. The commit writes the manifest, which makes the backup visible.
    attempt.seal(&mut manifest).await?;
    attempt.commit(&manifest).await?;
    // Logs warnings from comparing the new backup with that listing, such as a wrong clock.
    let key_drop = earlier::warn(store, archive, before, Some(&manifest)).await;
    read_back::run(store, archive, manifest.id, progress).await?;
    Ok((manifest, key_drop))
}

/// Fails if the cluster name has any backups that are not imported files. A restore of that cluster's newest backup
/// would otherwise get the file.
pub(crate) async fn check_name(store: &dyn Store, archive: &ArchivePath) -> anyhow::Result<()> {
    let (namespace, name) = (archive.namespace(), archive.cluster());
    let all = catalogue::list_of_name(store, namespace, name).await?;
    if all.iter().any(|backup| !backup.archive.uid().starts_with(FileSource::UID_PREFIX)) {
        bail!(
            "{} holds backups of the cluster {namespace}/{name}, and the file would count as its newest; pass another \
             name, such as --cluster {name}-imported",
            store.name()
        );
    }
    Ok(())
}
