//! Why keys cannot be used, or do not open an age file that anybody may have written.

use std::io;

/// A key file, an escrow recipient or an encryption configuration cannot be used. The text says what to do, and never
/// contains a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KeyError(pub(crate) String);

impl KeyError {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

/// Why an age file cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum ForeignError {
    /// It is not encrypted to any key.
    #[error("it needs a passphrase")]
    Passphrase,
    /// None of the keys is among its recipients.
    #[error("it needs another key")]
    OtherKey,
    /// Its header is truncated, damaged or too long.
    #[error("its header is invalid")]
    Header,
    /// The reader has failed.
    #[error(transparent)]
    Io(io::Error),
}
