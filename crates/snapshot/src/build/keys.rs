//! Tracks the last change and the version of each key in the change log.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
};

use crate::revision::{KeyValue, Revision};

/// Two hashes that identify a key, so that keys of any length take the same memory.
pub(super) type KeyId = [u64; 2];

/// The keys that the log changes up to the target.
#[derive(Debug, Default)]
pub(super) struct Keys {
    states: HashMap<KeyId, State>,
    hashes: [RandomState; 2],
}

#[derive(Debug, Default)]
struct State {
    /// The last change in the log.
    last: Revision,
    /// The version after the rows processed so far; 0 if the key does not exist.
    version: u64,
}

impl Keys {
    pub(super) fn id(&self, key: &[u8]) -> KeyId {
        self.hashes.each_ref().map(|hash| hash.hash_one(key))
    }

    /// Records a change of the log. Call this for all changes before the first call of `pass`.
    pub(super) fn note(&mut self, key: &[u8], at: Revision) {
        self.states.entry(self.id(key)).or_default().last = at;
    }

    /// Whether the row can be left out. A later change of the same key in the log supersedes the row. A key's final
    /// deletion is also needless, because all earlier rows of the key are left out.
    pub(super) fn is_needless(&self, id: KeyId, at: Revision, deletes: bool) -> bool {
        self.states.get(&id).is_some_and(|key| at < key.last || (at == key.last && deletes))
    }

    /// Records a row and returns whether it is consistent with the key's previous row. The versions of a key increase
    /// by one, and only an existing key can be deleted.
    pub(super) fn pass(&mut self, id: KeyId, row: &KeyValue<'_>, deletes: bool) -> bool {
        let Some(key) = self.states.get_mut(&id) else { return true };
        let before = std::mem::replace(&mut key.version, if deletes { 0 } else { row.version });
        if deletes { before > 0 } else { row.version == before + 1 }
    }
}
