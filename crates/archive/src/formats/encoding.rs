//! How the bytes of a snapshot or of a log piece are stored.

use super::{
    gzip::{BLOCK, Compressor},
    manifest::{AGE, GZIP},
};
use crate::error::{Error, Result};

/// The stages between raw bytes and stored bytes: gzip, and then age if the backup is encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Encoding {
    pub(crate) is_encrypted: bool,
}

impl Encoding {
    /// The encoding that a manifest names. Fails if this version does not know it.
    pub(crate) fn of(what: &str, names: &[String]) -> Result<Self> {
        if names == [GZIP] || names == [GZIP, AGE] {
            return Ok(Self { is_encrypted: names.len() > 1 });
        }
        Err(Error::Unsupported(format!(
            "the encodings {names:?} of {what} in this version, which only supports gzip and age; use a newer version"
        )))
    }

    /// The names for a manifest, in the order in which the stages are applied.
    pub fn names(self) -> Vec<String> {
        [GZIP].into_iter().chain(self.is_encrypted.then_some(AGE)).map(str::to_owned).collect()
    }

    /// The encoder copies nothing if it gets raw bytes in blocks of this size.
    pub fn block_size(self) -> usize {
        BLOCK
    }

    /// An encoder for one snapshot.
    pub fn encoder(self) -> Compressor {
        Compressor::default()
    }
}
