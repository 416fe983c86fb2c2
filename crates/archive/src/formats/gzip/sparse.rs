//! Deflates bytes that do not compress, such as encrypted values, about as fast as they can be copied.
//!
//! Between such values, the database has only the zeros that fill its pages. So the values become stored blocks
//! (RFC 1951, section 3.2.4), and each run of zeros a block that was deflated in advance.

use std::sync::LazyLock;

use flate2::{Compress, Compression, FlushCompress};

/// Zeros are found in units of this many bytes.
const UNIT: usize = 64;
const ZEROS: [u8; 4096] = [0; 4096];
const LAST_BLOCK: [u8; 5] = [1, 0, 0, 0xff, 0xff];

/// The blocks for each number of units. Each ends at a byte boundary, and refers to nothing before it.
static RUNS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let deflate = |length| {
        let mut block = Vec::with_capacity(ZEROS.len());
        let mut encoder = Compress::new(Compression::default(), false);
        encoder.compress_vec(ZEROS.get(..length)?, &mut block, FlushCompress::Sync).ok()?;
        block.shrink_to_fit();
        Some(block)
    };
    (0..=ZEROS.len()).step_by(UNIT).map_while(deflate).collect()
});

pub(super) fn deflate(raw: &[u8], output: &mut Vec<u8>) {
    output.clear();
    let (units, tail) = raw.as_chunks::<UNIT>();
    let is_empty = |unit: &[u8; UNIT]| *unit == [0; UNIT];
    for same in units.chunk_by(|one, next| is_empty(one) == is_empty(next)) {
        if !same.first().is_some_and(is_empty) {
            store(same.as_flattened(), output);
            continue;
        }
        for run in same.chunks(ZEROS.len() / UNIT) {
            match RUNS.get(run.len()) {
                Some(block) => output.extend_from_slice(block),
                None => store(run.as_flattened(), output),
            }
        }
    }
    store(tail, output);
    output.extend_from_slice(&LAST_BLOCK);
}

fn store(raw: &[u8], output: &mut Vec<u8>) {
    for block in raw.chunks(u16::MAX.into()) {
        let length = u16::try_from(block.len()).unwrap_or(u16::MAX);
        output.push(0);
        output.extend([length, !length].map(u16::to_le_bytes).as_flattened());
        output.extend_from_slice(block);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn any_mix_of_zeros_and_other_bytes_inflates_to_itself(
            parts in prop::collection::vec((0_u8..3, prop_oneof![0_usize..200, 0_usize..70_000]), 0..6),
        ) {
            let raw: Vec<_> = parts.iter().flat_map(|(byte, length)| vec![*byte; *length]).collect();
            let (mut deflated, mut inflated) = (Vec::new(), Vec::new());
            deflate(&raw, &mut deflated);
            flate2::read::DeflateDecoder::new(&deflated[..]).read_to_end(&mut inflated).unwrap();
            prop_assert!(inflated == raw);
            let others = raw.iter().filter(|byte| **byte != 0).count();
            prop_assert!(deflated.len() <= others + raw.len() / 100 + 1_000);
        }
    }
}
