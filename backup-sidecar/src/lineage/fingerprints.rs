//! Detects that etcd was emptied or replaced, by comparing some of its keys with the previous backup's manifest.
//!
//! If etcd continues a backup, that backup has each key that was created up to its revision. A key that breaks this
//! rule is a *contradiction*. To test the rule, a manifest stores [`Fingerprints`].
//!
//! A [`KeySample`] selects keys by the same rank, so two backups of one etcd sample mostly the same keys. A key is
//! *covered* if the fingerprints can check it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use archive::base::digest::Digest;
use archive::formats::manifest::{Fingerprints, LiveKey, Manifest};
use archive::stores::Store;
use encryption::{KeyId, Keys};
use etcd::{Error, KeyValue, MemberClient, read_locally};
use futures::future::try_join_all;
use snapshot::KeySample;
use tokio::sync::OnceCell;

/// Larger values are neither read nor compared.
const MAX_VALUE_SIZE: usize = 16 << 10;
/// The size to claim for a key whose value is not needed. It exceeds [`MAX_VALUE_SIZE`], so no value is read.
const WITHOUT_VALUE: usize = usize::MAX;
/// Limits the load on etcd, which may load even the values that it does not send.
const PARALLEL_READS: usize = 16;
/// The values of this many keys are read.
const READ_KEYS: usize = 48;
/// If fewer of them exist, deleted keys have crowded them out, and [`MOST_READ_KEYS`] are read.
const FEWEST_LIVE_KEYS: usize = 12;
const MOST_READ_KEYS: usize = 384;
/// With this many matching keys, an etcd that still has half its number of keys needs no further check.
const CONVINCING_KEYS: usize = 12;
/// [`read_first_keys`] stops once it has this many keys, or this many bytes.
const FIRST_KEYS: usize = 512;
const FIRST_BYTES: usize = 1 << 20;
/// etcd reads its present state for this revision.
const CURRENT_REVISION: u64 = 0;

/// The name of a key, and the size of its largest record in the snapshot.
type NameAndSize<'a> = (&'a [u8], usize);

/// What an earlier backup's manifest shows about the live keys.
pub(super) enum Evidence {
    Contradiction,
    /// The keys match, or none is old enough to compare.
    NoContradiction,
    /// Only the backup's database can tell whether it has these keys.
    Inconclusive(Vec<LiveKey>),
}

/// The keys that were sampled from the pages of a new snapshot. They include deleted keys, so etcd is asked which
/// exist.
pub(crate) struct SampledKeys {
    sample: KeySample,
    read: OnceCell<Result<ReadKeys, Error>>,
}

/// The part of the sample that was read from etcd.
pub(super) struct ReadKeys {
    asked: KeySample,
    /// Those of the `asked` keys that exist.
    pub(super) live: Vec<LiveKey>,
}

impl SampledKeys {
    pub(crate) fn new(sample: KeySample) -> Self {
        Self { sample, read: OnceCell::new() }
    }

    /// Reads keys at the snapshot's revision. Only the first call asks etcd.
    pub(super) async fn read(
        &self,
        client: &MemberClient,
        revision: u64,
    ) -> Result<&ReadKeys, Error> {
        let reading = self.read.get_or_init(|| async move {
            // `narrowed` lowers the limit until at most that many keys are left.
            let few = ReadKeys::of(self.sample.narrowed(READ_KEYS), client, revision).await?;
            let is_whole_sample = few.asked.limit() == self.sample.limit();
            if few.live.len() >= FEWEST_LIVE_KEYS || is_whole_sample {
                return Ok(few);
            }
            ReadKeys::of(self.sample.narrowed(MOST_READ_KEYS), client, revision).await
        });
        Box::pin(reading).await.as_ref().map_err(Clone::clone)
    }

    /// Reads some of the sampled keys that one of these `revisions` has created, as they are at the snapshot's revision.
    pub(super) async fn created_in(
        &self,
        revisions: &RangeInclusive<u64>,
        client: &MemberClient,
        snapshot_revision: u64,
    ) -> Result<Vec<LiveKey>, Error> {
        // `creations` and `keys` list the same keys in the same order.
        let sampled = self.sample.creations().zip(self.sample.keys());
        let created = sampled.filter(|((_, created), _)| revisions.contains(created));
        let keys: Vec<_> = created.map(|(_, key)| key).take(READ_KEYS).collect();
        read_at_or_now(client, &keys, snapshot_revision).await
    }

