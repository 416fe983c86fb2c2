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

#[derive(Debug, Default)]
pub(super) struct Inflation {
    in_flight: VecDeque<oneshot::Receiver<Result<Bytes, &'static str>>>,
    pool: Pool,
}

impl Inflation {
    /// Whether a member must be taken out before the next one can begin.
    pub(super) fn is_full(&self) -> bool {
        // One more than there are threads, so that no thread waits for the next member.
        self.in_flight.len() > *THREADS
    }

    pub(super) fn begin(&mut self, member: Bytes) {
        let pool = self.pool.clone();
        let (send, decoded) = oneshot::channel();
        self.in_flight.push_back(decoded);
        drop(spawn_blocking(move || {
            let mut raw = pool.take();
            let decoded = decode(&member, &mut raw).map(|()| pool.lend(raw));
            // The result is dropped if reading has failed.
            drop(send.send(decoded));
        }));
    }

    /// Waits for the raw bytes of the oldest member, or for its error. `None` if no member is left.
    pub(super) fn next(&mut self) -> Option<Result<Bytes, &'static str>> {
        let decoded = self.in_flight.pop_front()?.blocking_recv();
        Some(decoded.unwrap_or(Err("decompression ended early")))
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
