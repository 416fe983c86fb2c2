//! Downloads the snapshot into a file, and checks it on the way.
//!
//! ```text
//! raw bytes ─┬─> a thread: SHA-256, which takes longest and cannot be split
//!            ├─> a thread: the structure
//!            └─> a thread: the file
//! ```

use std::{path::Path, time::Duration};

use archive::formats::manifest::Manifest;
use archive::restoring::download::Download;
use bytes::Bytes;
use snapshot::{DIGEST, Hasher, Structure};
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::destination::{Destination, create};
use super::file::DatabaseFile;
use super::stall::StallTimeout;
use super::writer;
use crate::base::error::{Error, Result, blocking};
use crate::restoring::manifest_match;

/// Chunks that wait for each thread, with 256 KiB each.
const MAX_WAITING: usize = 16;

pub(super) async fn run(
    mut download: Download,
    manifest: &Manifest,
    path: &Path,
    to: &Destination<'_>,
) -> Result<DatabaseFile> {
    let writing = format!("writing {}", path.display());
    let file = create(path).map_err(Error::disk(&writing))?;
    let durable_size = to.is_durable.then_some(manifest.raw.size);
    let write = move |chunks| writer::write_all(&file, durable_size, chunks);
    let writer = Worker::start(to.stall_timeout, write);
    let checker = Worker::start(to.stall_timeout, check_structure);
    let raw_size = manifest.raw.size;
    let hasher = Worker::start(to.stall_timeout, move |chunks| hash_pages(raw_size, chunks));
    while let Some(bytes) = download.next().await? {
        let (received, size) = (download.received(), download.stored_size());
        (to.on_progress)(received, size);
        if received >= size / 2 {
            fault::point("downloading");
        }
        let is_taken = hasher.give(bytes.clone()).await?
            && checker.give(bytes.clone()).await?
            && writer.give(bytes).await?;
        if !is_taken {
            break;
        }
    }
    let (written, structure, digest) =
        tokio::try_join!(writer.finish(), checker.finish(), hasher.finish())?;
    // The writer comes first: if it has failed, the checker has seen only a part.
    let disk_wait: Duration = written.map_err(Error::disk(writing))?;
    let found = blocking(move || structure?.finish(digest).map(|(checked, _)| checked)).await?;
    manifest_match::for_restore(
        manifest,
        &found.map_err(|error| manifest_match::damaged(manifest, error))?,
    )?;
    Ok(DatabaseFile::new(path.to_owned(), manifest.raw.size, download.waited(), disk_wait))
}

fn check_structure(mut chunks: Receiver<Bytes>) -> snapshot::Result<Structure> {
    let mut structure = Structure::default();
    while let Some(chunk) = chunks.blocking_recv() {
        structure.push(&chunk)?;
    }
    Ok(structure)
}

/// Hashes a snapshot of this size, except for the digest at its end.
fn hash_pages(size: u64, mut chunks: Receiver<Bytes>) -> Hasher {
    let mut hasher = Hasher::new();
    let mut left = usize::try_from(size).unwrap_or(usize::MAX).saturating_sub(DIGEST);
    while let Some(mut chunk) = chunks.blocking_recv() {
        chunk.truncate(left);
        left -= chunk.len();
        hasher.update(&chunk);
    }
    hasher
}

/// A thread that consumes chunks. Waiting for it fails if it stands still, as it does when a disk does not answer.
struct Worker<T> {
    chunks: Sender<Bytes>,
    thread: tokio::task::JoinHandle<Result<T>>,
    stall_timeout: StallTimeout,
}

impl<T: Send + 'static> Worker<T> {
    fn start(
        stall_timeout: StallTimeout,
        work: impl FnOnce(Receiver<Bytes>) -> T + Send + 'static,
    ) -> Self {
        let (chunks, received) = channel(MAX_WAITING);
        Self { chunks, thread: tokio::spawn(blocking(move || work(received))), stall_timeout }
    }

    /// Returns false if the thread has failed; [`Self::finish`] has its error.
    async fn give(&self, bytes: Bytes) -> Result<bool> {
        Ok(self.stall_timeout.wait(self.chunks.send(bytes)).await?.is_ok())
    }

    async fn finish(self) -> Result<T> {
        drop(self.chunks);
        let ended = self.stall_timeout.wait(self.thread).await?;
        ended.map_err(|error| Error::Stopped(error.to_string()))?
    }
}

#[cfg(test)]
mod tests {
    use std::{fs::File, io::pipe, os::fd::OwnedFd};

    use super::*;

    #[test]
    fn the_trailing_digest_is_not_hashed_wherever_the_chunks_end() {
        let bytes: Vec<u8> = (0..100).collect();
        for chunk_size in 1..=100 {
            let (send, chunks) = channel(100);
            for chunk in bytes.chunks(chunk_size) {
                send.try_send(Bytes::copy_from_slice(chunk)).unwrap();
            }
            drop(send);
            let expected = archive::base::digest::Digest::of(&bytes[..68]);
            assert_eq!(&hash_pages(100, chunks).finish(), expected.as_bytes());
        }
    }

    /// A pipe without a reader behaves like a disk that does not answer.
    #[tokio::test]
    async fn a_disk_that_takes_nothing_is_not_waited_for() {
        let (reader, writer) = pipe().unwrap();
        let file = File::from(OwnedFd::from(writer));
        for chunks in [1, 100] {
            let (limit, file) = (Duration::from_millis(50).into(), file.try_clone().unwrap());
            let writer = Worker::start(limit, move |all| writer::write_all(&file, None, all));
            let filling = async {
                for _ in 0..chunks {
                    writer.give(vec![7; 1 << 20].into()).await?;
                }
                writer.finish().await
            };
            assert!(matches!(filling.await, Err(Error::Stalled(_))));
        }
        // Ends the writing threads.
        drop(reader);
    }
}
