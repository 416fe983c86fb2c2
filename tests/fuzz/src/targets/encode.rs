//! Our deflate encoder: any bytes, and copies of them that fill several blocks.
//!
//! ```text
//! number of copies | bytes
//! ```

use flate2::{Decompress, FlushDecompress, Status};

const LONGEST: usize = 600_000;

pub(super) fn run(input: &[u8]) {
    let Some((&copies, bytes)) = input.split_first() else { return };
    let mut encoder = deflate::Encoder::default();
    round_trip(&mut encoder, bytes);

    // Each copy differs from the one before it in a few places, as the records of a database do.
    let mut raw = Vec::new();
    for copy in 0..copies {
        let changed = |byte: &u8| if *byte == copy { !copy } else { *byte };
        raw.extend(bytes.iter().take(LONGEST - raw.len()).map(changed));
    }
    round_trip(&mut encoder, &raw);
}

/// zlib-rs is the oracle, because it refuses every invalid stream.
fn round_trip(encoder: &mut deflate::Encoder, raw: &[u8]) {
    let stream = encoder.compress(raw).unwrap();
    let mut oracle = Decompress::new(false);
    let mut decoded = Vec::with_capacity(raw.len() + 1);
    let status = oracle.decompress_vec(stream, &mut decoded, FlushDecompress::Finish).unwrap();
    assert_eq!(status, Status::StreamEnd);
    assert_eq!(usize::try_from(oracle.total_in()).unwrap(), stream.len());
    assert!(decoded == raw, "other bytes come back");
}
