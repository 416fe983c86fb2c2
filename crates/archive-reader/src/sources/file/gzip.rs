//! Decompresses all members of a gzip stream. Unlike gunzip, flate2's own reader for that refuses trailing zeros.

use std::io::{self, BufReader, Read};

use flate2::bufread::GzDecoder;

use super::padding;

/// The same as in flate2's readers.
const BUFFER_SIZE: usize = 32 << 10;

pub(super) struct Gzip<R> {
    /// `None` after the last member.
    member: Option<GzDecoder<BufReader<R>>>,
}

impl<R: Read> Gzip<R> {
    pub(super) fn new(source: R) -> Self {
        Self { member: Some(GzDecoder::new(BufReader::with_capacity(BUFFER_SIZE, source))) }
    }
}

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.member {
            let length = member.read(buffer)?;
            if length > 0 || buffer.is_empty() {
                return Ok(length);
            }
            self.member = if padding::is_at_end(member.get_mut())? {
                None
            } else {
                self.member.take().map(|ended| GzDecoder::new(ended.into_inner()))
            };
        }
        Ok(0)
    }
}
