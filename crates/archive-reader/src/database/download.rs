//! Downloads the snapshot into a file.
//!
//! This checks the digest of the stored bytes, the sizes and the checksums of gzip. The raw bytes are checked when the
//! file is read back. Its CRC-32 then shows whether the disk has damaged it.

use std::{fs::File, io::Write, path::Path};

use archive::download::Download;
use bytes::Bytes;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::destination::{Destination, create};
use super::stall::StallTimeout;
use crate::error::{Error, Result, blocking};

/// Chunks that wait for the writing thread, with 256 KiB each.
const MAX_WAITING: usize = 4;

/// Returns the CRC-32 of the written bytes.
pub(super) async fn run(mut download: Download, path: &Path, to: &Destination<'_>) -> Result<u32> {
    let writing = format!("writing {}", path.display());
    let mut writer =
        Writer::start(create(path).map_err(Error::disk(&writing))?, writing, to.stall_timeout);
    while let Some(bytes) = download.next().await? {
        let (received, size) = (download.received(), download.stored_size());
        (to.on_progress)(received, size);
        if received >= size / 2 {
            fault::point("downloading");
        }
        if !writer.write(bytes).await? {
            break;
        }
    }
    writer.finish().await
}

/// Writes on another thread, and fails if the disk does not answer.
struct Writer {
    chunks: Sender<Bytes>,
    thread: tokio::task::JoinHandle<Result<Result<u32>>>,
    stall_timeout: StallTimeout,
}

impl Writer {
    fn start(file: File, writing: String, stall_timeout: StallTimeout) -> Self {
        let (chunks, received) = channel(MAX_WAITING);
        let thread = tokio::spawn(blocking(move || write_all(&writing, file, received)));
        Self { chunks, thread, stall_timeout }
    }

    /// Returns false if the thread has failed; [`Self::finish`] has its error.
    async fn write(&mut self, bytes: Bytes) -> Result<bool> {
        Ok(self.stall_timeout.wait(self.chunks.send(bytes)).await?.is_ok())
    }

    async fn finish(self) -> Result<u32> {
        drop(self.chunks);
        let ended = self.stall_timeout.wait(self.thread).await?;
        ended.map_err(|error| Error::Stopped(error.to_string()))??
    }
}

fn write_all(writing: &str, mut file: File, mut chunks: Receiver<Bytes>) -> Result<u32> {
    let mut sum = crc32fast::Hasher::new();
    while let Some(chunk) = chunks.blocking_recv() {
        sum.update(&chunk);
        file.write_all(&chunk).map_err(Error::disk(writing))?;
    }
    Ok(sum.finalize())
}

#[cfg(test)]
mod tests {
    use std::{io::pipe, os::fd::OwnedFd, time::Duration};

    use super::*;

    /// A pipe without a reader behaves like a disk that does not answer.
    #[tokio::test]
    async fn a_disk_that_takes_nothing_is_not_waited_for() {
        let (reader, writer) = pipe().unwrap();
        let file = File::from(OwnedFd::from(writer));
        for chunks in [1, 100] {
            let limit = Duration::from_millis(50).into();
            let mut writer = Writer::start(file.try_clone().unwrap(), "x".into(), limit);
            let filling = async {
                for _ in 0..chunks {
                    writer.write(vec![7; 1 << 20].into()).await?;
                }
                writer.finish().await
            };
            assert!(matches!(filling.await, Err(Error::Stalled(_))));
        }
        // Ends the writing threads.
        drop(reader);
    }
}
