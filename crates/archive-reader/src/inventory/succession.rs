//! Decides whether an etcd succeeds the one that was backed up before it. Pure.
//!
//! etcd's IDs cannot tell: an emptied etcd keeps them, and a restored one gets new ones. But a restore keeps each key's
//! value and revisions, so two databases of one origin have the same changes up to the point at which they parted.

use std::collections::{BTreeMap, BTreeSet};

use archive::{digest::Digest, lineage::Verdict};
use snapshot::Record;

/// The changes that are compared. The oldest ones are the most likely to be shared.
const SAMPLED_CHANGES: usize = 10_000;
/// An application may write the same values at each first start, as Kubernetes does with its ranges of ports. So shared
/// changes alone show a common origin only beyond this revision. A reverted disk leaves no other sign.
const LONG_HISTORY: u64 = 1000;
/// The same for an etcd that is known to have been restored.
const FIRST_REVISIONS: u64 = 8;

/// What the decision needs of one database.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Sample {
    /// How many keys exist at its last revision.
    pub keys: u64,
    /// Whether its revisions show that it began with a restore.
    pub was_restored: bool,
    /// How many of its keys have a lease.
    pub(crate) leased_keys: u64,
    /// By revision and place in the transaction.
    changes: BTreeMap<(u64, u64), Digest>,
    /// The revision that created each of these keys, and the hash of its name.
    creations: BTreeSet<(u64, [u8; 32])>,
    /// The same by name, without the keys that were deleted.
    live: BTreeMap<[u8; 32], u64>,
}

impl Sample {
    /// Call this with each stored change, oldest first.
    pub fn add(&mut self, record: &Record) {
        // The record that raises the revision of a restored database has no key.
        if self.changes.len() >= SAMPLED_CHANGES || record.key.is_empty() {
            return;
        }
        let name = *Digest::of(&record.key).as_bytes();
        let created = record.create_revision.to_be_bytes();
        let change = Digest::of(&[&name[..], &created, &record.value].concat());
        self.changes.insert((record.mod_revision, record.sub_revision), change);
        if record.is_deletion {
            self.live.remove(&name);
        } else {
            self.live.insert(name, record.create_revision);
            self.creations.insert((record.create_revision, name));
        }
    }

    fn differs_at(&self, other: &Self, revision: u64) -> bool {
        let both = self.changes.get(&(revision, 0)).zip(other.changes.get(&(revision, 0)));
        both.is_some_and(|(one, other)| one != other)
    }

    /// Whether both have created some keys at the same revisions, and none of them with different values.
    fn begins_like(&self, other: &Self) -> bool {
        let mut shared = self.creations.intersection(&other.creations).peekable();
        shared.peek().is_some() && shared.all(|(revision, _)| !self.differs_at(other, *revision))
    }

    /// A key that was merely written again under the same name counts as missing.
    fn lacks_most_of(&self, earlier: &Self) -> bool {
        let kept = earlier.live.iter().filter(|&(&name, &created)| {
            self.creations.contains(&(created, name)) && !self.differs_at(earlier, created)
        });
        2 * (kept.count() as u64) < earlier.keys.min(SAMPLED_CHANGES as u64)
    }

    /// The revision of the last change that both have before their first difference.
    fn last_shared(&self, other: &Self) -> Option<u64> {
        let comparable = self.changes.iter().filter(|(place, _)| other.changes.contains_key(place));
        let shared =
            comparable.take_while(|(place, change)| other.changes.get(place) == Some(change));
        shared.last().map(|((revision, _), _)| *revision)
    }
}

/// How `newcomer` relates to `earlier`. `is_still_served` says whether the earlier members still serve their history.
pub fn succession(earlier: &Sample, newcomer: &Sample, is_still_served: bool) -> Verdict {
    if is_still_served && earlier.keys > 0 {
        return Verdict::Concurrent;
    }
    let coincidence = if newcomer.was_restored { FIRST_REVISIONS } else { LONG_HISTORY };
    let is_telling = |revision: u64| revision > coincidence || !newcomer.lacks_most_of(earlier);
    // If every key was overwritten and compacted since the restored point, only their creations are left to compare.
    let has_same_origin = earlier.last_shared(newcomer).is_some_and(is_telling)
        || newcomer.was_restored && earlier.begins_like(newcomer);
    // A restore may leave out the keys with leases, because their clients register again.
    let excused = if newcomer.was_restored { earlier.leased_keys } else { 0 };
    match (has_same_origin, earlier.keys.saturating_sub(excused)) {
        (true, _) => Verdict::Restored,
        (false, 0) => Verdict::Empty,
        (false, _) => Verdict::Unrelated,
    }
}

/// Like [`succession`], for an earlier history that a later one has already replaced.
///
/// Having most of its keys proves nothing here, because it may consist of little more than an application's first
/// writes. The verdict `Restored` would also settle the histories after it, which have the real data.
pub fn succession_of_settled(
    earlier: &Sample,
    newcomer: &Sample,
    is_still_served: bool,
) -> Verdict {
    let shares_long_history =
        earlier.last_shared(newcomer).is_some_and(|revision| revision > LONG_HISTORY);
    match succession(earlier, newcomer, is_still_served) {
        Verdict::Restored if !newcomer.was_restored && !shares_long_history => Verdict::Unrelated,
        verdict => verdict,
    }
}
