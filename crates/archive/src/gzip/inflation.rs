//! Decompresses members in parallel and keeps their order.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::thread::available_parallelism;

use bytes::Bytes;
use flate2::{Crc, Decompress, FlushDecompress, Status};
use tokio::{sync::oneshot, task::spawn_blocking};

use super::header::{HEADER, TRAILER, trailer};

/// Each member in flight needs memory for itself and its raw bytes, a little more than 1 MiB.
const MAX_IN_FLIGHT: usize = 4;
/// The highest number of raw bytes in one member. Our members have a quarter of it, but a header may contain any
/// number.
pub(super) const LONGEST_RAW: usize = 4 << 20;

type Decoded = Result<(Decompress, Bytes), String>;

#[derive(Debug, Default)]
pub(super) struct Inflation {
    in_flight: VecDeque<oneshot::Receiver<Decoded>>,
    spare: Vec<Decompress>,
}

impl Inflation {
    /// Whether a member must be taken out before the next one can begin.
    pub(super) fn is_full(&self) -> bool {
        let processors = available_parallelism().map_or(1, NonZeroUsize::get);
        // One more than there are threads, so that no thread waits for the next member.
        self.in_flight.len() > processors.min(MAX_IN_FLIGHT - 1)
    }

    pub(super) fn begin(&mut self, member: Bytes) {
        let inflate = self.spare.pop().unwrap_or_else(|| Decompress::new(false));
        let (send, decoded) = oneshot::channel();
        self.in_flight.push_back(decoded);
        // The result is dropped if reading has failed.
        drop(spawn_blocking(move || drop(send.send(decode(inflate, &member)))));
    }

    /// Waits for the raw bytes of the oldest member, or for its error. `None` if no member is left.
    pub(super) fn next(&mut self) -> Option<Result<Bytes, String>> {
        let decoded = self.in_flight.pop_front()?.blocking_recv();
        let decoded = decoded.unwrap_or_else(|_| Err("decompression ended early".to_owned()));
        Some(decoded.map(|(mut inflate, raw)| {
            inflate.reset(false);
            self.spare.push(inflate);
            raw
        }))
    }
}

/// Whether the member is small enough, according to its trailer.
pub(super) fn fits(member: &[u8]) -> bool {
    trailer(member).is_some_and(|(_, length)| length <= LONGEST_RAW)
}

fn decode(mut inflate: Decompress, member: &[u8]) -> Decoded {
    let bad = |what: &str| Err(what.to_owned());
    let deflated = member.len().checked_sub(TRAILER).and_then(|end| member.get(HEADER..end));
    let (Some(deflated), Some((crc, length))) = (deflated, trailer(member)) else {
        return bad("a gzip member is too short");
    };
    // One byte more than expected, so that a longer member is noticed.
    let mut raw = Vec::with_capacity(length.saturating_add(1));
    let status = inflate.decompress_vec(deflated, &mut raw, FlushDecompress::Finish);
    let is_whole = status.map_err(|error| error.to_string())? == Status::StreamEnd
        && usize::try_from(inflate.total_in()) == Ok(deflated.len());
    if !is_whole || raw.len() != length {
        return bad("a gzip member has the wrong length");
    }
    let mut sum = Crc::new();
    sum.update(&raw);
    if sum.sum() == crc {
        Ok((inflate, raw.into()))
    } else {
        bad("a gzip checksum (CRC-32) is wrong")
    }
}
