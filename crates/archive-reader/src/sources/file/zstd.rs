//! Decompresses all frames of a zstd stream. ruzstd's own reader stops after one, and does not compare checksums.

use std::io::{self, BufReader, Read};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::padding;

/// The window stays in memory. `zstd -19` uses 8 MiB.
const MAX_WINDOW: u64 = 32 << 20;

pub(super) struct Zstd<R> {
    source: BufReader<R>,
    decoder: FrameDecoder,
    is_in_frame: bool,
}

impl<R: Read> Zstd<R> {
    pub(super) fn new(source: R) -> Self {
        let mut decoder = FrameDecoder::new();
        decoder.set_max_window_size(MAX_WINDOW);
        Self { source: BufReader::new(source), decoder, is_in_frame: false }
    }

    fn begin_frame(&mut self) -> io::Result<()> {
        match self.decoder.reset(&mut self.source) {
            Ok(()) => self.is_in_frame = true,
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length,
                ..
            })) => {
                let length = u64::from(length);
                if io::copy(&mut self.source.by_ref().take(length), &mut io::sink())? < length {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
            Err(FrameDecoderError::WindowSizeTooBig { requested, max }) => {
                let phrase = format!(
                    "needs a zstd window of {} MiB, but the limit is {} MiB; run `zstd -d --long=31` on it first",
                    requested.div_ceil(1 << 20),
                    max >> 20
                );
                return Err(io::Error::new(io::ErrorKind::Unsupported, phrase));
            }
            Err(FrameDecoderError::DictNotProvided { .. }) => {
                let phrase = "needs a zstd dictionary; run `zstd -d -D DICTIONARY` on it first";
                return Err(io::Error::new(io::ErrorKind::Unsupported, phrase));
            }
            Err(_) => return Err(io::Error::other("invalid zstd frame")),
        }
        Ok(())
    }

    /// Returns 0 at the end of the frame.
    fn read_frame(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoder.can_collect() == 0 && !self.decoder.is_finished() {
            let one = BlockDecodingStrategy::UptoBlocks(1);
            let decoded = self.decoder.decode_blocks(&mut self.source, one);
            decoded.map_err(|_| io::Error::other("invalid or incomplete zstd block"))?;
        }
        self.decoder.read(buffer)
    }
}

impl<R: Read> Read for Zstd<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.is_in_frame {
                let length = self.read_frame(buffer)?;
                if length > 0 || buffer.is_empty() {
                    return Ok(length);
                }
                let stored = self.decoder.get_checksum_from_data();
                if stored.is_some() && stored != self.decoder.get_calculated_checksum() {
                    return Err(io::Error::other("wrong zstd checksum"));
                }
                self.is_in_frame = false;
            }
            if padding::is_at_end(&mut self.source)? {
                return Ok(0);
            }
            self.begin_frame()?;
        }
    }
}
