//! Decompresses members in parallel and keeps their order.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::sync::LazyLock;
use std::thread::available_parallelism;

use bytes::Bytes;
use libdeflater::{DecompressionError, Decompressor};
use tokio::{sync::oneshot, task::spawn_blocking};

use super::header::raw_length;
use crate::base::pool::Pool;

/// More threads would only wait for the SHA-256 of their output. Each member in flight needs memory for itself and its
/// raw bytes, a little more than 1 MiB.
const MAX_THREADS: usize = 8;
/// The highest number of raw bytes in one member. Our members have a quarter of it, but a header may contain any
/// number.
pub(super) const LONGEST_RAW: usize = 4 << 20;

/// Asked once, because it reads the files of the cgroup.
static THREADS: LazyLock<usize> =
    LazyLock::new(|| available_parallelism().map_or(1, NonZeroUsize::get).min(MAX_THREADS));

/// A member with fewer raw bytes is decompressed in less time than it takes to wake a thread.
const SMALL: usize = 128 << 10;

type Decoded = Result<Bytes, &'static str>;

/// Where members are decompressed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Threads {
    /// On the calling thread.
    One,
    /// On tokio's blocking threads. The caller blocks on them, so it must not be an async task.
    Several,
}

#[derive(Debug)]
pub(super) struct Inflation {
    in_flight: VecDeque<Job>,
    threads: Threads,
    pool: Pool,
}

#[derive(Debug)]
enum Job {
    Done(Decoded),
    Running(oneshot::Receiver<Decoded>),
}

impl Inflation {
    pub(super) fn new(threads: Threads, pool: Pool) -> Self {
        Self { in_flight: VecDeque::new(), threads, pool }
    }

    /// Whether a member must be taken out before the next one can begin.
    pub(super) fn is_full(&self) -> bool {
        match self.threads {
            Threads::One => !self.in_flight.is_empty(),
            // One more than there are threads, so that no thread waits for the next member.
            Threads::Several => self.in_flight.len() > *THREADS,
        }
    }

    pub(super) fn begin(&mut self, member: Bytes) {
        let is_small = raw_length(&member).is_some_and(|length| length < SMALL);
        let pool = self.pool.clone();
        let work = move || {
            let mut raw = pool.take();
            decode(&member, &mut raw).map(|()| pool.lend(raw))
        };
        self.in_flight.push_back(if is_small || matches!(self.threads, Threads::One) {
            Job::Done(work())
        } else {
            let (send, decoded) = oneshot::channel();
            // The result is dropped if reading has failed.
            drop(spawn_blocking(move || drop(send.send(work()))));
            Job::Running(decoded)
        });
    }

    /// Waits for the raw bytes of the oldest member, or for its error. `None` if no member is left.
    pub(super) fn next(&mut self) -> Option<Decoded> {
        Some(match self.in_flight.pop_front()? {
            Job::Done(decoded) => decoded,
            Job::Running(decoded) => {
                decoded.blocking_recv().unwrap_or(Err("decompression ended early"))
            }
        })
    }
}

/// Whether the member is small enough, according to its trailer.
pub(super) fn fits(member: &[u8]) -> bool {
    raw_length(member).is_some_and(|length| length <= LONGEST_RAW)
}

/// libdeflate is C, and these are stored bytes. It gets exactly as much room as the trailer announces.
fn decode(member: &[u8], raw: &mut Vec<u8>) -> Result<(), &'static str> {
    const WRONG_LENGTH: &str = "a block has the wrong length";
    let (Some(length), Some((_, shorter)), Some(field)) =
        (raw_length(member), member.split_last(), member.last_chunk::<4>())
    else {
        return Err(WRONG_LENGTH);
    };
    raw.resize(length, 0);
    let mut inflate = Decompressor::new();
    match inflate.gzip_decompress(member, raw) {
        Ok(written) if written == length => {}
        Ok(_) | Err(DecompressionError::InsufficientSpace) => return Err(WRONG_LENGTH),
        Err(DecompressionError::BadData) => return Err("a block or its checksum is invalid"),
    }
    // libdeflate ignores what follows a trailer, so a member that ends early also decodes without its last byte.
    let ends_early = contains_trailer(shorter, raw, *field)
        && inflate.gzip_decompress(shorter, &mut vec![0; length]).is_ok();
    if ends_early { Err(WRONG_LENGTH) } else { Ok(()) }
}

/// Whether the CRC-32 and the length of `raw` occur in `bytes`. The length alone is cheaper to rule out, but proves
/// little: it is mostly zeros, and so are the Huffman tables of text such as JSON.
fn contains_trailer(bytes: &[u8], raw: &[u8], length: [u8; 4]) -> bool {
    let contains = |part: &[u8]| memchr::memmem::find(bytes, part).is_some();
    contains(&length) && contains([libdeflater::crc32(raw).to_le_bytes(), length].as_flattened())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_alone_is_no_reason_to_decode_twice() {
        let (raw, length) = (b"123456789", [9, 0, 0, 0]);
        assert!(!contains_trailer(b"plum\x09\0\0\0fig", raw, length));
        assert!(contains_trailer(b"plum\x26\x39\xf4\xcb\x09\0\0\0fig", raw, length));
    }
}
