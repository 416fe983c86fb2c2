//! Writes a block with dynamic Huffman codes, or uncompressed if that is smaller (RFC 1951, 3.2.4 and 3.2.7).

use crate::{
    bits::{Bits, Field},
    huffman::{self, Code},
    tokens::{DISTANCES, END_OF_BLOCK, TABLE, Token, extra, extra_bits, symbol},
};

/// The types of blocks.
const STORED: Field = (0, 2);
const DYNAMIC: Field = (2, 2);
/// The type, the length and its complement.
const STORED_HEADER_BYTES: usize = 5;

const MAX_CODE: u16 = 15;
/// The limit for the code in which the header gives the lengths of the other codes.
const MAX_HEADER_CODE: u16 = 7;
/// The order in which the header gives the lengths of that code.
const HEADER_ORDER: [usize; 19] =
    [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15];

/// How a symbol is written. With a power of two as its size, it is found faster.
#[derive(Clone, Copy, Default)]
#[repr(align(8))]
struct Entry {
    code: Code,
    /// With the extra bits, at most 28.
    full_length: u16,
}

/// The tokens stand for the bytes `raw`, and the last one is the end of the block.
pub(crate) fn write(
    raw: &[u8],
    tokens: &[Token],
    is_last: bool,
    bits: &mut Bits<'_>,
) -> Option<()> {
    let mut counts = [0; TABLE];
    for token in tokens {
        *counts.get_mut(symbol(*token))? += 1;
    }
    let (literals, distances) =
        counts.get(..DISTANCES.end.into())?.split_at_checked(DISTANCES.start.into())?;
    let mut codes = huffman::codes(literals, MAX_CODE)?;
    codes.extend(huffman::codes(distances, MAX_CODE)?);
    let header = header(&codes, is_last)?;

    let mut entries = [Entry::default(); TABLE];
    for ((entry, code), symbol) in entries.iter_mut().zip(codes).zip(0..) {
        *entry = Entry { code, full_length: code.length + extra_bits(symbol) };
    }
    let header_bits: usize = header.iter().map(|(_, length)| length).sum();
    let sizes =
        entries.iter().zip(counts).map(|(entry, count)| count * usize::from(entry.full_length));
    let size = (header_bits + sizes.sum::<usize>()).div_ceil(8);
    if size >= raw.len() && !raw.is_empty() {
        return write_stored(raw, is_last, bits);
    }
    bits.reserve(size);
    bits.write(header)?;
    write_tokens(tokens, &entries, bits)
}

/// Lists every code length singly. The symbols for repeated lengths would save a thousandth of a block.
fn header(codes: &[Code], is_last: bool) -> Option<Vec<Field>> {
    let mut counts = [0; HEADER_ORDER.len()];
    for code in codes {
        *counts.get_mut(usize::from(code.length))? += 1;
    }
    let header_codes = huffman::codes(&counts, MAX_HEADER_CODE)?;
    let mut fields = vec![
        (is_last.into(), 1),
        DYNAMIC,
        // The size of each of the three alphabets, less the smallest that it may have.
        ((DISTANCES.start - END_OF_BLOCK - 1).into(), 5),
        ((DISTANCES.end - DISTANCES.start - 1).into(), 5),
        (u64::try_from(HEADER_ORDER.len() - 4).ok()?, 4),
    ];
    for symbol in HEADER_ORDER {
        fields.push((header_codes.get(symbol)?.length.into(), 3));
    }
    for code in codes {
        let Code { bits, length } = *header_codes.get(usize::from(code.length))?;
        fields.push((bits.into(), length.into()));
    }
    Some(fields)
}

// Inlined, its loop would run out of registers.
#[inline(never)]
fn write_tokens(tokens: &[Token], entries: &[Entry; TABLE], bits: &mut Bits<'_>) -> Option<()> {
    let encode = |token: &Token| -> Field {
        // The table has an entry for every symbol.
        let Entry { code, full_length } = entries.get(symbol(*token)).copied().unwrap_or_default();
        ((u32::from(code.bits) | extra(*token) << code.length).into(), full_length.into())
    };
    let (pairs, rest) = tokens.as_chunks();
    bits.write(pairs.iter().map(|[first, second]| {
        let (low, low_length) = encode(first);
        let (high, high_length) = encode(second);
        (low | high << low_length, low_length + high_length)
    }))?;
    bits.write(rest.iter().map(encode))
}

fn write_stored(raw: &[u8], is_last: bool, bits: &mut Bits<'_>) -> Option<()> {
    let mut pieces = raw.chunks(u16::MAX.into()).peekable();
    while let Some(piece) = pieces.next() {
        let length = u16::try_from(piece.len()).ok()?;
        let is_last = is_last && pieces.peek().is_none();
        bits.reserve(STORED_HEADER_BYTES + piece.len());
        bits.write([(is_last.into(), 1), STORED])?;
        bits.write_bytes([length, !length].map(u16::to_le_bytes).as_flattened())?;
        bits.write_bytes(piece)?;
    }
    Some(())
}
