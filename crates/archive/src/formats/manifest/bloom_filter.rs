//! A Bloom filter of keys, each with its create revision. Pure.
//!
//! It may claim a key that was not added, but never denies one that was. Its bits depend on a MAC and are part of the
//! stored format, so no library's hashing is used.

use serde::{Deserialize, Serialize};
use snapshot::KeySample;

use crate::base::digest::Digest;

/// With twelve bits for each key and eight positions, about one foreign key in 300 goes unnoticed.
const DIGITS_PER_KEY: usize = 3;
const MIN_DIGITS: usize = 128;

/// The bits, as hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct BloomFilter(String);

impl BloomFilter {
    /// `None` if `hash` fails.
    pub(super) fn of(sample: &KeySample, hash: impl Fn(&[u8]) -> Option<Digest>) -> Option<Self> {
        let length = (sample.creations().len() * DIGITS_PER_KEY).max(MIN_DIGITS);
        let mut digits = vec![0; length];
        for (name, revision) in sample.creations() {
            for (index, bit) in positions(name, revision, length, &hash)? {
                *digits.get_mut(index)? |= bit;
            }
        }
        let text =
            digits.into_iter().map(|digit| char::from_digit(digit, 16)).collect::<Option<_>>()?;
        Some(Self(text))
    }

    /// Whether the key was certainly not added. False if `hash` fails.
    pub(super) fn rules_out(
        &self,
        name: &[u8],
        revision: u64,
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> bool {
        let digits = self.0.as_bytes();
        let is_clear = |(index, bit): (usize, u32)| {
            let digit = digits.get(index).and_then(|digit| char::from(*digit).to_digit(16));
            digit.is_some_and(|digit| digit & bit == 0)
        };
        positions(name, revision, digits.len(), hash).into_iter().flatten().any(is_clear)
    }
}

/// The index of a digit and a bit of it, for each four bytes of the key's hash.
fn positions(
    name: &[u8],
    revision: u64,
    length: usize,
    hash: impl Fn(&[u8]) -> Option<Digest>,
) -> Option<Vec<(usize, u32)>> {
    let digest = hash(&[&revision.to_be_bytes(), name].concat())?;
    let position = |bytes: &[u8; 4]| {
        let number = u32::from_be_bytes(*bytes);
        Some((usize::try_from(number / 4).ok()?.checked_rem(length)?, 1 << (number % 4)))
    };
    digest.as_bytes().as_chunks().0.iter().map(position).collect()
}
