//! Evidence of a backup's history that survives compaction. Pure.
//!
//! In one history, each key that was created by a backup's revision is in that backup. It has the same create revision
//! there, and the same value unless it was modified since.
//!
//! A manifest cannot list all keys, so it has two samples: a few keys with their values, and many more with only their
//! *creation*, which is the name and the create revision. A key outside both samples proves nothing.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use snapshot::{KeySample, rank};

use super::bloom_filter::BloomFilter;
use crate::base::digest::Digest;

/// A collision can only hide a contradiction, so short hashes are enough.
const DIGITS: usize = 12;

/// Hashes of a sample of a backup's keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprints {
    limit: SampleLimit,
    /// The small sample: the hash of each key's last change, by the hash of its creation.
    keys: BTreeMap<String, Option<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    creations: Option<Creations>,
}

/// The large sample, which has no values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Creations {
    limit: SampleLimit,
    filter: BloomFilter,
}

/// Selects the keys of a sample: all whose [`rank`], a pseudo-random number computed from the creation, is lower. So a
/// selected key that the sample does not have was not in the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct SampleLimit(u64);

impl SampleLimit {
    fn selects(self, name: &[u8], create_revision: u64) -> bool {
        rank(name, create_revision) < self.0
    }
}

/// A key as etcd has returned it.
#[derive(Clone, Debug)]
pub struct LiveKey {
    /// Its name.
    pub name: Vec<u8>,
    /// The revision that created it.
    pub create_revision: u64,
    /// The revision that last changed it.
    pub mod_revision: u64,
    /// The hash of its value, unless that was too large to read.
    pub value: Option<Digest>,
}

struct KeyHashes {
    creation: String,
    /// `None` if the value is unknown.
    last_change: Option<String>,
}

impl Fingerprints {
    /// `keys` must include all whose rank is below `limit`. `None` if `hash` fails.
    pub fn of(
        keys: &[LiveKey],
        limit: u64,
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> Option<Self> {
        let mut sample = BTreeMap::new();
        for key in keys {
            let KeyHashes { creation, last_change } = key.hashes(&hash)?;
            sample.insert(creation, last_change);
        }
        Some(Self { limit: SampleLimit(limit), keys: sample, creations: None })
    }

    /// Adds the large sample, which may also have deleted keys.
    #[must_use]
    pub fn with_creations(
        self,
        sample: &KeySample,
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> Self {
        let limit = SampleLimit(sample.limit());
        let creations = BloomFilter::of(sample, hash).map(|filter| Creations { limit, filter });
        Self { creations, ..self }
    }

    /// Whether the small sample selects this key.
    pub fn can_check_value(&self, name: &[u8], create_revision: u64) -> bool {
        self.limit.selects(name, create_revision)
    }

    /// Whether either sample selects this key.
    pub fn can_check_creation(&self, name: &[u8], create_revision: u64) -> bool {
        self.can_check_value(name, create_revision)
            || self.filter_for(name, create_revision).is_some()
    }

    /// Whether the large sample proves that the backup has no such key.
    pub fn rule_out_creation(
        &self,
        name: &[u8],
        create_revision: u64,
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> bool {
        let filter = self.filter_for(name, create_revision);
        filter.is_some_and(|filter| filter.rules_out(name, create_revision, hash))
    }

    /// Whether one of the `later` keys cannot be from the history of the backup.
    pub fn contradict(
        &self,
        backup_revision: u64,
        later: &[LiveKey],
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> bool {
        later.iter().filter(|key| key.create_revision <= backup_revision).any(|key| {
            if self.can_check_value(&key.name, key.create_revision) {
                self.is_missing_or_different(key, backup_revision, &hash)
            } else {
                self.rule_out_creation(&key.name, key.create_revision, &hash)
            }
        })
    }

    /// Compares a key with the small sample, which must select it.
    fn is_missing_or_different(
        &self,
        key: &LiveKey,
        backup_revision: u64,
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> bool {
        let Some(live) = key.hashes(hash) else { return false };
        let Some(stored_change) = self.keys.get(&live.creation) else { return true };
        let is_unmodified = key.mod_revision <= backup_revision;
        match (stored_change, &live.last_change) {
            (Some(before), Some(now)) => is_unmodified && before != now,
            _ => false,
        }
    }

    /// The filter of the large sample, if that selects the key.
    fn filter_for(&self, name: &[u8], create_revision: u64) -> Option<&BloomFilter> {
        let creations = self.creations.as_ref()?;
        creations.limit.selects(name, create_revision).then_some(&creations.filter)
    }
}

impl LiveKey {
    fn hashes(&self, hash: impl Fn(&[u8]) -> Option<Digest>) -> Option<KeyHashes> {
        let short = |parts: &[&[u8]]| {
            let mut digits = hash(&parts.concat())?.to_string();
            digits.truncate(DIGITS);
            Some(digits)
        };
        let creation = short(&[&self.create_revision.to_be_bytes(), &self.name])?;
        let last_change = self.value.and_then(|value| {
            short(&[&self.mod_revision.to_be_bytes(), value.as_bytes(), &self.name])
        });
        Some(KeyHashes { creation, last_change })
    }
}