    /// Builds the fingerprints for the new backup's manifest. `None` if [`hash_or_mac`] lacks the encryption key.
    pub(super) fn fingerprints(&self, store: &dyn Store, read: &ReadKeys) -> Option<Fingerprints> {
        let encryption_keys = store.keys();
        let hash = |bytes: &[u8]| hash_or_mac(&encryption_keys, encryption_keys.current(), bytes);
        let fingerprints = Fingerprints::of(&read.live, read.asked.limit(), hash)?;
        Some(fingerprints.with_creations(&self.sample, hash))
    }

    /// Compares these keys, which are from the `new` backup, with the manifest of the `previous` one. `new` must not
    /// have a lower revision, because etcd is read at that of `previous`.
    pub(super) async fn compare(
        &self,
        store: &dyn Store,
        client: &MemberClient,
        read: &ReadKeys,
        previous: &Manifest,
        new: &Manifest,
    ) -> Result<Evidence, Error> {
        let Manifest { encryption, fingerprints, .. } = previous;
        let Some(stored) = fingerprints.valid() else {
            // Without fingerprints, no key is covered.
            return self.find_uncovered(client, previous.revision, |_, _| false).await;
        };
        let encryption_keys = store.keys();
        let revision = previous.revision;
        let hash = |bytes: &[u8]| {
            hash_or_mac(&encryption_keys, encryption.valid().map(|it| it.key), bytes)
        };
        // `contradict` finds a covered key that is old enough, but that the backup lacks, or that has another value
        // although it was not changed since. It finds none without that backup's encryption key.
        if stored.contradict(revision, &read.live, hash) {
            return Ok(Evidence::Contradiction);
        }
        // A suspect is a sampled key that the previous backup should have, but lacks. It may come from a free page of
        // the database file and have been deleted before that backup, so etcd must confirm it. Keys that have changed
        // since are also read again, at the previous backup's revision, so that their values can be compared.
        let is_suspect = |&(name, created): &(&[u8], u64)| {
            created <= revision && stored.rule_out_creation(name, created, hash)
        };
        let suspects: Vec<_> =
            self.sample.creations().filter(is_suspect).take(MOST_READ_KEYS).collect();
        let mut unconfirmed = read.changed_since(revision);
        unconfirmed.extend(suspects.into_iter().map(|(name, _)| (name, WITHOUT_VALUE)));
        let as_they_were = read_at_or_now(client, &unconfirmed, revision).await?;
        if stored.contradict(revision, &as_they_were, hash) {
            return Ok(Evidence::Contradiction);
        }
        // If over half of the keys are gone, matching names prove little: they may be defaults that an application
        // writes into every empty etcd. So only compared values count. Normal churn replaces keys, but keeps their
        // number.
        if key_count(new) < key_count(previous).div_ceil(2) {
            let is_covered = |name: &[u8], created| stored.can_check_value(name, created);
            return self.find_uncovered(client, revision, is_covered).await;
        }
        let is_covered = |name: &[u8], created| stored.can_check_creation(name, created);
        // Nothing contradicts the fingerprints, so each covered key that is old enough counts as a match.
        let matching: BTreeSet<_> = read
            .live
            .iter()
            .chain(&as_they_were)
            .filter(|key| {
                key.create_revision <= revision && is_covered(&key.name, key.create_revision)
            })
            .map(|key| &key.name)
            .collect();
        if matching.len() >= CONVINCING_KEYS {
            return Ok(Evidence::NoContradiction);
        }
        self.find_uncovered(client, revision, is_covered).await
    }

    /// Reads the keys that a backup at `revision` must have, but that its fingerprints do not cover. The evidence is
    /// inconclusive if there are any. `is_covered` takes a key's name and create revision.
    async fn find_uncovered(
        &self,
        client: &MemberClient,
        revision: u64,
        is_covered: impl Fn(&[u8], u64) -> bool,
    ) -> Result<Evidence, Error> {
        let is_unchecked = |name: &[u8], created| created <= revision && !is_covered(name, created);
        // `creations` and `keys` list the same keys in the same order, with their create revisions and their sizes.
        let sampled: Vec<_> = self
            .sample
            .creations()
            .zip(self.sample.keys())
            .filter_map(|((name, created), key)| is_unchecked(name, created).then_some(key))
            .collect();
        let mut keys = read_at_or_now(client, &sampled, revision).await?;
        // etcd is asked by name, so a key that was deleted and created again may have another create revision.
        keys.retain(|key| is_unchecked(&key.name, key.create_revision));
        Ok(if keys.is_empty() { Evidence::NoContradiction } else { Evidence::Inconclusive(keys) })
    }
}

