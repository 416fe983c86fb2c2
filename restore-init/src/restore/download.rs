//! Downloads the snapshot into a file.
//!
//! ```text
//! store ─> SHA-256 ─> gunzip ─────> file
//!          (the crate `archive`, threads)  (another thread)
//! ```
//!
//! This checks the digest of the stored bytes, the sizes and the checksums of gzip. [`super::check`] checks the raw
//! bytes. The file is not synced, because no later run uses it. Its CRC-32 shows later whether the disk has damaged
//! it.

use std::{fs::File, io::Write, path::Path};

use bytes::Bytes;
use tokio::{
    sync::mpsc::{Receiver, channel},
    task::spawn_blocking,
};

use super::source::SelectedBackup;
use crate::problem::Problem;
use crate::progress::Progress;
use crate::stall_timeout::with_stall_timeout;

/// Pieces that wait for the writing thread, with 256 KiB each.
const MAX_WAITING: usize = 4;

/// Gives the CRC-32 of the written bytes.
pub(crate) async fn run(backup: &SelectedBackup, to: &Path) -> Result<u32, Problem> {
    let mut download = backup.download()?;
    let writing = format!("writing {}", to.display());
    let file = File::create_new(to).map_err(Problem::disk(&writing))?;
    let mut progress = Progress::new("download", download.stored_size());
    let next = async || {
        let piece = download.next().await?;
        progress.update(download.received());
        fault_half_way(download.received(), download.stored_size());
        Ok::<_, Problem>(piece)
    };
    let written = write_all(writing, file, next).await?;
    progress.finish();
    Ok(written)
}

/// Writes all pieces. Fails if the disk does not answer.
async fn write_all(
    writing: String,
    file: File,
    mut next: impl AsyncFnMut() -> Result<Option<Bytes>, Problem>,
) -> Result<u32, Problem> {
    let (send, pieces) = channel(MAX_WAITING);
    let writing_thread = spawn_blocking(move || write_pieces(&writing, file, pieces));
    while let Some(piece) = next().await? {
        // Sending fails if the thread has failed. The thread's error is returned below.
        if with_stall_timeout(send.send(piece)).await?.is_err() {
            break;
        }
    }
    drop(send);
    with_stall_timeout(writing_thread).await?.map_err(|error| Problem::Other(error.into()))?
}

fn write_pieces(
    writing: &str,
    mut file: File,
    mut pieces: Receiver<Bytes>,
) -> Result<u32, Problem> {
    let mut sum = crc32fast::Hasher::new();
    while let Some(piece) = pieces.blocking_recv() {
        sum.update(&piece);
        file.write_all(&piece).map_err(Problem::disk(writing))?;
    }
    Ok(sum.finalize())
}

fn fault_half_way(received: u64, size: u64) {
    if received >= size / 2 {
        fault::point("downloading");
    }
}

#[cfg(test)]
mod tests {
    use std::{io::pipe, os::fd::OwnedFd, time::Duration};

    use super::*;

    /// A pipe without a reader behaves like a disk that does not answer.
    #[tokio::test]
    async fn a_disk_that_takes_nothing_is_not_waited_for() {
        tokio::time::pause();
        let (reader, writer) = pipe().unwrap();
        let file = File::from(OwnedFd::from(writer));
        for pieces in [1, 100] {
            let mut rest = vec![Bytes::from(vec![7; 1 << 20]); pieces];
            let filling = write_all("x".into(), file.try_clone().unwrap(), async || Ok(rest.pop()));
            // Repeated, because the writing thread may accept another piece.
            let hours = async {
                loop {
                    tokio::time::advance(Duration::from_hours(1)).await;
                }
            };
            let filled =
                tokio::select! { filled = filling => filled, () = hours => unreachable!() };
            let problem = filled.unwrap_err();
            assert_eq!((problem.reason(), problem.is_retryable()), ("DiskStalled", true));
        }
        // Ends the writing threads.
        drop(reader);
    }
}
