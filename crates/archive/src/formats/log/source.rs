//! Decompresses a piece as it is read, with little memory.

use std::fmt;
use std::io::{BufRead, BufReader, Read};
use std::sync::mpsc::{Receiver, channel};

use bytes::Bytes;
use snapshot::Hasher;

use crate::{
    base::digest::Digest,
    error::{Error, Result},
    formats::gzip::{Buffers, Threads, Unpacker},
};

/// The maximum uncompressed size of a piece. This program writes 64 MiB, but a single revision may be larger.
const LARGEST: u64 = 256 << 20;
/// Compressed bytes that are read at once.
const READ_SIZE: usize = 64 << 10;

type Sink = Box<dyn FnMut(Bytes) -> Result<()> + Send>;

/// The raw bytes of a piece.
pub(super) struct Source<R> {
    what: String,
    compressed: BufReader<R>,
    /// `None` at the end of the bytes.
    unpacker: Option<Box<Unpacker<Sink>>>,
    decoded: Receiver<Bytes>,
    /// The next bytes.
    buffer: Bytes,
    /// What is left of the chunk with which `buffer` ends.
    rest: Bytes,
    /// `None` if no digest is needed.
    taken: Option<Hasher>,
}

impl<R: Read> Source<R> {
    pub(super) fn new(what: &str, compressed: R, threads: Threads, buffers: Buffers) -> Self {
        let (send, decoded) = channel();
        // The send cannot fail, because the receiver lives as long as the decoder.
        let sink: Sink = Box::new(move |bytes| {
            send.send(bytes).map_err(|error| Error::damaged("a piece", error))
        });
        Self {
            what: what.to_owned(),
            compressed: BufReader::with_capacity(READ_SIZE, compressed),
            unpacker: Some(Box::new(Unpacker::on(threads, buffers, what, LARGEST, sink))),
            decoded,
            buffer: Bytes::new(),
            rest: Bytes::new(),
            taken: Some(Hasher::new()),
        }
    }

    pub(super) fn without_digest(self) -> Self {
        Self { taken: None, ..self }
    }

    /// The next bytes, `wanted` or more; fewer only at the end.
    pub(super) fn peek(&mut self, wanted: usize) -> Result<&[u8]> {
        if self.buffer.is_empty() && wanted > 0 {
            self.buffer = self.next_chunk()?;
        }
        // Only an entry that spans chunks is copied.
        if self.buffer.len() < wanted {
            let mut joined = std::mem::take(&mut self.buffer).to_vec();
            while joined.len() < wanted
                && let mut chunk = self.next_chunk()?
                && !chunk.is_empty()
            {
                joined.extend_from_slice(&chunk.split_to(chunk.len().min(wanted - joined.len())));
                self.rest = chunk;
            }
            self.buffer = joined.into();
        }
        Ok(&self.buffer)
    }

    /// Empty only at the end.
    fn next_chunk(&mut self) -> Result<Bytes> {
        let mut chunk = std::mem::take(&mut self.rest);
        while chunk.is_empty() {
            if let Ok(bytes) = self.decoded.try_recv() {
                chunk = bytes;
            } else if !self.decode()? {
                break;
            }
        }
        Ok(chunk)
    }

    /// Decodes some more; false at the end.
    fn decode(&mut self) -> Result<bool> {
        let Some(unpacker) = &mut self.unpacker else { return Ok(false) };
        if unpacker.step()? {
            return Ok(true);
        }
        let read = self.compressed.fill_buf().map_err(|error| Error::Other {
            what: format!("reading {}", self.what),
            detail: error.to_string(),
        })?;
        if let length @ 1.. = read.len() {
            unpacker.add(read);
            self.compressed.consume(length);
        } else if let Some(unpacker) = self.unpacker.take_if(|unpacker| !unpacker.end()) {
            unpacker.finish()?;
        }
        Ok(true)
    }

    /// Consumes peeked bytes and adds them to the digest.
    pub(super) fn take(&mut self, length: usize) -> Bytes {
        let bytes = self.buffer.split_to(length.min(self.buffer.len()));
        if let Some(taken) = &mut self.taken {
            taken.update(&bytes);
        }
        bytes
    }

    /// Skips `length` bytes without keeping them. Returns false if fewer are left.
    pub(super) fn skip(&mut self, mut length: u64) -> Result<bool> {
        while length > 0 {
            let seen = self.peek(1)?.len();
            if seen == 0 {
                return Ok(false);
            }
            let some = usize::try_from(length).unwrap_or(usize::MAX).min(seen);
            self.take(some);
            length = length.saturating_sub(u64::try_from(some).unwrap_or(u64::MAX));
        }
        Ok(true)
    }

    /// The digest of all bytes that were taken.
    pub(super) fn digest(&self) -> Digest {
        self.taken.clone().unwrap_or_default().into()
    }
}

impl<R> fmt::Debug for Source<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Source({})", self.what)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::{Compression, GzBuilder};

    use super::*;
    use crate::formats::gzip::CHUNK;

    #[test]
    fn a_forged_member_is_not_decompressed_at_once() {
        // Our header, with room for the member's length.
        let builder = GzBuilder::new().extra(*b"EB\x04\0\0\0\0\0");
        let mut gzip = builder.write(Vec::new(), Compression::default());
        gzip.write_all(&vec![0; 32 << 20]).unwrap();
        let mut member = gzip.finish().unwrap();
        let whole = u32::try_from(member.len()).unwrap();
        for announced in [whole, whole + 1] {
            member[16..20].copy_from_slice(&announced.to_le_bytes());
            let mut source = Source::new("plum", &member[..], Threads::One, Buffers::default());
            assert_eq!(source.peek(1).unwrap()[0], 0);
            assert!(source.decoded.try_iter().count() * CHUNK <= 5 << 20);
        }
    }
}
