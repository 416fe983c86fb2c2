//! Compares a running etcd with the keys at a moment. Both come in the order of the keys, so memory does not grow with
//! their number.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;

use anyhow::Context;
use archive_reader::{KeyRow, Keyspace, Rows, Selection, Sorted, Sorter, ValueHasher, Warning};
use etcd::MemberClient;

use super::difference::Difference;
use super::findings::{Collector, Findings};
use super::leases::Leases;
use super::live::{LiveKey, Parts, Read, Source, unreadable};
use super::revert::Revert;
use super::unmatched_prefixes::UnmatchedPrefixes;
use crate::reading::moment::blocking;
use crate::reading::selection::Selected;
use crate::reading::selection::objects::Unmatched;
use crate::terminal::progress::Bar;

/// Leases whose state is remembered. With more, some are looked up twice.
const MAX_LEASES: usize = 100_000;
/// The bytes of the moment's keys that are read ahead for one part, to tell etcd where it probably ends.
const AHEAD_BYTES: usize = 512 << 10;
const UNCHANGED: &str = "it is already as it was";

/// What is compared.
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(super) struct Request {
    selection: Selection,
    /// The revision of the running etcd.
    live: u64,
    only_missing: bool,
    is_quiet: bool,
    /// Whether all Kubernetes objects that stay are among the differences, and all changed ones count as contested.
    pub is_thorough: bool,
    pub skips_leased: bool,
    /// With `--revert`, it has the version that each key returns to.
    pub revert: Option<Revert>,
    /// Whether keys are reverted although a client has written them since.
    pub overwrites: bool,
    /// The keys and objects that the command line names one by one.
    single: BTreeSet<Vec<u8>>,
    /// The keys, prefixes and objects that nothing has matched so far.
    keys: BTreeSet<Vec<u8>>,
    prefixes: UnmatchedPrefixes,
    objects: Unmatched,
}

impl Request {
    pub fn new(selection: Selection, live: u64, only_missing: bool, is_quiet: bool) -> Self {
        Self {
            selection,
            live,
            only_missing,
            is_quiet,
            is_thorough: false,
            skips_leased: false,
            revert: None,
            overwrites: false,
            single: BTreeSet::new(),
            keys: BTreeSet::new(),
            prefixes: UnmatchedPrefixes::new(&[]),
            objects: Unmatched(Vec::new()),
        }
    }

    /// Has the comparison report which of these arguments match no key.
    pub fn look_for(&mut self, Selected { keys, prefixes, named, .. }: Selected) {
        self.single.extend(keys.iter().chain(named.iter().flat_map(|it| &it.key)).cloned());
        let parts = named.iter().filter(|it| it.is_required).flat_map(|it| &it.parts);
        self.single.extend(parts.filter(|it| it.is_single()).map(|it| it.start().to_vec()));
        self.objects = Unmatched(named);
        self.keys = keys.into_iter().collect();
        self.prefixes = UnmatchedPrefixes::new(&prefixes);
    }
}

pub(super) struct Comparison {
    /// Sorted by key; see [`Difference::all`]. Only with `has_objects` are there any that are kept.
    pub differences: Sorted,
    /// Whether a selected key has held a Kubernetes object.
    pub has_objects: bool,
    /// Whether a selected key exists at the moment or now.
    pub has_match: bool,
    /// Whether the running etcd cannot have come from the state at the moment.
    pub has_other_history: bool,
    pub leased: Leases,
    /// Empty without `--revert`.
    pub left_alone: Findings,
    pub doubts: Vec<Warning>,
    pub unmatched_keys: BTreeSet<Vec<u8>>,
    pub unmatched_prefixes: Vec<String>,
    pub unmatched_objects: Unmatched,
}

