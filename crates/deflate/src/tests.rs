//! Two independent decoders must give back whatever the encoder is given.

use fastrand::Rng;
use flate2::{Decompress, FlushDecompress, Status};
use libdeflater::{CompressionLvl, Compressor, Decompressor};

use super::*;
use crate::tokens::{MAX_DISTANCE, MAX_LENGTH};

#[track_caller]
fn assert_decodes(stream: &[u8], raw: &[u8]) {
    let mut decoded = vec![0; raw.len() + 1];
    let length = Decompressor::new().deflate_decompress(stream, &mut decoded).unwrap();
    assert!(decoded[..length] == *raw, "libdeflate decodes other bytes");

    let mut decoded = Vec::with_capacity(raw.len() + 1);
    let mut zlib = Decompress::new(false);
    let status = zlib.decompress_vec(stream, &mut decoded, FlushDecompress::Finish).unwrap();
    assert_eq!(status, Status::StreamEnd);
    assert_eq!(zlib.total_in(), u64::try_from(stream.len()).unwrap());
    assert!(decoded == raw, "zlib decodes other bytes");
}

#[track_caller]
fn assert_block_decodes(mut tokens: Tokens, raw: &[u8]) {
    let mut output = Vec::new();
    let mut bits = Bits::new(&mut output);
    block::write(raw, tokens.finish().unwrap(), true, &mut bits).unwrap();
    let stream = bits.finish().unwrap();
    assert!(stream.len() < raw.len(), "a stored block would not use the tokens");
    assert_decodes(stream, raw);
}

/// Returns the compressed size.
#[track_caller]
fn round_trip(encoder: &mut Encoder, raw: &[u8]) -> usize {
    let stream = encoder.compress(raw).unwrap();
    assert_decodes(stream, raw);
    stream.len()
}

fn noise(random: &mut Rng, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    random.fill(&mut bytes);
    bytes
}

/// A number up to `most`, with each order of magnitude about equally likely.
fn any_size(random: &mut Rng, most: usize) -> usize {
    let limit = most >> random.u32(..=most.max(1).ilog2());
    random.usize(..=limit)
}

/// Noise, runs, bytes with very unequal frequencies, and repetitions from within and beyond the window.
fn mixture(random: &mut Rng, length: usize) -> Vec<u8> {
    let longest = 1 << random.u32(3..19);
    let mut bytes = Vec::new();
    while bytes.len() < length {
        let count = 1 + any_size(random, longest);
        match random.u8(..6) {
            0 => bytes.extend(noise(random, count)),
            1 => bytes.resize(bytes.len() + count, random.u8(..3)),
            2 => bytes.extend((0..count).map(|_| random.u32(..).trailing_zeros().to_le_bytes()[0])),
            _ => {
                let start = bytes.len().saturating_sub(any_size(random, 4 * MAX_DISTANCE));
                bytes.extend_from_within(start..bytes.len().min(start + count));
            }
        }
    }
    bytes.truncate(length);
    bytes
}

#[test]
fn any_mixture_comes_back() {
    let mut encoder = Encoder::default();
    for seed in 0..400 {
        let mut random = Rng::with_seed(seed);
        let length = any_size(&mut random, 4 * BLOCK);
        round_trip(&mut encoder, &mixture(&mut random, length));
    }
}

#[test]
fn every_short_input_comes_back() {
    let mut encoder = Encoder::default();
    for length in 0..600 {
        for pattern in [&b"\0"[..], b"plum", b"a pattern of more than sixteen bytes"] {
            let raw: Vec<u8> = pattern.iter().copied().cycle().take(length).collect();
            round_trip(&mut encoder, &raw);
        }
    }
}

#[test]
fn a_block_may_end_anywhere_in_a_match_or_in_literals() {
    let mut encoder = Encoder::default();
    let noise = noise(&mut Rng::with_seed(7), BLOCK + 300);
    for length in [0, 1, 15, 16, 17, 18, 257, 258, 259, 300].map(|more| BLOCK + more) {
        for zeros_from in [0, BLOCK - 258, BLOCK - 1, length] {
            let mut raw = noise[..length].to_vec();
            raw[zeros_from..].fill(0);
            round_trip(&mut encoder, &raw);
        }
    }
}

