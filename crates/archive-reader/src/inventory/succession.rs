//! Decides whether a new etcd was restored from the one that was backed up before it under the same name. Pure.
//!
//! If it was not, the earlier data was left behind, and users are warned. etcd's IDs cannot tell: an emptied etcd keeps
//! them, and a restored one gets new ones. But a restore keeps each key's value and revisions, so two databases of one
//! origin have the same changes up to the point at which they parted. This module compares a [`Sample`] of each.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use archive::base::digest::Digest;
use archive::formats::lineage::Verdict;
use snapshot::Record;

use crate::base::revision_jump::without_jumps;

/// How many changes a sample holds, and how many keys with and without a lease each. It takes the oldest, which are the
/// most likely to be shared.
const SAMPLE_SIZE: usize = 10_000;

/// The SHA-256 of a key's name.
type KeyHash = [u8; 32];

/// The revisions up to which equal changes may be a coincidence. An application may write the same values at each first
/// start, as Kubernetes does with its ranges of ports.
#[derive(Clone, Copy, Debug)]
pub struct Thresholds {
    /// For an etcd without a sign of a restore, such as one on a reverted disk.
    pub long_history: u64,
    /// For an etcd that is known to have been restored. A key that both etcds created at the same revision can show
    /// their common origin even below this threshold.
    pub first_revisions: u64,
}

impl Default for Thresholds {
    fn default() -> Self {
        Self { long_history: 1000, first_revisions: 8 }
    }
}

/// Hashes of the oldest changes and keys of one database. The caller sets the fields that are visible to it.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// How many keys exist at its last revision.
    pub keys: u64,
    /// Whether its revision shows that it began with a restore. Each revision takes an entry of the Raft log, so only a
    /// restore puts the revision above the Raft index. Some restores raise that index too, so a revision above one
    /// billion also counts: by default, a restore raises the revision by that much.
    pub was_restored: bool,
    /// How many of its keys have a lease.
    pub(crate) leased_keys: u64,
    /// etcd's revision, which is above that of the last stored change if that was a compacted deletion.
    pub(crate) etcd_revision: u64,
    /// The digest of each sampled change, by its revision and its index in the transaction (etcd's sub-revision).
    changes: BTreeMap<(u64, u64), Digest>,
    /// The create revision and the name of each key that a sampled change has put.
    creations: BTreeSet<(u64, KeyHash)>,
    /// The last change of each key that is not deleted, by the hash of its name.
    live: BTreeMap<KeyHash, LastChange>,
    /// How many of the `live` keys have a lease.
    sampled_leased_keys: usize,
    /// The revision of the last stored change.
    revision: u64,
}

/// The last put of a key, with its create and mod revisions.
#[derive(Clone, Copy, Debug, PartialEq)]
struct LastChange {
    created: u64,
    modified: u64,
    /// Covers the key's name, create revision and value.
    digest: Digest,
    is_leased: bool,
}

impl Sample {
    /// Adds a change, if the sample has room for it. Call this with each change in the database, oldest first. A full
    /// sample still follows the keys that it has, so that it ends with their last values.
    pub fn add(&mut self, record: &Record) {
        // A restore raises the revision by adding a record without a key, which is no client's change.
        if record.key.is_empty() {
            return;
        }
        self.revision = record.mod_revision;
        self.etcd_revision = self.etcd_revision.max(self.revision);
        let name = *Digest::of(&record.key).as_bytes();
        let is_leased = record.lease != 0;
        // Each kind has its own room, so that leased keys cannot crowd out those that matter more.
        let leased = self.sampled_leased_keys;
        let of_same_kind = if is_leased { leased } else { self.live.len() - leased };
        if of_same_kind >= SAMPLE_SIZE && !self.live.contains_key(&name) {
            return;
        }
        let created = record.create_revision;
        let modified = record.mod_revision;
        let digest = Digest::of(&[&name[..], &created.to_be_bytes(), &record.value].concat());
        if self.changes.len() < SAMPLE_SIZE {
            self.changes.insert((modified, record.sub_revision), digest);
            self.creations.extend((!record.is_deletion).then_some((created, name)));
        }
        let replaced = if record.is_deletion {
            self.live.remove(&name)
        } else {
            self.sampled_leased_keys += usize::from(is_leased);
            self.live.insert(name, LastChange { created, modified, digest, is_leased })
        };
        self.sampled_leased_keys -= usize::from(replaced.is_some_and(|last| last.is_leased));
    }