/// `revision` is that of `keyspace`. A key that was rewritten with the same value and lease does not count.
pub(super) async fn find(
    keyspace: Arc<Keyspace>,
    revision: u64,
    client: &MemberClient,
    hasher: Arc<ValueHasher>,
    request: Request,
) -> anyhow::Result<Comparison> {
    let (selection, sorting) =
        (request.selection.clone(), Bar::new("sorting keys", request.is_quiet));
    let (then, has_objects, hasher) = blocking(move || {
        let mut has_objects = false;
        let rows = hasher.rows(&keyspace, &selection, |record| {
            has_objects = has_objects || kube_objects::is_object(&record.value);
        })?;
        Ok((rows, has_objects, hasher))
    })
    .await?;
    drop(sorting);
    let source = Arc::new(Source {
        client: client.clone(),
        selection: request.selection.clone(),
        revision: request.live.cast_signed(),
        has_objects,
        hasher,
    });
    let bar = Bar::keys("comparing", None, request.is_quiet);
    let mut join = Join {
        client,
        revision,
        has_other_history: request.live < revision,
        request,
        then: Ahead { rows: VecDeque::new(), rest: then },
        found: Sorter::default(),
        leases: HashMap::new(),
        leased: Leases::default(),
        left_alone: Collector::default(),
        has_objects,
        has_match: false,
    };
    let mut selected = source.selection.parts().peekable();
    while let Some((start, is_prefix)) = selected.next() {
        if is_prefix {
            let mut prefixes = VecDeque::from([start.to_vec()]);
            while let Some((next, _)) = selected.next_if(|(_, is_prefix)| *is_prefix) {
                prefixes.push_back(next.to_vec());
            }
            join.missing_before(Some(start)).await?;
            join.add_prefixes(Parts::new(source.clone(), prefixes), &bar).await?;
        } else if let Some(now) = client.get_at(start, source.revision).await.map_err(unreadable)? {
            join.add(LiveKey::new(now, &source)?).await?;
        }
    }
    join.missing_before(None).await?;
    let Join { request, found, has_other_history, has_match, leased, left_alone, .. } = join;
    let unmatched_prefixes = request.prefixes.finish();
    let (differences, unmatched_keys) = (found.finish()?, request.keys);
    Ok(Comparison {
        differences,
        has_objects,
        has_match,
        has_other_history,
        leased,
        left_alone: left_alone.finish()?,
        doubts: request.revert.map_or_default(Revert::doubts),
        unmatched_keys,
        unmatched_prefixes,
        unmatched_objects: request.objects,
    })
}

/// The keys of the moment, of which the next ones are in memory.
struct Ahead {
    rows: VecDeque<KeyRow>,
    rest: Rows,
}

impl Ahead {
    /// Reads up to `count` more keys with this prefix, and returns the one after them.
    fn part_end(&mut self, prefix: &[u8], count: u16) -> anyhow::Result<Option<Vec<u8>>> {
        let mut bytes = 0;
        for _ in 0..count {
            if bytes >= AHEAD_BYTES
                || !self.rest.next_key().is_some_and(|it| it.starts_with(prefix))
            {
                break;
            }
            let Some(row) = self.rest.next().transpose()? else { break };
            bytes += row.record.key.len();
            self.rows.push_back(row);
        }
        Ok(self.rest.next_key().filter(|key| key.starts_with(prefix)).map(<[u8]>::to_vec))
    }

    fn next_key(&self) -> Option<&[u8]> {
        self.rows.front().map(|row| &row.record.key[..]).or_else(|| self.rest.next_key())
    }

    fn next(&mut self) -> anyhow::Result<Option<KeyRow>> {
        Ok(self.rows.pop_front().map(Ok).or_else(|| self.rest.next()).transpose()?)
    }
}

struct Join<'a> {
    client: &'a MemberClient,
    revision: u64,
    request: Request,
    then: Ahead,
    found: Sorter,
    /// Whether each lease is alive.
    leases: HashMap<i64, bool>,
    leased: Leases,
    left_alone: Collector,
    has_other_history: bool,
    has_objects: bool,
    has_match: bool,
}

