//! Test data that gzip cannot compress.

/// Longer than gzip's window of 32 KiB, and a prime, so that parts that were shifted or swapped differ.
const PERIOD: usize = 100_003;

/// Random bytes, the same in every call. They repeat, because unoptimized code generates only a few megabytes a second.
pub fn noise(length: usize) -> Vec<u8> {
    let (mut state, mut block) = (0x2545_f491_4f6c_dd1d_u64, Vec::new());
    while block.len() < PERIOD.min(length) {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        block.extend_from_slice(&state.to_le_bytes());
    }
    block.truncate(PERIOD);
    let mut bytes = block.repeat(length.div_ceil(PERIOD));
    bytes.truncate(length);
    bytes
}
