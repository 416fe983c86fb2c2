//! Skips the zeros after a compressed stream. bsdtar adds them when it writes to a pipe, and so does `dd conv=sync`.

use std::io::{self, BufRead, Read};

/// tar pads its end to a whole record, which is usually 10 KiB.
pub(super) const MAX_PADDING: u64 = 64 << 20;

/// Whether only padding is left. No gzip member or zstd frame starts with a zero, so data after zeros is damage.
pub(super) fn is_at_end(source: &mut impl BufRead) -> io::Result<bool> {
    if source.fill_buf()?.first().is_some_and(|byte| *byte != 0) {
        return Ok(false);
    }
    let zeros = [0; 4096];
    let mut block = zeros;
    let mut padding = source.take(MAX_PADDING);
    loop {
        let length = padding.read(&mut block)?;
        if block != zeros || padding.limit() == 0 {
            return Err(io::Error::other("other data follows its end"));
        }
        if length == 0 {
            return Ok(true);
        }
    }
}
