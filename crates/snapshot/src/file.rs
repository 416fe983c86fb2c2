//! Reads a snapshot file, or a copy of `member/snap/db`, as the stream that etcd would have sent.
//!
//! A member's own file differs from a snapshot in three ways: its meta pages describe its last two transactions,
//! allocated space follows the database, and there is no SHA-256.

use std::io::Read;

use crate::{
    Alarm, Checked, Checker, Error, MetaFlaw, Result,
    meta::{META_BYTES, Meta},
};

const DIGEST: u64 = 32;
const BLOCK: u64 = 1 << 20;
/// bbolt allocates 16 MiB ahead (`AllocSize`).
const MAX_ALLOCATED: u64 = 64 << 20;

/// Reads the pages of a database once and in order.
#[derive(Debug)]
pub struct FileReader<R> {
    source: R,
    meta: Meta,
    /// The meta pages of the stream, until they are returned.
    head: Option<Vec<u8>>,
    /// Whether the file's own meta pages are those of a stream.
    is_stream: bool,
    position: u64,
}

/// The result for an undamaged file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckedFile {
    /// Of the pages, followed by [`Self::digest`].
    pub checked: Checked,
    /// The SHA-256 of the pages.
    pub digest: [u8; 32],
    /// Whether the file ends with that digest. Otherwise only its structure was checked.
    pub has_digest: bool,
    /// The alarms in the database.
    pub alarms: Vec<Alarm>,
}

impl<R: Read> FileReader<R> {
    /// Reads the meta pages.
    pub fn open(mut source: R) -> Result<Self> {
        let meta_of =
            |bytes: &[u8], page| Meta::of(bytes, page).map_err(|flaw| Error::Meta { page, flaw });
        let mut head = read(&mut source, 0, length(META_BYTES))?;
        let first = meta_of(&head, 0)?;
        let (page_size, begun) = (u64::from(first.page_size), length(head.len()));
        head.extend(read(&mut source, begun, page_size * 2 - begun)?);
        if length(head.len()) < page_size * 2 {
            return Err(Error::TooShort { size: length(head.len()) });
        }
        let page = head.len() / 2;
        let second = meta_of(head.get(page..).unwrap_or_default(), 1)?;
        if second.page_size != first.page_size {
            return Err(Error::Meta { page: 1, flaw: MetaFlaw::Contradiction });
        }
        let is_stream = first.before() == second;
        let meta = if is_stream || first.transaction > second.transaction { first } else { second };
        if !is_stream {
            head = meta.to_bytes(0);
            head.resize(page, 0);
            head.extend(meta.before().to_bytes(1));
            head.resize(page * 2, 0);
        }
        Ok(Self { source, meta, head: Some(head), is_stream, position: page_size * 2 })
    }

    /// The size of all pages, according to the meta pages.
    pub fn size(&self) -> u64 {
        self.meta.size()
    }

    /// The size that no valid file with these meta pages exceeds.
    pub fn max_file_size(&self) -> u64 {
        self.size().saturating_add(DIGEST + MAX_ALLOCATED)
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
        let more = std::io::copy(&mut (&mut self.source).take(MAX_ALLOCATED), &mut std::io::sink());
        let more = more.map_err(|source| Error::Read { offset: self.position, source })?;
        let rest = length(tail.len()) + more;
        let has_digest = rest == DIGEST;
        if has_digest && !self.is_stream {
            return Err(Error::Meta { page: 1, flaw: MetaFlaw::Contradiction });
        }
        if !has_digest
            && (more == MAX_ALLOCATED || !rest.is_multiple_of(self.meta.page_size.into()))
        {
            return Err(self.wrong_size(rest));
        }
        checker.push(if has_digest { &tail } else { &digest })?;
        let (found, alarms) = checker.finish_with_alarms()?;
        Ok(CheckedFile { checked: found, digest, has_digest, alarms })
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
