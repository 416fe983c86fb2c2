//! Parses credentials from the files of `~/.aws`, from variables, and from the keys of a Secret.
//!
//! All functions are pure. An error is one sentence with the variable, or with the file and the line. It never
//! contains a value, because most values are secret.

mod file;
mod text;

pub use file::{AwsFile, Keys};
pub use text::{argument, decode, line, word};

/// An invalid value. The error message says where the value is and what to write instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unusable(String);

impl Unusable {
    /// An error with this sentence.
    pub fn new(sentence: impl Into<String>) -> Self {
        Self(sentence.into())
    }
}