/// The matcher would not choose all of them.
#[test]
fn every_length_and_distance_is_encoded() {
    let mut raw = noise(&mut Rng::with_seed(7), MAX_DISTANCE);
    let mut tokens = Tokens::new(BLOCK);
    tokens.push_literals(&raw, raw.len()).unwrap();
    for (distance, length) in (1..=MAX_DISTANCE).zip((3..=MAX_LENGTH).cycle()) {
        for _ in 0..length {
            raw.push(raw[raw.len() - distance]);
        }
        tokens.push_match(length, distance).unwrap();
        // Otherwise the bytes would soon be periodic, and a wrong distance could give the right ones.
        let fresh = distance.to_le_bytes();
        raw.extend_from_slice(&fresh[..2]);
        tokens.push_literals(&fresh, 2).unwrap();
    }
    assert_block_decodes(tokens, &raw);
}

/// Without the limits, the first alphabet would get codes of over 15 bits, and the second a header code of over 7.
#[test]
fn very_unequal_frequencies_are_encoded() {
    let fibonacci = |count| {
        let pairs = std::iter::successors(Some((1, 2)), |(one, next)| Some((*next, one + next)));
        pairs.map(|pair| pair.0).take(count)
    };
    let deep: Vec<usize> = fibonacci(22).collect();
    // The number of symbols that occur once, twice, four times and so on.
    let symbols = [5, 3, 21, 34, 89, 2, 1, 1];
    let wide = (0..).zip(symbols).flat_map(|(level, count)| vec![1 << level; count]).collect();
    for counts in [deep, wide] {
        let raw: Vec<u8> =
            (0..=255).zip(counts).flat_map(|(byte, count)| vec![byte; count]).collect();
        let mut tokens = Tokens::new(BLOCK);
        tokens.push_literals(&raw, raw.len()).unwrap();
        assert_block_decodes(tokens, &raw);
    }
}

#[test]
fn a_repetition_is_found_up_to_the_end_of_the_window() {
    let size = |distance| {
        let mut raw = vec![0; 1 + distance];
        let bytes = noise(&mut Rng::with_seed(7), 60);
        raw[1..=bytes.len()].copy_from_slice(&bytes);
        raw.extend(bytes);
        round_trip(&mut Encoder::default(), &raw)
    };
    assert!(size(MAX_DISTANCE) + 20 < size(MAX_DISTANCE + 1));
}

#[test]
fn noise_is_stored() {
    let raw = noise(&mut Rng::with_seed(7), 2 * BLOCK);
    assert!(round_trip(&mut Encoder::default(), &raw) <= raw.len() + 50);
}

#[test]
fn an_earlier_input_does_not_change_the_output() {
    let mut random = Rng::with_seed(7);
    let raw = records(&mut random);
    let mut used = Encoder::default();
    used.compress(&records(&mut random)).unwrap();
    assert!(used.compress(&raw) == Encoder::default().compress(&raw));
}

/// Pages with records that differ in some fields.
fn records(random: &mut Rng) -> Vec<u8> {
    let fields: Vec<_> = (0..30).map(|_| noise(random, 60)).collect();
    let mut pages = Vec::new();
    while pages.len() < 4 * BLOCK {
        for field in &fields {
            pages.extend_from_slice(&field[..random.usize(1..=3) * 20]);
            let digits = random.usize(..16);
            pages.extend((0..digits).map(|_| random.u8(b'0'..=b'9')));
        }
        pages.resize(pages.len().next_multiple_of(2048), 0);
    }
    pages
}

#[test]
fn similar_records_get_about_as_small_as_with_libdeflate() {
    let raw = records(&mut Rng::with_seed(7));
    let mut compressor = Compressor::new(CompressionLvl::new(1).unwrap());
    let theirs = compressor.deflate_compress(&raw, &mut vec![0; raw.len()]).unwrap();
    let ours = round_trip(&mut Encoder::default(), &raw);
    assert!(ours * 100 <= theirs * 103, "{ours} against {theirs}");
}
