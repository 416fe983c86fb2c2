//! Decompresses gzip, on several processors if the members contain their lengths.
//!
//! ```text
//! bytes ─> members ─┬─ ours ──> inflation (threads, a member each) ─┬─> sink
//!                   └─ other ─> decoder (here, as it comes) ────────┘
//! ```

use bytes::Bytes;

use super::{
    decoder::{Chunks, Decoder, broken},
    inflation::{Inflation, Threads},
    members::{Members, Piece},
};
use crate::{base::pool::Pool, error::Result};

/// Does the same as [`Decoder`], but decompresses members in parallel if their headers contain their lengths, as
/// those of [`Compressor`](super::Compressor) do. It blocks its thread, so it must not run on the threads of async
/// tasks, but it needs a tokio runtime.
pub struct Unpacker<S: FnMut(Bytes) -> Result<()>> {
    what: String,
    members: Members,
    inflation: Inflation,
    out: Out<S>,
}

/// Unpackers that share these reuse each other's memory, which matters for many short inputs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buffers {
    compressed: Pool,
    raw: Pool,
}

/// The source of the raw bytes: members with lengths, and from some point on other gzip data.
enum Out<S: FnMut(Bytes) -> Result<()>> {
    Members(Chunks<S>, bool),
    Other(Box<Decoder<S>>),
    /// While the source changes, and after an error.
    Nowhere,
}

impl<S: FnMut(Bytes) -> Result<()>> Unpacker<S> {
    /// `limit` is the highest number of raw bytes. `what` names the data in errors. An error of `sink` ends the
    /// decompression and is returned.
    pub fn new(what: &str, limit: u64, sink: S) -> Self {
        Self::on(Threads::Several, Buffers::default(), what, limit, sink)
    }

    /// With [`Threads::One`], it needs no runtime.
    pub(crate) fn on(
        threads: Threads,
        Buffers { compressed, raw }: Buffers,
        what: &str,
        limit: u64,
        sink: S,
    ) -> Self {
        Self {
            what: what.to_owned(),
            members: Members::new(compressed),
            inflation: Inflation::new(threads, raw),
            out: Out::Members(Chunks::new(what, limit, sink), false),
        }
    }

    /// Decompresses the next bytes. After an error the unpacker cannot be used any more.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.add(bytes);
        while self.step()? {}
        Ok(())
    }

    /// Only keeps the bytes, for a caller whose sink must not get much at once. It then calls [`Self::step`].
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        self.members.push(bytes);
    }

    /// Decompresses a few MiB at most. Returns false if more bytes are needed.
    pub(crate) fn step(&mut self) -> Result<bool> {
        match self.members.next() {
            Some(Piece::Member(member)) => {
                while self.inflation.is_full() {
                    self.one()?;
                }
                self.inflation.begin(member);
            }
            Some(Piece::Other(bytes)) => self.other()?.push(&bytes)?,
            None => return Ok(false),
        }
        Ok(true)
    }

    /// Says that the bytes which [`Self::step`] needs will not come. Returns whether there are more steps.
    pub(crate) fn end(&mut self) -> bool {
        self.members.end()
    }

    /// To be called after the last bytes. Gives the rest to the sink.
    pub fn finish(mut self) -> Result<()> {
        self.end();
        while self.step()? {}
        self.drain()?;
        match self.out {
            Out::Other(decoder) => decoder.finish(),
            Out::Members(_, true) => Ok(()),
            Out::Members(..) | Out::Nowhere => Err(broken(&self.what, "it is empty")),
        }
    }

    /// The decoder for other gzip data. Earlier members go to the sink first.
    fn other(&mut self) -> Result<&mut Decoder<S>> {
        self.drain()?;
        self.out = match std::mem::replace(&mut self.out, Out::Nowhere) {
            Out::Members(chunks, _) => Out::Other(Box::new(Decoder::into(&self.what, chunks))),
            out => out,
        };
        match &mut self.out {
            Out::Other(decoder) => Ok(decoder),
            _ => Err(broken(&self.what, "decompression has already failed")),
        }
    }

    fn drain(&mut self) -> Result<()> {
        while self.one()? {}
        Ok(())
    }

    /// Gives the oldest member to the sink; false if there is none.
    fn one(&mut self) -> Result<bool> {
        let Some(decoded) = self.inflation.next() else { return Ok(false) };
        let raw = decoded.map_err(|problem| broken(&self.what, problem))?;
        if let Out::Members(chunks, came) = &mut self.out {
            chunks.give(&raw)?;
            *came = true;
        }
        Ok(true)
    }
}
