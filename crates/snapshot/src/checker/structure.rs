//! Cuts the stream into pages and checks them. The caller hashes them, so it can do that on another thread.

use super::{pages::Pages, tree::Tree};
use crate::{
    contents::{Contents, Details},
    error::{Error, MetaFlaw, Result},
    hasher::Hasher,
    key_sample::KeySample,
    meta::{META_BYTES, Meta},
};

/// The length of the SHA-256 that etcd appends.
pub const DIGEST: usize = 32;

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

/// A [`Checker`](crate::Checker) without its hasher.
#[derive(Debug, Default)]
pub struct Structure {
    size: u64,
    /// The first bytes of a page that is not complete yet.
    part: Vec<u8>,
    /// `None` until the first meta page was read.
    pages: Option<Pages>,
    page_size: usize,
    metas: Vec<Meta>,
    /// It moves into `pages`.
    pub(super) sample: KeySample,
}

impl Structure {
    /// Takes the next piece, which may have any size. After an error the caller must not push more bytes.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.push_seeing(bytes, |_| {})
    }

    /// Like [`Self::push`], and shows `see` the pages that are now complete.
    pub(super) fn push_seeing(&mut self, bytes: &[u8], mut see: impl FnMut(&[u8])) -> Result<()> {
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
            see(&part);
            self.take(&part)?;
            self.part = part;
            self.part.clear();
        }
        let whole = rest.len() - rest.len() % self.page_size.max(1);
        let (pages, part) = rest.split_at_checked(whole).unwrap_or((rest, &[]));
        see(pages);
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
        self.pages = Some(Pages::new(self.page_size, meta.pages, std::mem::take(&mut self.sample)));
        Ok(())
    }

    fn take(&mut self, bytes: &[u8]) -> Result<()> {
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

    /// Returns the result after the last byte. `hasher` must have taken all bytes but the last [`DIGEST`].
    pub fn finish(mut self, mut hasher: Hasher) -> Result<(Checked, Details)> {
        let meta = self.newest()?;
        let Some(mut pages) = self.pages.take() else {
            return Err(Error::TooShort { size: self.size });
        };
        if pages.seen() != meta.pages || self.part.len() != DIGEST {
            return Err(self.wrong_size());
        }
        if hasher.clone().finish().as_slice() != self.part {
            return Err(Error::Digest);
        }
        hasher.update(&self.part);
        let shared = std::mem::take(&mut pages.shared).into_parts();
        let (contents, details) = Tree::new(&pages, &meta, &shared).contents()?;
        Ok((Checked { size: self.size, sha256: hasher.finish(), contents }, details))
    }

    pub(super) fn take_sample(&mut self) -> KeySample {
        self.pages.as_mut().map_or_default(|pages| std::mem::take(&mut pages.sample))
    }

    pub(super) fn memory(&self) -> usize {
        self.part.capacity() + self.pages.as_ref().map_or(0, Pages::memory)
    }
}
