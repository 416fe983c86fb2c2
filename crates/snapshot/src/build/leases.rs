//! The leases of the keys at the target revision. A snapshot has only the leases that had not expired when it was
//! taken.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::keys::KeyId;
use crate::varint::put;

/// The TTL in seconds for a lease whose granted TTL is unknown.
pub const UNKNOWN_TTL: i64 = 3600;

#[derive(Debug, Default)]
pub(super) struct Leases {
    /// The IDs of the leases in the snapshot.
    pub(super) stored: HashSet<i64>,
    /// The granted TTL of each lease in the log.
    granted: HashMap<i64, i64>,
    /// Keys with leases that are not in the snapshot.
    keys: HashMap<KeyId, i64>,
}

impl Leases {
    /// Records a lease from the log, with its granted TTL in seconds.
    pub(super) fn grant(&mut self, id: i64, ttl: i64) {
        self.granted.insert(id, ttl);
    }

    /// The key now has this lease, or none if it is 0.
    pub(super) fn attach(&mut self, key: KeyId, lease: i64) {
        if lease != 0 && !self.stored.contains(&lease) {
            self.keys.insert(key, lease);
        } else if !self.keys.is_empty() {
            self.keys.remove(&key);
        }
    }

    /// The rows that the bucket `lease` lacks, and how many of them have an unknown TTL.
    pub(super) fn missing(&mut self) -> (BTreeMap<Vec<u8>, Vec<u8>>, u64) {
        let missing: BTreeSet<i64> = self.keys.drain().map(|(_, lease)| lease).collect();
        let unknown = missing.iter().filter(|lease| !self.granted.contains_key(lease)).count();
        let ttl = |lease: &i64| self.granted.get(lease).copied().unwrap_or(UNKNOWN_TTL);
        let row = |lease: i64| (lease.to_be_bytes().to_vec(), value(lease, ttl(&lease)));
        (missing.into_iter().map(row).collect(), u64::try_from(unknown).unwrap_or(u64::MAX))
    }
}

/// A `leasepb.Lease`: 1 ID, 2 granted seconds.
fn value(id: i64, ttl: i64) -> Vec<u8> {
    let mut value = vec![0x08];
    put(&mut value, id.cast_unsigned());
    value.push(0x10);
    put(&mut value, ttl.cast_unsigned());
    value
}
