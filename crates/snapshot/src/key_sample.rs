//! Picks some keys from the whole keyspace while a snapshot streams by.
//!
//! The sample has every key whose [`rank`] is below a limit. So whoever knows the limit can tell of any key whether the
//! sample must have it. It may also have deleted keys, because free pages cannot be recognized before the stream ends.

use std::collections::BTreeMap;

use protobuf_wire::Cursor;

/// Keys with longer names are never sampled.
const MAX_NAME: usize = 256;
/// This many bytes of a record include such a name and its create revision.
pub(crate) const RECORD_HEAD: usize = MAX_NAME + 16;

/// The keys with the lowest ranks. The default one takes no keys.
#[derive(Clone, Debug, Default)]
pub struct KeySample {
    capacity: usize,
    limit: u64,
    /// The size of each key's largest record, by rank, name and create revision.
    sizes: BTreeMap<(u64, Vec<u8>, u64), usize>,
}

/// A pseudo-random multiple of the create revision. Old keys are favored: they tend to stay, and an etcd that has
/// started empty uses their revisions first.
///
/// Stored limits depend on this function, so it must never change.
pub fn rank(name: &[u8], create_revision: u64) -> u64 {
    if name.len() > MAX_NAME {
        return u64::MAX;
    }
    let mix = |hash: u64, byte: &u8| {
        (hash.rotate_left(32) ^ u64::from(*byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    };
    ((name.iter().fold(create_revision, mix) >> 48) + 1).saturating_mul(create_revision)
}

impl KeySample {
    /// A sample of at most `capacity` keys.
    pub fn new(capacity: usize) -> Self {
        // Every JSON parser reads numbers up to this one exactly.
        Self { capacity, limit: 1 << 53, sizes: BTreeMap::new() }
    }

    /// Takes a change of a key, whose record has `size` bytes.
    pub fn add(&mut self, name: &[u8], create_revision: u64, size: usize) {
        let rank = rank(name, create_revision);
        if rank >= self.limit {
            return;
        }
        let largest = self.sizes.entry((rank, name.to_vec(), create_revision)).or_default();
        *largest = size.max(*largest);
        self.shrink();
    }

    /// The sample that this capacity would have given.
    #[must_use]
    pub fn narrowed(&self, capacity: usize) -> Self {
        let lowest = self.sizes.iter().take(capacity + 1);
        let sizes = lowest.map(|(key, size)| (key.clone(), *size)).collect();
        let mut narrow = Self { capacity, limit: self.limit, sizes };
        narrow.shrink();
        narrow
    }

    fn shrink(&mut self) {
        while self.sizes.len() > self.capacity {
            // The limit is stored unencrypted. Unlike a key's rank, these steps confirm no guess of a name.
            self.limit = self.limit * 3 / 4;
            self.sizes.split_off(&(self.limit, Vec::new(), 0));
        }
    }

    /// Like [`Self::add`], from a record or its first [`RECORD_HEAD`] bytes. Skips deletions.
    pub(crate) fn add_record(&mut self, head: &[u8], size: usize) {
        if self.limit > 0
            && let Some((name, create_revision)) = creation(head)
        {
            self.add(name, create_revision, size);
        }
    }

    /// The sample has all keys with a lower rank.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// Each key's name, and the size of its largest record.
    pub fn keys(&self) -> impl Iterator<Item = (&[u8], usize)> {
        self.sizes.iter().map(|((_, name, _), size)| (name.as_slice(), *size))
    }

    /// Each key's name and create revision.
    pub fn creations(&self) -> impl ExactSizeIterator<Item = (&[u8], u64)> {
        self.sizes.keys().map(|(_, name, revision)| (name.as_slice(), *revision))
    }
}

fn creation(record: &[u8]) -> Option<(&[u8], u64)> {
    let mut cursor = Cursor::new(record);
    cursor.byte().filter(|tag| *tag == 0x0a)?;
    let name = cursor.text().filter(|name| !name.is_empty())?;
    cursor.byte().filter(|tag| *tag == 0x10)?;
    Some((name, cursor.varint()?))
}
