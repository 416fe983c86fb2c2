//! Writes a file while the disk takes its earlier parts.
//!
//! Otherwise the kernel would keep most of the file in memory, and the last `fsync` would take as long as the disk needs
//! for all of it.

use std::fs::File;
use std::io::{self, Write};
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use tokio::sync::mpsc::Receiver;

/// A sync is requested after this many bytes. At most six times as many are not on the disk.
const WRITE_BACK: usize = 16 << 20;
/// Requests that may wait while the file is being synced. The next sync serves them all, because each sync also waits
/// for the journal and leaves the disk idle meanwhile.
const MAX_REQUESTS: usize = 2;

/// Gives an empty file this size, and reserves the space if the file system can do that.
pub fn allocate(file: &File, size: u64) -> io::Result<()> {
    match fallocate(file, FallocateFlags::empty(), 0, size) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::INTR) => file.set_len(size),
        // Only on Linux is this the same number as `OPNOTSUPP`.
        Err(error) if error == Errno::NOTSUP => file.set_len(size),
        allocated => Ok(allocated?),
    }
}

/// With `durable_size`, the file is allocated and written back. Returns how long that has held up the writing.
pub(super) fn write_all(
    mut file: &File,
    durable_size: Option<u64>,
    mut chunks: Receiver<Bytes>,
) -> io::Result<Duration> {
    let start = Instant::now();
    durable_size.map(|size| allocate(file, size)).transpose()?;
    let (mut waited, mut unsynced) = (start.elapsed(), 0);
    std::thread::scope(|scope| {
        let (ask, asked) = sync_channel(MAX_REQUESTS);
        let sync = move || {
            asked.iter().try_for_each(|()| {
                asked.try_iter().take(MAX_REQUESTS).for_each(drop);
                file.sync_data()
            })
        };
        let syncing = std::thread::Builder::new().spawn_scoped(scope, sync)?;
        while let Some(chunk) = chunks.blocking_recv() {
            file.write_all(&chunk)?;
            unsynced += chunk.len();
            if durable_size.is_some() && unsynced >= WRITE_BACK {
                let start = Instant::now();
                if ask.send(()).is_err() {
                    break;
                }
                (waited, unsynced) = (waited + start.elapsed(), 0);
            }
        }
        drop((ask, chunks));
        let start = Instant::now();
        // The kernel reports a failed write-back only once, so a later `fsync` would not show it.
        syncing.join().map_err(|_| io::Error::other("syncing ended early"))??;
        Ok(waited + start.elapsed())
    })
}