    /// Whether both samples have the first change of this revision, and the two changes differ.
    fn differs_at(&self, other: &Self, revision: u64) -> bool {
        let both = self.changes.get(&(revision, 0)).zip(other.changes.get(&(revision, 0)));
        both.is_some_and(|(one, other)| one != other)
    }

    /// Whether some key has the same create revision in both samples, and no such revision is known to differ. A
    /// revision whose change either sample lacks, for example after a compaction, passes.
    fn begins_like(&self, other: &Self) -> bool {
        let mut shared = self.creations.intersection(&other.creations).peekable();
        shared.peek().is_some() && shared.all(|(revision, _)| !self.differs_at(other, *revision))
    }

    /// Whether this could be the same etcd as `earlier`, some time later: no key and no change contradicts that.
    fn may_continue(&self, earlier: &Self) -> bool {
        let has_sampled_all_keys = earlier.live.len() as u64 >= earlier.keys;
        let fits = |(name, current): (&KeyHash, &LastChange)| match earlier.live.get(name) {
            // The key was created since.
            _ if current.created > earlier.revision => true,
            // The key was overwritten since, which keeps its create revision.
            Some(last) if current.modified > earlier.revision => last.created == current.created,
            Some(last) => last == current,
            // The key existed back then, so only a partial sample may lack it.
            None => !has_sampled_all_keys,
        };
        self.live.iter().all(fits)
            && self.changes.keys().all(|(revision, _)| !self.differs_at(earlier, *revision))
    }

    /// How many sampled keys of `earlier` have, or once had, their last value in this etcd. A key that was created
    /// again at another revision counts as missing. Returns the counts for all keys, and for those without a lease.
    fn count_values_of(&self, earlier: &Self) -> (Values, Values) {
        let last_values = self.live.values().map(|last| &last.digest);
        let values: HashSet<_> = self.changes.values().chain(last_values).collect();
        // An etcd that has run on may have overwritten a value, and compacted it. The same create revision is then
        // enough.
        let may_continue = self.may_continue(earlier);
        let kept = earlier.live.iter().filter(|(name, last)| {
            values.contains(&last.digest)
                || may_continue
                    && self.live.get(*name).is_some_and(|current| current.created == last.created)
        });
        let (leased, unleased): (Vec<_>, Vec<_>) = kept.partition(|(_, last)| last.is_leased);
        let room = SAMPLE_SIZE as u64;
        let unleased = Values {
            kept: unleased.len(),
            sampled: earlier.live.len() - earlier.sampled_leased_keys,
            expected: earlier.keys.saturating_sub(earlier.leased_keys).min(room),
        };
        let all = Values {
            kept: unleased.kept + leased.len(),
            sampled: earlier.live.len(),
            expected: unleased.expected + earlier.leased_keys.min(room),
        };
        (all, unleased)
    }

    /// The number of revisions at which both made the same change. A key's create revision counts too, because it
    /// survives compaction.
    fn count_shared(&self, other: &Self) -> usize {
        let equal = self
            .changes
            .iter()
            .filter(|(position, change)| other.changes.get(position) == Some(change));
        let changed = equal.map(|((revision, _), _)| *revision);
        let created = self.creations.intersection(&other.creations).map(|(revision, _)| *revision);
        let created = created.filter(|revision| !self.differs_at(other, *revision));
        changed.chain(created).collect::<BTreeSet<_>>().len()
    }

    /// The revision of the last change that both have before their first difference.
    fn last_shared(&self, other: &Self) -> Option<u64> {
        let comparable =
            self.changes.iter().filter(|(position, _)| other.changes.contains_key(position));
        let shared =
            comparable.take_while(|(position, change)| other.changes.get(position) == Some(change));
        shared.last().map(|((revision, _), _)| *revision)
    }
}

/// How many of an earlier etcd's last values a new etcd has, or once had.
#[derive(Clone, Copy)]
struct Values {
    kept: usize,
    /// How many were compared.
    sampled: usize,
    /// How many the earlier etcd had, up to the size of a full sample.
    expected: u64,
}

impl Values {
    fn has_half(self) -> bool {
        2 * self.kept as u64 >= self.expected
    }
}

