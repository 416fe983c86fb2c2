//! Finds repeated bytes, greedily.
//!
//! Two hash tables remember where bytes were last seen. That of five bytes shows whether there is a match. That of
//! sixteen bytes often knows a longer one. Both only suggest candidates: every match is compared byte for byte.

use std::ops::Range;

use crate::tokens::{MAX_DISTANCE, MAX_LENGTH, Tokens};

/// The bytes that are hashed for each table.
const SHORT: usize = 5;
const LONG: usize = 16;
/// The bytes that a candidate must share to be a match.
const SHORTEST_MATCH: usize = 4;
/// Each table has 32 KiB. With half of that, the output is one percent larger.
const HASH_BITS: u32 = 14;
/// Within a match, one position in this many is indexed.
const STRIDE: usize = 16;
/// After this many literals in a row, the search takes steps that are one byte longer.
const PATIENCE: usize = 64;

/// The lowest 16 bits of positions, which is enough for a window of 32 KiB.
type Table = [u16; 1 << HASH_BITS];

pub(crate) struct Matcher {
    short: Table,
    long: Table,
}

impl Default for Matcher {
    #[expect(
        clippy::large_stack_arrays,
        reason = "inline tables need no register for their address"
    )]
    fn default() -> Self {
        Self { short: [0; _], long: [0; _] }
    }
}

impl Matcher {
    pub(crate) fn clear(&mut self) {
        self.short.fill(0);
        self.long.fill(0);
    }

    /// Turns a part of the bytes into tokens. Returns where they end, which a match may put beyond the part.
    // Inlined, its loop would run out of registers.
    #[inline(never)]
    pub(crate) fn tokenize(
        &mut self,
        raw: &[u8],
        part: Range<usize>,
        tokens: &mut Tokens,
    ) -> Option<usize> {
        // Later positions have too few bytes to hash.
        let hashable = raw.len().saturating_sub(LONG);
        let end = part.end.min(hashable);
        // The first byte without a token.
        let mut pending = part.start;
        let mut position = pending.max(1);
        while position < end {
            let Some(earlier) = self.candidate(raw, position) else {
                position += 1 + (position - pending) / PATIENCE;
                continue;
            };
            let distance = position - earlier;
            let after = position + common_prefix(raw, earlier, position)?;
            // The match may have begun at a position that was skipped, or not indexed.
            let lowest = pending.max(distance).max(after.saturating_sub(MAX_LENGTH));
            let mut start = position;
            while start > lowest && raw.get(start - 1)? == raw.get(start - 1 - distance)? {
                start -= 1;
            }
            tokens.push_literals(raw.get(pending..)?, start - pending)?;
            tokens.push_match(after - start, distance)?;
            if after < hashable {
                self.index(raw, position + 1)?;
                let mut inside = position + 2 + STRIDE;
                // A run of one byte has the same hash everywhere.
                while inside + 2 < after && distance > 1 {
                    self.index(raw, inside)?;
                    inside += STRIDE;
                }
                self.index(raw, after - 1)?;
            }
            pending = after;
            position = after;
        }
        let end = part.end.max(pending);
        tokens.push_literals(raw.get(pending..)?, end - pending)?;
        Some(end)
    }

    /// Indexes a position other than 0, and returns an earlier one with the same first bytes if one is known.
    fn candidate(&mut self, raw: &[u8], position: usize) -> Option<usize> {
        let here = word(raw, position)?;
        let near = exchange(self.short.get_mut(short_hash(here)?)?, position)?;
        if first_bytes(word(raw, near)? ^ here, SHORTEST_MATCH) != 0 {
            return None;
        }
        let far = exchange(self.long.get_mut(long_hash(raw, position)?)?, position)?;
        Some(if word(raw, far)? == here { far } else { near })
    }

    fn index(&mut self, raw: &[u8], position: usize) -> Option<()> {
        exchange(self.long.get_mut(long_hash(raw, position)?)?, position)?;
        exchange(self.short.get_mut(short_hash(word(raw, position)?)?)?, position)?;
        Some(())
    }
}

/// Stores a position other than 0 in an entry, and returns the one that was there. An entry that is empty or too old
/// gives an arbitrary position, but always an earlier one within the window.
fn exchange(entry: &mut u16, position: usize) -> Option<usize> {
    let before = std::mem::replace(entry, u16::try_from(position % (1 << u16::BITS)).ok()?);
    let distance = (position - 1).wrapping_sub(before.into()) % MAX_DISTANCE + 1;
    Some(position.saturating_sub(distance))
}

fn word(raw: &[u8], position: usize) -> Option<u64> {
    Some(u64::from_le_bytes(raw.get(position..position + 8)?.try_into().ok()?))
}

/// Shifts all other bytes out of the word.
fn first_bytes(word: u64, count: usize) -> u64 {
    word << (8 * (8 - count))
}

/// Multiplicative hashing, by 2⁶⁴ divided by the golden ratio.
fn hash(word: u64) -> Option<usize> {
    usize::try_from(word.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - HASH_BITS)).ok()
}

fn short_hash(word: u64) -> Option<usize> {
    hash(first_bytes(word, SHORT))
}

fn long_hash(raw: &[u8], position: usize) -> Option<usize> {
    let bytes = raw.get(position..position + LONG)?;
    // Without the rotation, two equal words would cancel out.
    hash(word(bytes, 0)? ^ word(bytes, 8)?.rotate_left(29))
}

/// How many bytes are the same at both positions, up to the longest match.
fn common_prefix(raw: &[u8], earlier: usize, later: usize) -> Option<usize> {
    let most = MAX_LENGTH.min(raw.len() - later);
    let (ones, one_rest) = raw.get(earlier..earlier + most)?.as_chunks();
    let (others, other_rest) = raw.get(later..later + most)?.as_chunks();
    let mut length = 0;
    for (one, other) in ones.iter().zip(others) {
        let difference = u128::from_le_bytes(*one) ^ u128::from_le_bytes(*other);
        if difference != 0 {
            return Some(length + usize::try_from(difference.trailing_zeros() / 8).ok()?);
        }
        length += one.len();
    }
    Some(length + one_rest.iter().zip(other_rest).take_while(|(one, other)| one == other).count())
}
