//! What only code written against earlier releases needs. See docs/compatibility.md.

use std::io::Read;

use crate::file::{DIGEST, FileReader, MAX_ALLOCATED};

impl<R: Read> FileReader<R> {
    /// The size that no valid file with these meta pages exceeds.
    pub fn max_file_size(&self) -> u64 {
        self.size().saturating_add(DIGEST + MAX_ALLOCATED)
    }
}
