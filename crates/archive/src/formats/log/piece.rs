//! Reads one piece and verifies its head, its tail and its digest.

use std::io::Read;

use bytes::Bytes;
use protobuf_wire::Header;

use super::{
    chain::{Position, Running},
    constants::FORMAT,
    entry::Entry,
    error::{Error, Result},
    name::{PieceName, RunId},
    source::Source,
    wire::{self, Problem, Value},
};
use crate::{
    base::digest::Digest,
    error::NOT_AUTHENTIC,
    formats::gzip::{Buffers, Threads},
};

/// The maximum size of an entry. etcd limits a row to 1.5 MiB by default, and the client rejects responses over 32 MiB.
const LARGEST_ENTRY: u64 = 34 << 20;
const ENDS: Problem = "it is truncated";
/// The only field of [`not_authentic`].
const NOT_AUTHENTIC_FIELD: u64 = 15;

/// Reads one piece from its compressed bytes, with memory for one entry. [`Reader`](super::Reader) reads several.
#[derive(Debug)]
pub struct PieceReader<R> {
    pub(super) what: String,
    name: PieceName,
    source: Source<R>,
    now: Running,
    etcd_cluster: u64,
}

impl<R: Read> PieceReader<R> {
    /// Reads the head. Fails if the head does not match `run` and `name`.
    pub fn open(run: RunId, name: PieceName, compressed: R) -> Result<Self> {
        Self::open_on(Threads::One, Buffers::default(), run, name, compressed)
    }

    pub(crate) fn open_on(
        threads: Threads,
        buffers: Buffers,
        run: RunId,
        name: PieceName,
        compressed: R,
    ) -> Result<Self> {
        let what = format!("{run}/{name}");
        let mut source = Source::new(&what, compressed, threads, buffers);
        let head = match field(&mut source).map_err(|fault| fault.of(&what))? {
            (1, Some(head)) => Head::decode(head),
            (NOT_AUTHENTIC_FIELD, _) => Err(NOT_AUTHENTIC),
            _ => Err("it does not begin with a header"),
        };
        let head = head.map_err(|problem| damaged(&what, problem))?;
        if head.format != FORMAT {
            return Err(Error::UnknownFormat { piece: what, format: head.format });
        }
        if head.run != run.to_string().as_bytes() || head.first != name.first {
            return Err(damaged(
                &what,
                "its name belongs to another piece; was it copied or renamed?",
            ));
        }
        let revision = head.first.saturating_sub(1);
        let now = Running::new(Position { revision, chain: head.chain });
        Ok(Self { what, name, source, now, etcd_cluster: head.etcd_cluster })
    }

    /// The last whole revision read so far. Starts at the revision before the piece.
    pub fn position(&self) -> Position {
        self.now.last()
    }

    /// The etcd cluster ID.
    pub fn etcd_cluster(&self) -> u64 {
        self.etcd_cluster
    }

    /// The next entry. Returns `None` only if the piece was complete and undamaged. Do not trust earlier entries until
    /// then.
    #[expect(
        clippy::should_implement_trait,
        reason = "an iterator would have to end after an error"
    )]
    pub fn next(&mut self) -> Result<Option<Entry>> {
        loop {
            let entry = match self.field()? {
                (2, Some(entry)) => {
                    Entry::decode(entry).map_err(|problem| self.damaged(problem))?
                }
                (3, Some(tail)) => return self.end(tail).map(|()| None),
                (1 | 4, _) => return Err(self.damaged("its fields are out of order")),
                _ => None,
            };
            if let Some(entry) = entry {
                self.check(&entry)?;
                return Ok(Some(entry));
            }
        }
    }

    fn check(&mut self, entry: &Entry) -> Result<()> {
        match entry {
            Entry::Change(change) => self.now.add(change).map_err(|misplaced| {
                let (expected, came) = (misplaced.expected, change.revision);
                self.damaged(&format!("found revision {came} instead of {expected}"))
            }),
            Entry::Mark(mark) if mark.revision > self.now.last().revision => {
                Err(self.damaged("a time mark comes before its revision"))
            }
            _ => Ok(()),
        }
    }

    /// Compares the tail and the digest with what was read, and makes sure that nothing follows.
    fn end(&mut self, tail: Bytes) -> Result<()> {
        let tail = Tail::decode(tail).map_err(|problem| self.damaged(problem))?;
        let (digest, found) = loop {
            let digest = self.source.digest();
            match self.field()? {
                (4, Some(found)) => break (digest, found),
                (1..=3, _) => return Err(self.damaged("its fields are out of order")),
                _ => {}
            }
        };
        if *digest.as_bytes() != *found {
            return Err(self.damaged("its SHA-256 does not match"));
        }
        if !self.source.peek(1)?.is_empty() {
            return Err(self.damaged("it has trailing data"));
        }
        let end =
            self.now.whole().ok_or_else(|| self.damaged("its last revision is incomplete"))?;
        if tail.last != end.revision || tail.last != self.name.last || tail.rows != self.now.rows {
            return Err(self.damaged("changes are missing from it"));
        }
        if tail.chain != end.chain {
            return Err(self.damaged("its changes are not those that were written"));
        }
        Ok(())
    }

    fn field(&mut self) -> Result<(u64, Option<Bytes>)> {
        field(&mut self.source).map_err(|fault| fault.of(&self.what))
    }

    fn damaged(&self, problem: &str) -> Error {
        damaged(&self.what, problem)
    }
}