/// Reads etcd's first keys as they are now. They stand in for a sample if there is no new snapshot.
pub(crate) async fn read_first_keys(client: &MemberClient) -> Result<Vec<LiveKey>, Error> {
    let (mut live, mut bytes, with_value) = (Vec::new(), 0, true);
    let mut pages = client.pages(b"", CURRENT_REVISION.cast_signed());
    while live.len() < FIRST_KEYS
        && bytes < FIRST_BYTES
        && let Some(page) = pages.next().await?
    {
        bytes += page.iter().map(|it| it.key.len() + it.value.len()).sum::<usize>();
        live.extend(page.into_iter().map(|key| live_key(key, with_value)));
    }
    Ok(live)
}

/// Whether the fingerprints of the `previous` backup contradict one of the `live` keys. False if it has none.
pub(crate) fn contradict(store: &dyn Store, previous: &Manifest, live: &[LiveKey]) -> bool {
    let Manifest { encryption, fingerprints, .. } = previous;
    let encryption_keys = store.keys();
    let hash =
        |bytes: &[u8]| hash_or_mac(&encryption_keys, encryption.valid().map(|it| it.key), bytes);
    fingerprints.valid().is_some_and(|stored| stored.contradict(previous.revision, live, hash))
}

/// The number of keys in a backup. If they were not counted, the number of revisions in etcd's bucket `key` serves as
/// an upper bound.
fn key_count(manifest: &Manifest) -> u64 {
    let counts = &manifest.counts;
    counts.live_keys.or_else(|| counts.buckets.get("key").copied()).unwrap_or_default()
}

impl ReadKeys {
    async fn of(asked: KeySample, client: &MemberClient, revision: u64) -> Result<Self, Error> {
        let sampled: Vec<_> = asked.keys().collect();
        let live = read_at_or_now(client, &sampled, revision).await?;
        Ok(Self { asked, live })
    }

    /// The asked keys that were changed after `revision` or no longer exist, with their sizes.
    fn changed_since(&self, revision: u64) -> Vec<NameAndSize<'_>> {
        let is_unchanged =
            |name| self.live.iter().any(|it| it.name == name && it.mod_revision <= revision);
        self.asked.keys().filter(|(name, _)| !is_unchanged(*name)).collect()
    }
}

/// Reads the keys at `revision`, or in their present state if etcd has compacted that revision. That is safe, because
/// callers compare only keys that exist, and a value only if it is unchanged since the earlier backup.
async fn read_at_or_now(
    client: &MemberClient,
    sampled: &[NameAndSize<'_>],
    revision: u64,
) -> Result<Vec<LiveKey>, Error> {
    match read_keys(client, sampled, revision).await {
        Err(Error::Compacted) => read_keys(client, sampled, CURRENT_REVISION).await,
        read => read,
    }
}

/// Reads the keys at `revision`, and returns those that exist.
async fn read_keys(
    client: &MemberClient,
    sampled: &[NameAndSize<'_>],
    revision: u64,
) -> Result<Vec<LiveKey>, Error> {
    let mut live = Vec::new();
    for batch in sampled.chunks(PARALLEL_READS) {
        let mut reads = Vec::new();
        for &(name, size) in batch {
            reads.push(read_key(client, name, revision, size <= MAX_VALUE_SIZE));
        }
        let found = try_join_all(reads).await?;
        live.extend(found.into_iter().flatten());
    }
    Ok(live)
}

/// Reads one key from the member's own data, without asking the leader. `None` if it does not exist at `revision`.
async fn read_key(
    client: &MemberClient,
    name: &[u8],
    revision: u64,
    with_value: bool,
) -> Result<Option<LiveKey>, Error> {
    // The member answers from its own data, so this also works for a backup without a quorum.
    let found = read_locally(client, name, revision.cast_signed(), with_value).await?;
    Ok(found.map(|found| live_key(found, with_value)))
}

fn live_key(found: KeyValue, with_value: bool) -> LiveKey {
    LiveKey {
        value: with_value.then(|| Digest::of(&found.value)),
        name: found.key,
        create_revision: found.create_revision.cast_unsigned(),
        mod_revision: found.mod_revision.cast_unsigned(),
    }
}

/// Hashes `bytes`. With an encryption `key` the result is a MAC, so that nobody can test a guess against it. `None` if
/// that key is not among `keys`.
fn hash_or_mac(keys: &Keys, key: Option<KeyId>, bytes: &[u8]) -> Option<Digest> {
    match key {
        Some(key) => keys.sign(key, "fingerprints", bytes).map(Digest::from),
        None => Some(Digest::of(bytes)),
    }
}
