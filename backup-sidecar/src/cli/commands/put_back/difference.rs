//! Compares a running etcd with the keys at a moment. Only digests of the values are kept in memory.

use std::collections::BTreeMap;

use archive::digest::Digest;
use etcd::MemberClient;

use super::super::state::State;

/// A key that differs from its state at the moment.
pub(super) struct Difference {
    pub key: Vec<u8>,
    /// The key's current mod revision; 0 if the key does not exist.
    pub present: i64,
    /// The key's earlier state; `None` if the key did not exist.
    pub then: Option<Then>,
}

pub(super) struct Then {
    /// The key's mod revision at the moment.
    pub revision: u64,
    lease: i64,
    value: Digest,
}

impl Difference {
    pub fn word(&self) -> &'static str {
        if self.then.is_some() { "write" } else { "delete" }
    }

    pub fn had_lease(&self) -> bool {
        self.then.as_ref().is_some_and(|then| then.lease != 0)
    }
}

/// Returns the differences, sorted by key. A key that was rewritten with the same value does not count.
pub(super) async fn find(
    state: &State,
    client: &MemberClient,
    prefix: &str,
) -> anyhow::Result<Vec<Difference>> {
    let begin = prefix.as_bytes().to_vec();
    let then = state.fold(BTreeMap::new(), move |keys, record| {
        if !record.key.starts_with(&begin) {
            return;
        }
        if record.is_deletion {
            keys.remove(&record.key);
            return;
        }
        let (revision, lease) = (record.mod_revision, record.lease);
        keys.insert(record.key, Then { revision, lease, value: Digest::of(&record.value) });
    });
    let (mut then, mut found) = (then.await?, Vec::new());
    let compare = |now: etcd::KeyValue| {
        let then = then.remove(&now.key);
        if then.as_ref().is_none_or(|then| then.value != Digest::of(&now.value)) {
            found.push(Difference { key: now.key, present: now.mod_revision, then });
        }
    };
    client.visit_prefix_at(prefix.as_bytes(), 0, compare).await?;
    let gone = then.into_iter();
    found.extend(gone.map(|(key, then)| Difference { key, present: 0, then: Some(then) }));
    found.sort_unstable_by(|one, other| one.key.cmp(&other.key));
    Ok(found)
}
