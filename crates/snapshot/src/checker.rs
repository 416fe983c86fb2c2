//! Checks a snapshot in one pass over its stream and lists its contents.
//!
//! ```text
//! push ──▶ SHA-256 of everything
//!      └─▶ pages: each read once and noted in a few bytes ─▶ finish: from the root down by the notes
//! ```
//!
//! A note is the summary of one page. Only the notes stay in memory, usually about 20 bytes for each page. The limit is
//! 32 bytes for each page of 4 KiB, plus 4 MiB. Pages that the newer meta page does not lead to are neither checked nor
//! counted: etcd has freed them.

mod children;
mod content;
mod note;
mod notes;
mod pages;
mod records;
mod run;
mod scan;
mod spread;
mod tree;

use crate::{
    contents::{Contents, Details},
    error::{Error, MetaFlaw, Result},
    hasher::Hasher,
    meta::{META_BYTES, Meta},
};
use pages::Pages;
use tree::Tree;

/// The SHA-256 that etcd appends.
const DIGEST: usize = 32;

/// The result for an undamaged snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checked {
    /// All bytes, with the trailing digest.
    pub size: u64,
    /// SHA-256 of all bytes, with the trailing digest.
    pub sha256: [u8; 32],
    /// The contents of the snapshot.
    pub contents: Contents,
}

/// Checks a snapshot in the order of its bytes, in pieces of any size.
#[derive(Debug, Default)]
pub struct Checker {
    hasher: Hasher,
    size: u64,
    /// The first bytes of a page that is not complete yet.
    part: Vec<u8>,
    /// `None` until the first meta page was read.
    pages: Option<Pages>,
    page_size: usize,
    metas: Vec<Meta>,
}

impl Checker {
    /// A checker before the first byte.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes the next piece, which may have any size. After an error the caller must not push more bytes.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.size = self.size.saturating_add(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
        let mut rest = bytes;
        if self.pages.is_none() {
            rest = self.fill(META_BYTES, rest);
            if self.part.len() < META_BYTES {
                return Ok(());
            }
            self.begin()?;
        }
        if !self.part.is_empty() {
            rest = self.fill(self.page_size, rest);
            if self.part.len() < self.page_size {
                return Ok(());
            }
            let part = std::mem::take(&mut self.part);
            self.take(&part)?;
            self.part = part;
            self.part.clear();
        }
        let whole = rest.len() - rest.len() % self.page_size.max(1);
        let (pages, part) = rest.split_at_checked(whole).unwrap_or((rest, &[]));
        self.take(pages)?;
        self.part.extend_from_slice(part);
        Ok(())
    }

    /// Moves bytes into `part` until it has `length`, and returns the rest.
    fn fill<'a>(&mut self, length: usize, bytes: &'a [u8]) -> &'a [u8] {
        let missing = length.saturating_sub(self.part.len()).min(bytes.len());
        let (first, rest) = bytes.split_at_checked(missing).unwrap_or((bytes, &[]));
        self.part.extend_from_slice(first);
        rest
    }

    fn begin(&mut self) -> Result<()> {
        let meta = Meta::of(&self.part, 0).map_err(|flaw| Error::Meta { page: 0, flaw })?;
        self.page_size = usize::try_from(meta.page_size).unwrap_or(0);
        self.pages = Some(Pages::new(self.page_size, meta.pages));
        Ok(())
    }

    fn take(&mut self, bytes: &[u8]) -> Result<()> {
        self.hasher.update(bytes);
        for page in bytes.chunks_exact(self.page_size.max(1)) {
            let Some(pages) = &mut self.pages else { break };
            if let id @ (0 | 1) = pages.seen() {
                let meta = Meta::of(page, id.into());
                self.metas.push(meta.map_err(|flaw| Error::Meta { page: id.into(), flaw })?);
            } else if self.metas.first().is_some_and(|meta| pages.seen() >= meta.pages) {
                return Err(self.wrong_size());
            }
            pages.push(page)?;
            if pages.seen() == 2 {
                self.newest()?;
            }
        }
        Ok(())
    }

    fn wrong_size(&self) -> Error {
        let database = self.metas.iter().map(Meta::size).max().unwrap_or(0);
        let digest = u64::try_from(DIGEST).unwrap_or(0);
        Error::Size { expected: database.saturating_add(digest), found: self.size }
    }

    /// Both meta pages of a stream describe the same state. etcd writes the second with a transaction ID that is one
    /// lower.
    fn newest(&self) -> Result<Meta> {
        let [first, second] = self.metas.as_slice() else {
            return Err(Error::TooShort { size: self.size });
        };
        if first.before() == *second {
            Ok(*first)
        } else {
            Err(Error::Meta { page: 1, flaw: MetaFlaw::Contradiction })
        }
    }

    /// The SHA-256 that must follow the pages pushed so far.
    pub(crate) fn digest(&self) -> [u8; DIGEST] {
        self.hasher.clone().finish()
    }

    /// Returns the result after the last byte. `size` and `sha256` are those of the file that
    /// `etcdctl snapshot save` writes.
    pub fn finish(self) -> Result<Checked> {
        Ok(self.finish_with_details()?.0)
    }

    /// The same, with what [`Checked`] has no field for.
    pub fn finish_with_details(mut self) -> Result<(Checked, Details)> {
        let meta = self.newest()?;
        let Some(mut pages) = self.pages.take() else {
            return Err(Error::TooShort { size: self.size });
        };
        if pages.seen() != meta.pages || self.part.len() != DIGEST {
            return Err(self.wrong_size());
        }
        if self.digest().as_slice() != self.part {
            return Err(Error::Digest);
        }
        self.hasher.update(&self.part);
        let shared = std::mem::take(&mut pages.shared).into_parts();
        let (contents, details) = Tree::new(&pages, &meta, &shared).contents()?;
        Ok((Checked { size: self.size, sha256: self.hasher.finish(), contents }, details))
    }

    /// The memory that the checker uses, in bytes.
    pub fn memory(&self) -> usize {
        self.part.capacity() + self.pages.as_ref().map_or(0, Pages::memory)
    }
}
