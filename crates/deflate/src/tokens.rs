//! Literals, lengths and distances in one alphabet, so that they are counted and written without branches.

use std::ops::Range;

/// The symbols of RFC 1951, 3.2.5. Those of distances follow the others here.
pub(crate) const END_OF_BLOCK: u16 = 256;
const LENGTHS: Range<u16> = 257..286;
pub(crate) const DISTANCES: Range<u16> = 286..316;
/// A table of this size has an entry for any [`symbol`], so the compiler drops the bounds check.
pub(crate) const TABLE: usize = 512;

const MIN_LENGTH: usize = 3;
pub(crate) const MAX_LENGTH: usize = 258;
pub(crate) const MAX_DISTANCE: usize = 32 << 10;

/// Up to here each distance has an entry in the table.
const NEAR: usize = 256;
/// Beyond that, this many distances in a row have the same symbol, and share an entry.
const FAR_STEP: usize = 128;
/// Literals are copied this many at a time. Most runs are shorter, so the loop is predictable.
const GROUP: usize = 16;

/// A symbol in the lower half, and the value of its extra bits in the upper half. As a plain number it lets the
/// allocator provide zeroed memory, which costs nothing until it is used.
pub(crate) type Token = u32;

fn token(symbol: u16, extra: u16) -> Token {
    Token::from(symbol) | Token::from(extra) << u16::BITS
}

pub(crate) fn symbol(token: Token) -> usize {
    let [low, high, ..] = token.to_le_bytes();
    usize::from(u16::from_le_bytes([low, high])) % TABLE
}

pub(crate) fn extra(token: Token) -> u32 {
    token >> u16::BITS
}

/// The number of extra bits after a symbol.
pub(crate) fn extra_bits(symbol: u16) -> u16 {
    if DISTANCES.contains(&symbol) {
        ((symbol - DISTANCES.start) / 2).saturating_sub(1)
    } else if (LENGTHS.start..LENGTHS.end - 1).contains(&symbol) {
        ((symbol - LENGTHS.start) / 4).saturating_sub(1)
    } else {
        0
    }
}

/// All tokens of these symbols, in the order of the numbers that they stand for.
fn all(symbols: Range<u16>) -> impl Iterator<Item = Token> {
    symbols.flat_map(|symbol| (0..1 << extra_bits(symbol)).map(move |extra| token(symbol, extra)))
}

/// The tokens of one block.
pub(crate) struct Tokens {
    buffer: Vec<Token>,
    count: usize,
    lengths: Vec<Token>,
    distances: Vec<Token>,
}

impl Tokens {
    /// For blocks of this many bytes.
    pub(crate) fn new(block: usize) -> Self {
        // The longest match has a symbol of its own.
        let shorter = all(LENGTHS).take(MAX_LENGTH - MIN_LENGTH);
        let lengths = shorter.chain([token(LENGTHS.end - 1, 0)]).collect();
        let distances = all(DISTANCES).take(NEAR).chain(all(DISTANCES).step_by(FAR_STEP)).collect();
        // At most one token for each byte, and room for a last match and for a whole group.
        Self { buffer: vec![0; block + 2 * GROUP], count: 0, lengths, distances }
    }

    pub(crate) fn clear(&mut self) {
        self.count = 0;
    }

    /// Appends the first `count` of the bytes.
    pub(crate) fn push_literals(&mut self, bytes: &[u8], count: usize) -> Option<()> {
        let free = self.buffer.get_mut(self.count..)?;
        self.count += count;
        let mut done = 0;
        for (tokens, group) in free.as_chunks_mut().0.iter_mut().zip(bytes.as_chunks::<GROUP>().0) {
            *tokens = group.map(Token::from);
            done += GROUP;
            if done >= count {
                return Some(());
            }
        }
        for (token, byte) in free.get_mut(done..count)?.iter_mut().zip(bytes.get(done..count)?) {
            *token = Token::from(*byte);
        }
        Some(())
    }

    pub(crate) fn push_match(&mut self, length: usize, distance: usize) -> Option<()> {
        let length = *self.lengths.get(length - MIN_LENGTH)?;
        let number = distance - 1;
        let (entry, rest) =
            if number < NEAR { (number, 0) } else { (NEAR + number / FAR_STEP, number % FAR_STEP) };
        let distance = self.distances.get(entry)? + token(0, u16::try_from(rest).ok()?);
        *self.buffer.get_mut(self.count..)?.first_chunk_mut()? = [length, distance];
        self.count += 2;
        Some(())
    }

    /// All tokens, followed by the end of the block.
    pub(crate) fn finish(&mut self) -> Option<&[Token]> {
        *self.buffer.get_mut(self.count)? = token(END_OF_BLOCK, 0);
        self.buffer.get(..=self.count)
    }
}
