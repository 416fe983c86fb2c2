//! Decides whether an etcd succeeds the one that was backed up before it. Pure.
//!
//! etcd's IDs cannot tell: an emptied etcd keeps them, and a restored one gets new ones. But a restore keeps each key's
//! value and revisions, so two databases of one origin have the same changes up to the point at which they parted.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use archive::{digest::Digest, lineage::Verdict};
use snapshot::Record;

/// The changes and the keys that are compared. The oldest ones are the most likely to be shared.
const SAMPLE_SIZE: usize = 10_000;

/// The revisions up to which equal changes may be a coincidence. An application may write the same values at each first
/// start, as Kubernetes does with its ranges of ports.
#[derive(Clone, Copy, Debug)]
pub struct Thresholds {
    /// For an etcd without a sign of a restore, such as one on a reverted disk.
    pub long_history: u64,
    /// For an etcd that is known to have been restored.
    pub first_revisions: u64,
}

impl Default for Thresholds {
    fn default() -> Self {
        Self { long_history: 1000, first_revisions: 8 }
    }
}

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
    /// The last change of each key that is not deleted, by the hash of its name.
    live: BTreeMap<[u8; 32], LastChange>,
    /// The revision of the last stored change.
    revision: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct LastChange {
    created: u64,
    modified: u64,
    /// Covers the key's name, create revision and value.
    digest: Digest,
}

impl Sample {
    /// Call this with each stored change, oldest first.
    pub fn add(&mut self, record: &Record) {
        // The record that raises the revision of a restored database has no key.
        if record.key.is_empty() {
            return;
        }
        self.revision = record.mod_revision;
        let name = *Digest::of(&record.key).as_bytes();
        if self.live.len() >= SAMPLE_SIZE && !self.live.contains_key(&name) {
            return;
        }
        let (created, modified) = (record.create_revision, record.mod_revision);
        let digest = Digest::of(&[&name[..], &created.to_be_bytes(), &record.value].concat());
        if self.changes.len() < SAMPLE_SIZE {
            self.changes.insert((modified, record.sub_revision), digest);
            self.creations.extend((!record.is_deletion).then_some((created, name)));
        }
        if record.is_deletion {
            self.live.remove(&name);
        } else {
            self.live.insert(name, LastChange { created, modified, digest });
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

    /// Whether it could be the same etcd as `earlier`, some time later.
    fn may_continue(&self, earlier: &Self) -> bool {
        let is_complete = earlier.live.len() as u64 >= earlier.keys;
        let fits = |(name, own): (&[u8; 32], &LastChange)| match earlier.live.get(name) {
            _ if own.created > earlier.revision => true,
            Some(last) if own.modified > earlier.revision => last.created == own.created,
            Some(last) => last == own,
            None => !is_complete,
        };
        self.live.iter().all(fits)
            && self.changes.keys().all(|(revision, _)| !self.differs_at(earlier, *revision))
    }

    /// Whether it has had at least half of the last values of `earlier`. A key that was merely written again under the
    /// same name counts as missing.
    fn has_values_of(&self, earlier: &Self) -> bool {
        let last_values = self.live.values().map(|last| &last.digest);
        let values: HashSet<_> = self.changes.values().chain(last_values).collect();
        // An etcd that has run on may have overwritten a value, and compacted it.
        let may_continue = self.may_continue(earlier);
        let kept = earlier.live.iter().filter(|(name, last)| {
            values.contains(&last.digest)
                || may_continue && self.live.get(*name).is_some_and(|it| it.created == last.created)
        });
        2 * kept.count() as u64 >= earlier.keys.min(SAMPLE_SIZE as u64)
    }

    /// The number of revisions that both have. A key shows its creation even after that was compacted.
    fn count_shared(&self, other: &Self) -> usize {
        let equal = self.changes.iter().filter(|(at, it)| other.changes.get(at) == Some(it));
        let changed = equal.map(|((revision, _), _)| *revision);
        let created = self.creations.intersection(&other.creations).map(|(revision, _)| *revision);
        let created = created.filter(|revision| !self.differs_at(other, *revision));
        changed.chain(created).collect::<BTreeSet<_>>().len()
    }

    /// The revision of the last change that both have before their first difference.
    fn last_shared(&self, other: &Self) -> Option<u64> {
        let comparable = self.changes.iter().filter(|(place, _)| other.changes.contains_key(place));
        let shared =
            comparable.take_while(|(place, change)| other.changes.get(place) == Some(change));
        shared.last().map(|((revision, _), _)| *revision)
    }
}

/// What a new etcd has in common with one earlier history.
#[derive(Clone, Copy, Debug)]
pub struct Likeness {
    /// The verdict if there were no other histories.
    pub verdict: Verdict,
    /// Whether it has had at least half of that history's last values.
    pub has_values: bool,
    pub(super) shared_revisions: usize,
}

impl Thresholds {
    /// `is_still_served` is as for [`succession`]. `is_settled` says whether another history has replaced `earlier`.
    pub fn compare(
        self,
        earlier: &Sample,
        newcomer: &Sample,
        is_still_served: bool,
        is_settled: bool,
    ) -> Likeness {
        let has_values = newcomer.has_values_of(earlier);
        let last_shared = earlier.last_shared(newcomer);
        let has_same_origin = if newcomer.was_restored {
            // If every key was overwritten and compacted since the restored point, only the creations are left.
            last_shared.is_some_and(|revision| revision > self.first_revisions || has_values)
                || earlier.begins_like(newcomer)
        } else {
            // A replaced history may be little more than an application's first writes. Succeeding it would also
            // settle the histories after it, which have the real data.
            last_shared.is_some_and(|it| it > self.long_history || has_values && !is_settled)
        };
        // A restore may leave out the keys with leases, because their clients register again.
        let excused = if newcomer.was_restored { earlier.leased_keys } else { 0 };
        let verdict = match (has_same_origin, earlier.keys.saturating_sub(excused)) {
            _ if is_still_served && earlier.keys > 0 => Verdict::Concurrent,
            (true, _) => Verdict::Restored,
            (false, 0) => Verdict::Empty,
            (false, _) => Verdict::Unrelated,
        };
        Likeness { verdict, has_values, shared_revisions: earlier.count_shared(newcomer) }
    }
}

/// How `newcomer` relates to `earlier`. `is_still_served` says whether the earlier members still serve their history.
pub fn succession(earlier: &Sample, newcomer: &Sample, is_still_served: bool) -> Verdict {
    Thresholds::default().compare(earlier, newcomer, is_still_served, false).verdict
}
