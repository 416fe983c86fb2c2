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
mod overflow;
mod pages;
mod records;
mod run;
mod scan;
mod streamed_leaf;
pub(crate) mod structure;
mod tree;

use crate::{contents::Details, error::Result, hasher::Hasher, key_sample::KeySample};
pub use structure::Checked;
use structure::{DIGEST, Structure};

/// Checks a snapshot in the order of its bytes, in pieces of any size.
#[derive(Debug, Default)]
pub struct Checker {
    hasher: Hasher,
    structure: Structure,
}

impl Checker {
    /// A checker before the first byte.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes the next piece, which may have any size. After an error the caller must not push more bytes.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.structure.push_seeing(bytes, |pages| self.hasher.update(pages))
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
    pub fn finish_with_details(self) -> Result<(Checked, Details)> {
        self.structure.finish(self.hasher)
    }

    /// The memory that the checker uses, in bytes.
    pub fn memory(&self) -> usize {
        self.structure.memory()
    }
}

/// A checker that also samples up to `capacity` keys.
pub fn sampling_checker(capacity: usize) -> Checker {
    let mut checker = Checker::new();
    checker.structure.sample = KeySample::new(capacity);
    checker
}

/// The sample of a [`sampling_checker`], after the last byte.
pub fn take_key_sample(checker: &mut Checker) -> KeySample {
    checker.structure.take_sample()
}
