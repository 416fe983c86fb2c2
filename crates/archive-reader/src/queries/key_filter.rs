//! Remembers in a fixed number of bits which keys occur in a part of the change log.

use std::hash::{DefaultHasher, Hasher};

/// With 40,000 different keys, one other key in seven seems to be among them.
const MOST_BYTES: usize = 32 << 10;
const LEAST_BYTES: usize = 1 << 10;

/// Stands for a key in memory, whatever its length.
pub(super) fn hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}

/// A Bloom filter with one hash function.
#[derive(Debug)]
pub(super) struct KeyFilter(Vec<u8>);

impl KeyFilter {
    pub fn for_revisions(count: u64) -> Self {
        let bytes = usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(4);
        Self(vec![0; bytes.clamp(LEAST_BYTES, MOST_BYTES)])
    }

    pub fn insert(&mut self, key: &[u8]) {
        let (index, bit) = self.place(key);
        if let Some(byte) = self.0.get_mut(index) {
            *byte |= bit;
        }
    }

    /// `false` only if the key was never inserted.
    pub fn may_contain(&self, key: &[u8]) -> bool {
        let (index, bit) = self.place(key);
        self.0.get(index).is_none_or(|byte| byte & bit != 0)
    }

    fn place(&self, key: &[u8]) -> (usize, u8) {
        let [bit, high, middle, low, ..] = hash(key).to_le_bytes();
        let index = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
        (index % self.0.len(), 1 << (bit % 8))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_inserted_key_is_found_and_few_others() {
        let mut filter = KeyFilter::for_revisions(1000);
        (0..1000_u32).for_each(|key| filter.insert(&key.to_be_bytes()));
        let is_found = |key: &u32| filter.may_contain(&key.to_be_bytes());
        assert_eq!((0..1000).filter(is_found).count(), 1000);
        assert!((1000..2000).filter(is_found).count() < 100);
    }
}
