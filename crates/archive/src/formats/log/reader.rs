//! Reads changes in order over several pieces, and notices every gap.

use std::fmt;
use std::io::Read;

use super::{
    chain::Position,
    entry::Entry,
    error::{Error, Result},
    name::{PieceName, RunId},
    piece::PieceReader,
};
use crate::base::digest::Digest;
use crate::formats::gzip::{Buffers, Threads};

/// A piece to read.
#[derive(Debug)]
pub struct Opened<R> {
    /// Its run.
    pub run: RunId,
    /// Its name.
    pub name: PieceName,
    /// Its bytes as they are stored.
    pub bytes: R,
}

/// Yields the entries of several pieces in order, each change once. Needs memory for only one entry.
///
/// A piece is verified only at its end, so trust the entries only after the iterator has ended without an error. Marks,
/// leases and authentication states may appear twice where pieces overlap.
pub struct Reader<P, R> {
    pieces: P,
    piece: Option<PieceReader<R>>,
    revision: u64,
    /// `None` until the first piece provides the chain.
    chain: Option<Digest>,
    until: u64,
    /// The position that the pieces must match, if they include its revision.
    joint: Option<Position>,
    etcd_cluster: Option<u64>,
    is_over: bool,
    threads: Threads,
    buffers: Buffers,
}

impl<P, R> Reader<P, R>
where
    P: Iterator<Item = Result<Opened<R>>>,
    R: Read,
{
    /// Reads the changes after revision `after` up to revision `until`. `pieces` are in the order of
    /// [`path`](super::path). `chain` is the chain after revision `after`, if known. The log must continue from that
    /// chain.
    pub fn new(pieces: P, after: u64, chain: Option<Digest>, until: u64) -> Self {
        let (piece, etcd_cluster) = (None, None);
        Self {
            pieces,
            piece,
            revision: after,
            chain,
            until,
            joint: None,
            etcd_cluster,
            is_over: false,
            threads: Threads::One,
            buffers: Buffers::default(),
        }
    }

    pub(crate) fn on(self, threads: Threads) -> Self {
        Self { threads, ..self }
    }

    pub(crate) fn through(self, joint: Option<Position>) -> Self {
        Self { joint, ..self }
    }

    /// The last whole revision that was read, with its chain. `None` before the first piece, if no chain was given.
    pub fn position(&self) -> Option<Position> {
        self.chain.map(|chain| Position { revision: self.revision, chain })
    }

    /// The etcd cluster ID. `None` until the first piece is opened.
    pub fn etcd_cluster(&self) -> Option<u64> {
        self.etcd_cluster
    }

    fn advance(&mut self) -> Result<Option<Entry>> {
        loop {
            let Some(piece) = &mut self.piece else {
                if self.revision >= self.until {
                    return Ok(None);
                }
                self.open()?;
                continue;
            };
            let Some(entry) = piece.next()? else {
                self.piece = None;
                continue;
            };
            let Entry::Change(change) = &entry else { return Ok(Some(entry)) };
            let is_wanted =
                (self.revision.saturating_add(1)..=self.until).contains(&change.revision);
            self.compare()?;
            if is_wanted {
                return Ok(Some(entry));
            }
        }
    }

    fn open(&mut self) -> Result<()> {
        let first = self.revision.saturating_add(1);
        let gap = |last| Error::Gap { first, last };
        let Opened { run, name, bytes } = self.pieces.next().ok_or_else(|| gap(self.until))??;
        if name.first > first {
            return Err(gap(name.first.saturating_sub(1)));
        }
        let piece = PieceReader::open_on(self.threads, self.buffers.clone(), run, name, bytes)?;
        self.etcd_cluster = Some(piece.etcd_cluster());
        self.piece = Some(piece);
        self.compare()
    }

    /// Advances to the piece's position, or compares the chains where the piece overlaps revisions already read.
    fn compare(&mut self) -> Result<()> {
        let Some(piece) = &self.piece else { return Ok(()) };
        let at = piece.position();
        if self.joint.is_some_and(|joint| joint.revision == at.revision && joint != at) {
            return Err(Error::OtherHistory { piece: piece.what.clone(), revision: at.revision });
        }
        let is_new = at.revision > self.revision && at.revision <= self.until;
        if is_new && self.chain.is_some() {
            (self.revision, self.chain) = (at.revision, Some(at.chain));
        } else if at.revision == self.revision && *self.chain.get_or_insert(at.chain) != at.chain {
            return Err(Error::OtherHistory { piece: piece.what.clone(), revision: at.revision });
        }
        Ok(())
    }
}

impl<P, R> Iterator for Reader<P, R>
where
    P: Iterator<Item = Result<Opened<R>>>,
    R: Read,
{
    type Item = Result<Entry>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        let next = self.advance().transpose();
        self.is_over = !matches!(next, Some(Ok(_)));
        next
    }
}

impl<P, R> fmt::Debug for Reader<P, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Reader(after {}, until {})", self.revision, self.until)
    }
}
