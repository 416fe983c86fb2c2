//! Reads a snapshot file, or a copy of `member/snap/db`, as the stream that etcd would have sent.
//!
//! A member's own file differs from a snapshot in three ways: its meta pages describe its last two transactions,
//! allocated space follows the database, and there is no SHA-256.

use std::io::{Chain, Cursor, Read};

use crate::{
    alarm::Alarm,
    checker::{Checked, Checker},
    error::{Error, MetaFlaw, Result},
    meta::Meta,
};

pub(crate) const DIGEST: u64 = 32;
const BLOCK: u64 = 1 << 20;
/// bbolt allocates 16 MiB ahead (`AllocSize`).
pub(crate) const MAX_ALLOCATED: u64 = 64 << 20;

/// The first bytes of a file that contain both meta pages, whatever the page size.
pub const HEAD_SIZE: u64 = 128 << 10;

/// Whether a file that begins with these [`HEAD_SIZE`] bytes is a bbolt database, possibly a damaged one.
pub fn is_database(head: &[u8]) -> bool {
    Meta::of(head, 0) != Err(MetaFlaw::Magic) || Meta::second_in(head).is_some()
}

/// One of the two transactions that a member's own file describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transaction {
    /// The newest that has a meta page.
    Newest,
    /// The one before it, see [`FileReader::has_previous`]. bbolt reuses its pages only in the next transaction.
    Previous,
}

/// Reads the pages of a database once and in order.
#[derive(Debug)]
pub struct FileReader<R> {
    /// Begins with what was read beyond the meta pages.
    source: Chain<Cursor<Vec<u8>>, R>,
    meta: Meta,
    /// The meta pages of the stream, until they are returned.
    head: Option<Vec<u8>>,
    /// Whether the file's own meta pages are those of a stream.
    is_stream: bool,
    /// The meta page that cannot be used, and why.
    lost: Option<(u64, MetaFlaw)>,
    position: u64,
}

/// The result for an undamaged file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckedFile {
    /// Of the pages, followed by [`Self::digest`].
    pub checked: Checked,
    /// The SHA-256 of the pages.
    pub digest: [u8; 32],
    /// Whether the file ends with that digest. Otherwise only its structure was checked.
    pub has_digest: bool,
    /// The alarms in the database.
    pub alarms: Vec<Alarm>,
    /// The meta page that cannot be used. Nothing shows whether it described a later transaction.
    pub lost_meta: Option<u64>,
}

impl<R: Read> FileReader<R> {
    /// Reads the meta pages, and needs both.
    pub fn open(source: R) -> Result<Self> {
        let reader = Self::recover(source, Transaction::Newest)?;
        match reader.lost {
            Some((page, flaw)) => Err(Error::Meta { page, flaw }),
            None => Ok(reader),
        }
    }

    /// Like [`Self::open`], but one meta page is enough, see [`CheckedFile::lost_meta`].
    pub fn recover(mut source: R, transaction: Transaction) -> Result<Self> {
        let mut head = read(&mut source, 0, HEAD_SIZE)?;
        let first = Meta::of(&head, 0);
        let known = first.or_else(|flaw| Meta::second_in(&head).ok_or(flaw));
        let known = known.map_err(|flaw| Error::Meta { page: 0, flaw })?;
        let page = usize::try_from(known.page_size).unwrap_or_default();
        if head.len() < page * 2 {
            return Err(Error::TooShort { size: length(head.len()) });
        }
        let source = Cursor::new(head.split_off(page * 2)).chain(source);
        let second = Meta::of(head.get(page..).unwrap_or_default(), 1);
        let is_stream = second.is_ok() && first.map(Meta::before) == second;
        let (meta, lost) = match (first, second) {
            (Err(flaw), _) => (known, Some((0, flaw))),
            (_, Err(flaw)) => (known, Some((1, flaw))),
            (Ok(first), Ok(second)) if first.page_size != second.page_size => {
                return Err(Error::Meta { page: 1, flaw: MetaFlaw::Contradiction });
            }
            (Ok(first), Ok(second)) => {
                let is_first_newer = first.transaction > second.transaction;
                let is_first = is_stream || is_first_newer == (transaction == Transaction::Newest);
                (if is_first { first } else { second }, None)
            }
        };
        if !is_stream {
            head = meta.to_bytes(0);
            head.resize(page, 0);
            head.extend(meta.before().to_bytes(1));
            head.resize(page * 2, 0);
        }
        Ok(Self { source, meta, head: Some(head), is_stream, lost, position: length(page * 2) })
    }

    /// Whether the meta pages describe two transactions. Otherwise both values of [`Transaction`] mean the same.
    pub fn has_previous(&self) -> bool {
        !self.is_stream && self.lost.is_none()
    }

    /// The size of all pages, according to the meta pages.
    pub fn size(&self) -> u64 {
        self.meta.size()
    }

    /// The next pages, unchecked, or `None` after the last. The digest is not included.
    pub fn next_block(&mut self) -> Result<Option<Vec<u8>>> {
        let wanted = BLOCK.min(self.size() - self.position);
        if self.head.is_some() || wanted == 0 {
            return Ok(self.head.take());
        }
        let block = read(&mut self.source, self.position, wanted)?;
        self.position += length(block.len());
        if length(block.len()) < wanted { Err(self.wrong_size(0)) } else { Ok(Some(block)) }
    }

    /// Reads and checks the whole file. Call this instead of [`Self::next_block`].
    pub fn check(mut self) -> Result<CheckedFile> {
        let mut checker = Checker::new();
        while let Some(block) = self.next_block()? {
            checker.push(&block)?;
        }
        let (digest, tail) = (checker.digest(), read(&mut self.source, self.position, DIGEST)?);
        let more = self.skip(MAX_ALLOCATED)?;
        let rest = length(tail.len()) + more;
        let has_digest = rest == DIGEST;
        if has_digest && !self.is_stream {
            let (page, flaw) = self.lost.unwrap_or((1, MetaFlaw::Contradiction));
            return Err(Error::Meta { page, flaw });
        }
        if !has_digest
            && (more == MAX_ALLOCATED || !rest.is_multiple_of(self.meta.page_size.into()))
        {
            return Err(self.wrong_size(rest));
        }
        checker.push(if has_digest { &tail } else { &digest })?;
        let (found, details) = checker.finish_with_details()?;
        let lost_meta = self.lost.map(|(page, _)| page);
        Ok(CheckedFile { checked: found, digest, has_digest, alarms: details.alarms, lost_meta })
    }

    /// Reads what follows the last block, so that the source reaches its end.
    pub fn skip_rest(mut self) -> Result<()> {
        self.skip(DIGEST + MAX_ALLOCATED).map(drop)
    }

    fn skip(&mut self, most: u64) -> Result<u64> {
        let skipped = std::io::copy(&mut (&mut self.source).take(most), &mut std::io::sink());
        skipped.map_err(|source| Error::Read { offset: self.position, source })
    }

    fn wrong_size(&self, rest: u64) -> Error {
        let digest = if self.is_stream { DIGEST } else { 0 };
        Error::Size { expected: self.size() + digest, found: self.position + rest }
    }
}

/// Returns fewer bytes only at the end of the source.
fn read(source: &mut impl Read, offset: u64, wanted: u64) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(usize::try_from(wanted).unwrap_or_default());
    source.take(wanted).read_to_end(&mut bytes).map_err(|source| Error::Read { offset, source })?;
    Ok(bytes)
}

fn length(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