impl Join<'_> {
    /// Takes the keys of the running etcd that have the next prefixes.
    async fn add_prefixes(&mut self, mut parts: Parts, bar: &Bar) -> anyhow::Result<()> {
        loop {
            parts.start(|prefix, count| self.then.part_end(prefix, count))?;
            match parts.next().await? {
                None => return Ok(()),
                Some(Read::Before(key)) => self.missing_before(Some(&key)).await?,
                Some(Read::Keys(keys)) => {
                    bar.add(keys.len());
                    for now in keys {
                        self.add(now).await?;
                    }
                }
            }
        }
    }

    /// Takes the next key of the running etcd.
    async fn add(&mut self, now: LiveKey) -> anyhow::Result<()> {
        self.missing_before(Some(&now.key)).await?;
        let is_stored = self.then.next_key() == Some(&now.key);
        let then = if is_stored { self.then.next()? } else { None };
        let then = then.filter(|row| !row.record.is_deletion);
        let has_value = |then: &&KeyRow| then.digest == Some(now.digest);
        // Whatever etcd wrote up to the moment and has not changed since must be in the backup.
        let is_known = then.iter().any(|then| {
            has_value(&then) && then.record.mod_revision == now.mod_revision.cast_unsigned()
        });
        self.has_other_history |= now.mod_revision.cast_unsigned() <= self.revision && !is_known;
        let Continue(then) = self.wanted(&now.key, then, Some(&now))? else { return Ok(()) };
        let same_value = then.as_ref().filter(has_value);
        let is_new =
            |then: &KeyRow| then.record.create_revision != now.create_revision.cast_unsigned();
        let is_contested = self.has_objects
            && same_value.is_none()
            && then
                .as_ref()
                .is_some_and(|then| self.request.is_thorough || now.is_terminating || is_new(then));
        let is_kept = match same_value.map(|then| then.record.lease) {
            _ if self.request.only_missing => true,
            // An expired lease cannot come back, and dropping the present one would make the key permanent.
            Some(lease) => lease == now.lease || lease != 0 && !self.is_alive(lease).await?,
            None => false,
        };
        if is_kept {
            self.leave(&now.key, UNCHANGED, true)?;
        }
        let is_listed = self.request.is_thorough && self.has_objects && then.is_some();
        if is_kept && !is_contested && !is_listed {
            return Ok(());
        }
        let LiveKey { key, mod_revision: present, lease, is_object, .. } = now;
        let difference =
            Difference { key, present, is_contested, is_kept, is_object, ..Difference::default() };
        self.note(difference, then.as_ref(), lease != 0).await
    }

    /// Notes the keys before `key`, or all that are left: the running etcd lacks them.
    async fn missing_before(&mut self, key: Option<&[u8]>) -> anyhow::Result<()> {
        while self.then.next_key().is_some_and(|then| key.is_none_or(|key| then < key)) {
            let Some(mut then) = self.then.next()? else { break };
            let key = std::mem::take(&mut then.record.key);
            match self.wanted(&key, Some(then).filter(|row| !row.record.is_deletion), None)? {
                Continue(Some(then)) => {
                    self.note(Difference { key, ..Difference::default() }, Some(&then), false)
                        .await?;
                }
                Continue(None) => self.leave(&key, UNCHANGED, true)?,
                Break(()) => {}
            }
        }
        Ok(())
    }

    /// The version that a key returns to, or `Break` if `--revert` leaves the key alone. `then` is its version at the
    /// moment. `None` stands for a key that does not exist.
    fn wanted(
        &mut self,
        key: &[u8],
        then: Option<KeyRow>,
        now: Option<&LiveKey>,
    ) -> anyhow::Result<ControlFlow<(), Option<KeyRow>>> {
        let Some(revert) = &mut self.request.revert else {
            if then.is_some() || now.is_some() {
                self.matched(key);
            }
            return Ok(Continue(then));
        };
        let Some(undo) = revert.take(key)? else { return Ok(Break(())) };
        self.matched(key);
        let wanted = undo.wanted.map(|version| version.row());
        let states = [
            wanted.as_ref().map(|row| (row.digest, row.record.lease)),
            now.map(|now| (Some(now.digest), now.lease)),
        ];
        let is_leased = states[0].or(states[1]).is_some_and(|(_, lease)| lease != 0);
        let stays_anyway = states[0] == states[1] || is_leased && self.request.skips_leased;
        if stays_anyway || self.request.overwrites || !undo.is_overtaken(now) {
            return Ok(Continue(wanted));
        }
        self.leave(key, "a client has written or deleted it since", false).map(Break)
    }

    /// With `--revert`, names a key that stays as it is.
    fn leave(&mut self, key: &[u8], reason: &str, is_expected: bool) -> anyhow::Result<()> {
        if self.request.revert.is_none() {
            return Ok(());
        }
        self.left_alone.add(key, reason, is_expected)
    }

    fn matched(&mut self, key: &[u8]) {
        self.has_match = true;
        self.request.keys.remove(key);
        self.request.objects.see(key);
        self.request.prefixes.see(key);
    }

    async fn note(
        &mut self,
        mut difference: Difference,
        then: Option<&KeyRow>,
        is_leased_now: bool,
    ) -> anyhow::Result<()> {
        let was_leased = then.is_some_and(|row| row.record.lease != 0);
        let changes_leased_key = (was_leased || is_leased_now) && !difference.is_kept;
        if changes_leased_key && self.request.skips_leased {
            self.leased.skip(&difference.key, self.request.single.contains(&difference.key));
            return self.leave(&difference.key, "it has or had a lease", true);
        }
        if let Some(KeyRow { record, .. }) = then {
            (difference.row, difference.old_lease) =
                ([record.mod_revision, record.sub_revision], record.lease);
            if record.lease != 0 && self.is_alive(record.lease).await? {
                difference.lease = record.lease;
            }
        }
        if changes_leased_key {
            self.leased.change(&difference, self.has_objects);
        }
        Ok(self.found.push(&difference.key, &difference.encode())?)
    }

    async fn is_alive(&mut self, lease: i64) -> anyhow::Result<bool> {
        if let Some(is_alive) = self.leases.get(&lease) {
            return Ok(*is_alive);
        }
        let ttl = self.client.granted_ttl(lease).await;
        let is_alive = ttl.with_context(|| format!("looking up the lease {lease:x}"))?.is_some();
        if self.leases.len() >= MAX_LEASES {
            self.leases.clear();
        }
        self.leases.insert(lease, is_alive);
        Ok(is_alive)
    }
}
