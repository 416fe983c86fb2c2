//! A fast encoder for deflate (RFC 1951), tuned for the pages of an etcd database.
//!
//! ```text
//! bytes ─> matches ─> tokens ─> block: Huffman codes, bits
//! ```
//!
//! A database consists of similar records, so its matches are long. This encoder relies on that: it tries two
//! candidates for a match, and indexes few positions within one. Its headers are too large for inputs of a few kB.
//!
//! Size and CPU time for Kubernetes objects as protobuf on an AMD EPYC, relative to level 1 of libdeflate:
//!
//! | | size | time |
//! |---|---|---|
//! | this encoder | 1.01 | 0.48 |
//! | ISA-L, level 1 | 1.11 | 0.32 |
//! | ISA-L, level 3 | 1.02 | 1.41 |
//! | zlib-rs, level 1 | 1.29 | 0.68 |
//! | zlib-rs, level 2 | 1.06 | 1.17 |
//!
//! Throughout the crate, `None` means that an index or a number was out of range. That would be a bug, and ends the
//! compression, because any default value would corrupt the output.

mod bits;
mod block;
mod huffman;
mod matches;
mod tokens;

use bits::Bits;
use matches::Matcher;
use tokens::Tokens;

/// The raw bytes that share one set of Huffman codes. The last match of a block may reach beyond this.
const BLOCK: usize = 256 << 10;

/// Keeps its buffers from one input to the next. The output depends only on the input.
pub struct Encoder {
    matcher: Matcher,
    tokens: Tokens,
    output: Vec<u8>,
}

impl Default for Encoder {
    fn default() -> Self {
        Self { matcher: Matcher::default(), tokens: Tokens::new(BLOCK), output: Vec::new() }
    }
}

impl Encoder {
    /// Compresses the bytes into a complete deflate stream. Only a bug in this crate causes `None`.
    pub fn compress(&mut self, raw: &[u8]) -> Option<&[u8]> {
        self.matcher.clear();
        let mut bits = Bits::new(&mut self.output);
        let mut start = 0;
        loop {
            self.tokens.clear();
            let part = start..raw.len().min(start + BLOCK);
            let end = self.matcher.tokenize(raw, part, &mut self.tokens)?;
            let is_last = end == raw.len();
            block::write(raw.get(start..end)?, self.tokens.finish()?, is_last, &mut bits)?;
            if is_last {
                return bits.finish();
            }
            start = end;
        }
    }
}

impl std::fmt::Debug for Encoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Encoder").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
