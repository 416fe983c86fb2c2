//! Evidence of a backup's history that survives compaction. Pure.
//!
//! In one history, each key that was created by a backup's revision is in that backup. It has the same create revision
//! there, and the same value unless it was modified since.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use snapshot::internal::{KeySample, rank};

use super::creations::Creations;
use crate::base::digest::Digest;

/// A collision can only hide a contradiction, so short hashes are enough.
const DIGITS: usize = 12;

/// Hashes of a sample of a backup's keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprints {
    /// The sample has all keys with a lower [`rank`].
    limit: u64,
    /// The hash of each key's last change, by the hash of its creation.
    keys: BTreeMap<String, Option<String>>,
    /// Covers many more keys, without their values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    creations: Option<Creations>,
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

impl Fingerprints {
    /// `keys` must include all whose rank is below `limit`. `None` if `hash` fails.
    pub fn of(
        keys: &[LiveKey],
        limit: u64,
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> Option<Self> {
        let keys = keys.iter().map(|key| key.fingerprint(&hash)).collect::<Option<_>>()?;
        Some(Self { limit, keys, creations: None })
    }

    /// Adds the names and create revisions of a wider sample, which may also have deleted keys.
    #[must_use]
    pub fn with_creations(
        self,
        sample: &KeySample,
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> Self {
        Self { creations: Creations::of(sample, hash), ..self }
    }

    /// Whether the value of a key that was created at this revision can be checked.
    pub fn cover_value(&self, name: &[u8], revision: u64) -> bool {
        rank(name, revision) < self.limit
    }

    /// Whether at least its name and create revision can be checked.
    pub fn cover_name(&self, name: &[u8], revision: u64) -> bool {
        self.cover_value(name, revision)
            || self.creations.as_ref().is_some_and(|creations| creations.cover(name, revision))
    }

    /// Whether the backup certainly has no key of this name that was created at this revision.
    pub fn lack(&self, name: &[u8], revision: u64, hash: impl Fn(&[u8]) -> Option<Digest>) -> bool {
        self.creations.as_ref().is_some_and(|creations| creations.lack(name, revision, hash))
    }

    /// Whether one of the `later` keys cannot be from the history of the backup, which has this `revision`.
    pub fn contradict(
        &self,
        revision: u64,
        later: &[LiveKey],
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> bool {
        later.iter().filter(|key| key.create_revision <= revision).any(|key| {
            if !self.cover_value(&key.name, key.create_revision) {
                return self.lack(&key.name, key.create_revision, &hash);
            }
            let Some((creation, change)) = key.fingerprint(&hash) else { return false };
            match (self.keys.get(&creation), change) {
                (None, _) => true,
                (Some(Some(stored)), Some(live)) => key.mod_revision <= revision && *stored != live,
                _ => false,
            }
        })
    }
}

impl LiveKey {
    fn fingerprint(
        &self,
        hash: impl Fn(&[u8]) -> Option<Digest>,
    ) -> Option<(String, Option<String>)> {
        let short = |parts: &[&[u8]]| {
            let mut digits = hash(&parts.concat())?.to_string();
            digits.truncate(DIGITS);
            Some(digits)
        };
        let creation = short(&[&self.create_revision.to_be_bytes(), &self.name])?;
        let change = self.value.and_then(|value| {
            short(&[&self.mod_revision.to_be_bytes(), value.as_bytes(), &self.name])
        });
        Some((creation, change))
    }
}
