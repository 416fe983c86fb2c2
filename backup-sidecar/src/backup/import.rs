//! Stores a snapshot file as a backup.

use std::sync::Arc;

use anyhow::bail;
use archive::{
    catalogue,
    internal::{Extensions, Field},
    layout::ArchivePath,
    manifest::{Follows, Manifest},
    store::Store,
};
use archive_reader::FileSource;
use futures::TryStreamExt;
use jiff::SignedDuration;
use tokio_util::sync::CancellationToken;

use super::earlier::{self, Search};
use super::{folder, job::Progress, pipeline::StreamError, read_back, upload};
use crate::clock::now;

/// Returns the manifest once the backup was read back.
pub(crate) async fn run(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    file: &FileSource,
    lock: Option<SignedDuration>,
    progress: &Progress,
) -> anyhow::Result<Manifest> {
    let database = file.database().await?.map_err(StreamError::from);
    let mut search = Search::start(store, archive);
    let attempt = folder::reserve(store, archive, &mut search).await?;
    let mut manifest = file.manifest_in(archive, attempt.start());
    manifest.locked_until = lock.and_then(|lock| attempt.start().checked_add(lock).ok());
    progress.expect_bytes(manifest.raw.size);
    let never = CancellationToken::new();
    let uploading = upload::run(&attempt, database, manifest.locked_until, progress, None, &never);
    match Box::pin(uploading).await {
        Ok(streamed) => streamed.record(&mut manifest),
        Err(error) => {
            attempt.give_up(error.store_error()).await;
            match error {
                StreamError::Damaged(_) => {
                    bail!("the file has changed while it was read; try again")
                }
                error => return Err(error.into()),
            }
        }
    }
    let before = search.finish().await;
    if let Some(before) = &before {
        let follows = Field::Valid(Follows::of(before));
        Extensions { follows, ..Extensions::default() }.add_to(&mut manifest);
    }
    manifest.finished = now().max(manifest.started);
    attempt.seal(&mut manifest).await?;
    attempt.commit(&manifest).await?;
    earlier::warn(store, archive, before, Some(&manifest)).await;
    read_back::run(store, archive, manifest.id, progress).await?;
    Ok(manifest)
}

/// Fails if the name belongs to a cluster with backups of its own. A restore of that name's newest backup would
/// otherwise get the file.
pub(crate) async fn check_name(store: &dyn Store, archive: &ArchivePath) -> anyhow::Result<()> {
    let (namespace, name) = (archive.namespace(), archive.cluster());
    let all = catalogue::list_of_name(store, namespace, name).await?;
    if all.iter().any(|one| !one.archive.uid().starts_with(FileSource::UID_PREFIX)) {
        bail!(
            "{} holds backups of the cluster {namespace}/{name}, and the file would count as its newest; pass another \
             name, such as --cluster {name}-imported",
            store.name()
        );
    }
    Ok(())
}