/// What a new etcd has in common with one earlier history.
#[derive(Clone, Copy, Debug)]
pub struct Likeness {
    /// The verdict if there were no other histories.
    pub verdict: Verdict,
    /// Whether the new etcd has, or once had, at least half of that history's last values. Leased keys do not count if
    /// it may simply have run on, because they may have expired.
    pub has_values: bool,
    /// Whether it lacks any of them without a sign of a restore, so that nobody may have intended the loss.
    pub has_lost_values: bool,
    /// The number of revisions at which both made the same change. The history with the most is the likeliest origin.
    pub(super) shared_revisions: usize,
    verdict_with_other_members: Verdict,
}

impl Likeness {
    /// The result for an etcd that has kept its cluster ID, but not most of its voters. They were replaced, or dropped by
    /// `--force-new-cluster`. Both leave the data intact, so clients may have deleted the missing keys.
    #[must_use]
    pub fn with_other_members(self) -> Self {
        Self { verdict: self.verdict_with_other_members, has_lost_values: false, ..self }
    }
}

impl Thresholds {
    /// Compares the new etcd, `newcomer`, with one earlier history.
    ///
    /// `is_still_served` says whether the members of `earlier` still run with its data. `is_settled` says whether
    /// `earlier` needs no warning any more, for instance because a restore has replaced it.
    pub fn compare(
        self,
        earlier: &Sample,
        newcomer: &Sample,
        is_still_served: bool,
        is_settled: bool,
    ) -> Likeness {
        let (all_values, unleased_values) = newcomer.count_values_of(earlier);
        // Leases expire, so an etcd that has run on may lack all of these keys. They still count for one that has gone
        // back or contradicts the earlier one: they may be all that tells it from an application's first writes.
        let may_have_run_on =
            newcomer.etcd_revision >= earlier.etcd_revision && newcomer.may_continue(earlier);
        let values = if may_have_run_on { unleased_values } else { all_values };
        let has_values = values.has_half();
        let has_lost_values = !newcomer.was_restored && values.kept < values.sampled;
        let last_shared = earlier.last_shared(newcomer);
        let has_same_origin = if newcomer.was_restored {
            // After a known restore, a shared change shows the origin if it is past the first revisions, which may be
            // equal by coincidence. An earlier one counts only together with half of the values.
            let shares_enough_changes =
                last_shared.is_some_and(|revision| revision > self.first_revisions || has_values);
            // So does a single shared create revision, so that a restore of any point counts, even one with only one
            // key. Create revisions also remain if every key was overwritten and compacted since.
            shares_enough_changes || earlier.begins_like(newcomer)
        } else {
            // Without a sign of a restore, it takes a long shared past, or half of the values. The values do not
            // suffice for a settled history, which may be little more than an application's first writes: `Restored`
            // would also end the warnings about the histories after it, which have the real data.
            last_shared.is_some_and(|revision| {
                without_jumps(revision) > self.long_history || (has_values && !is_settled)
            })
        };
        // A restore may leave out the keys with leases, because their clients register again.
        let dispensable_keys = if newcomer.was_restored { earlier.leased_keys } else { 0 };
        let has_keys_to_lose = earlier.keys > dispensable_keys;
        // An etcd without keys has nothing to lose, so it needs no warning even if it still runs.
        let verdict = if is_still_served && earlier.keys > 0 {
            Verdict::Concurrent
        } else if has_same_origin {
            Verdict::Restored
        } else if has_keys_to_lose {
            Verdict::Unrelated
        } else {
            Verdict::Empty
        };
        // A change log that is still written takes the earlier history beyond the newcomer's backup.
        let is_earlier_state = || all_values.kept > 0 && earlier.may_continue(newcomer);
        // A change of members casts no doubt on the data, so it needs no shared change, which compaction may have removed.
        let is_intact = verdict == Verdict::Unrelated
            && !is_settled
            && unleased_values.has_half()
            && (may_have_run_on || is_earlier_state());
        let verdict_with_other_members = match (is_intact, unleased_values.expected) {
            (false, _) => verdict,
            (true, 0) => Verdict::Empty,
            (true, _) => Verdict::Restored,
        };
        let shared_revisions = earlier.count_shared(newcomer);
        Likeness {
            verdict,
            has_values,
            has_lost_values,
            shared_revisions,
            verdict_with_other_members,
        }
    }
}

/// How `newcomer` relates to `earlier`. `is_still_served` says whether the earlier members still serve their history.
pub fn succession(earlier: &Sample, newcomer: &Sample, is_still_served: bool) -> Verdict {
    let is_settled = false;
    Thresholds::default().compare(earlier, newcomer, is_still_served, is_settled).verdict
}

#[cfg(test)]
mod tests;