/// The entries of a piece that a [`PieceReader`] has already verified. Takes half the time, because only gzip's CRC-32
/// is checked. The CRC detects a change on disk since the first read.
pub(crate) fn read_again<R: Read>(
    threads: Threads,
    buffers: Buffers,
    what: String,
    compressed: R,
) -> impl Iterator<Item = Result<Entry>> {
    let mut source = Source::new(&what, compressed, threads, buffers).without_digest();
    let mut next = move || {
        while !source.peek(1)?.is_empty() {
            if let (2, Some(entry)) = field(&mut source)?
                && let Some(entry) = Entry::decode(entry)?
            {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    };
    std::iter::from_fn(move || next().map_err(|fault: Fault| fault.of(&what)).transpose())
}

/// What is read in place of an encrypted piece that is not authentic. Readers then find the damage where they find that
/// of any other piece, and can still use the pieces before it.
pub(crate) fn not_authentic() -> Bytes {
    let mut raw = Vec::new();
    wire::put_number(&mut raw, NOT_AUTHENTIC_FIELD, 1);
    let mut compressed = Vec::new();
    let mut gzip = flate2::read::GzEncoder::new(&raw[..], flate2::Compression::none());
    // Without its bytes the piece is damaged all the same.
    gzip.read_to_end(&mut compressed).map_or_default(|_| compressed.into())
}

fn damaged(piece: &str, problem: &str) -> Error {
    Error::Damaged { piece: piece.to_owned(), problem: problem.to_owned() }
}

enum Fault {
    Problem(Problem),
    Store(crate::error::Error),
}

impl Fault {
    fn of(self, piece: &str) -> Error {
        match self {
            Self::Problem(problem) => damaged(piece, problem),
            Self::Store(crate::error::Error::Damaged { problem, .. }) => {
                damaged(piece, &problem.to_string())
            }
            Self::Store(error) => error.into(),
        }
    }
}

impl From<crate::error::Error> for Fault {
    fn from(error: crate::error::Error) -> Self {
        Self::Store(error)
    }
}

impl From<Problem> for Fault {
    fn from(problem: Problem) -> Self {
        Self::Problem(problem)
    }
}

/// The next field of the piece. Skips the body of an unknown field without keeping it in memory.
fn field<R: Read>(source: &mut Source<R>) -> Result<(u64, Option<Bytes>), Fault> {
    let (header, header_size) = wire::header(source.peek(Header::MAX_SIZE)?)?;
    source.take(header_size);
    if !(1..=4).contains(&header.field) || !header.has_bytes() {
        let is_whole = source.skip(header.body_size())?;
        return if is_whole { Ok((header.field, None)) } else { Err(ENDS.into()) };
    }
    if header.body_size() > LARGEST_ENTRY {
        return Err("an entry is larger than the format allows".into());
    }
    let length = usize::try_from(header.body_size()).map_err(|_| ENDS)?;
    if source.peek(length)?.len() < length {
        return Err(ENDS.into());
    }
    Ok((header.field, Some(source.take(length))))
}

struct Head {
    format: u64,
    run: Bytes,
    etcd_cluster: u64,
    first: u64,
    chain: Digest,
}

impl Head {
    fn decode(mut head: Bytes) -> Result<Self, Problem> {
        let (mut format, mut run, mut etcd_cluster, mut first, mut chain) = (0, None, 0, 0, None);
        while let Some((field, value)) = wire::next(&mut head)? {
            match (field, value) {
                (1, Value::Number(number)) => format = number,
                (2, Value::Bytes(text)) => run = Some(text),
                (3, Value::Fixed(id)) => etcd_cluster = id,
                (4, Value::Number(number)) => first = number,
                (5, Value::Bytes(bytes)) => chain = Some(digest(&bytes)?),
                _ => {}
            }
        }
        if format != FORMAT {
            // The other fields may have a different meaning in an unknown format.
            let chain = Digest::from([0; 32]);
            return Ok(Self { format, run: Bytes::new(), etcd_cluster, first, chain });
        }
        let missing = "its header is incomplete";
        Ok(Self {
            format,
            run: run.ok_or(missing)?,
            etcd_cluster,
            first,
            chain: chain.ok_or(missing)?,
        })
    }
}

struct Tail {
    last: u64,
    rows: u64,
    chain: Digest,
}

impl Tail {
    fn decode(mut tail: Bytes) -> Result<Self, Problem> {
        let (mut last, mut rows, mut chain) = (0, 0, None);
        while let Some((field, value)) = wire::next(&mut tail)? {
            match (field, value) {
                (1, Value::Number(number)) => last = number,
                (2, Value::Number(number)) => rows = number,
                (3, Value::Bytes(bytes)) => chain = Some(digest(&bytes)?),
                _ => {}
            }
        }
        Ok(Self { last, rows, chain: chain.ok_or("its trailer is incomplete")? })
    }
}

fn digest(bytes: &[u8]) -> Result<Digest, Problem> {
    let bytes: [u8; 32] = bytes.try_into().map_err(|_| "one of its hashes is not a SHA-256")?;
    Ok(bytes.into())
}
