//! Compares a running etcd with the keys at a moment. Both come in the order of the keys, so memory does not grow with
//! their number.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ffi::OsString;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use archive::digest::Digest;
use archive_reader::{KeyRow, Keyspace, Rows, Selection, Sorted, Sorter, show_key};
use etcd::{KeyValue, MemberClient};

use crate::reading::moment::blocking;
use crate::reading::selection::objects::Unmatched;
use crate::reading::selection::{self, Selected};
use crate::terminal::progress::Bar;

/// Leases whose state is remembered. With more, some are looked up twice.
const MAX_LEASES: usize = 100_000;
/// How far the keys of the moment are read ahead, to tell etcd where a page probably ends.
const AHEAD_KEYS: usize = 1000;
const AHEAD_BYTES: usize = 4 << 20;

/// A key that differs from its state at the moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Difference {
    pub key: Vec<u8>,
    /// The key's mod revision in the running etcd; 0 if the key does not exist.
    pub present: i64,
    /// The revision and sub-revision of the row to write; `[0, 0]` to delete the key.
    pub row: [u64; 2],
    /// The key's lease at the moment; 0 for none.
    pub old_lease: i64,
    /// The same if that lease is still alive, and otherwise 0.
    pub lease: i64,
}

impl Difference {
    pub fn deletes(&self) -> bool {
        self.row == [0, 0]
    }

    pub fn word(&self) -> &'static str {
        if self.deletes() { "delete" } else { "write" }
    }

    /// Everything but the key. The row comes first and is big-endian, so that these bytes sort like the database.
    pub fn facts(&self) -> Vec<u8> {
        let [present, old_lease, lease] =
            [self.present, self.old_lease, self.lease].map(i64::cast_unsigned);
        let [revision, sub] = self.row;
        [revision, sub, present, old_lease, lease].map(u64::to_be_bytes).concat()
    }

    pub fn new(key: Vec<u8>, facts: &[u8]) -> anyhow::Result<Self> {
        let numbers =
            facts.as_chunks::<8>().0.first_chunk::<5>().context("a temporary file is damaged")?;
        let [revision, sub, present, old_lease, lease] = numbers.map(u64::from_be_bytes);
        let [present, old_lease, lease] = [present, old_lease, lease].map(u64::cast_signed);
        Ok(Self { key, present, row: [revision, sub], old_lease, lease })
    }

    /// Reads [`Comparison::differences`].
    pub fn all(
        sorted: &mut Sorted,
    ) -> anyhow::Result<impl Iterator<Item = anyhow::Result<Self>> + use<>> {
        Ok(sorted.entries()?.map(|entry| {
            let (key, facts) = entry?;
            Self::new(key, &facts)
        }))
    }
}

/// What is compared.
pub(super) struct Request {
    selection: Selection,
    /// The revision of the running etcd.
    live: u64,
    only_missing: bool,
    is_quiet: bool,
    /// The keys, prefixes and objects that nothing has matched so far.
    keys: BTreeSet<Vec<u8>>,
    prefixes: Vec<(String, Selection)>,
    objects: Unmatched,
}

impl Request {
    pub fn new(selection: Selection, live: u64, only_missing: bool, is_quiet: bool) -> Self {
        Self {
            selection,
            live,
            only_missing,
            is_quiet,
            keys: BTreeSet::new(),
            prefixes: Vec::new(),
            objects: Unmatched(Vec::new()),
        }
    }

    /// Has the comparison report which of these arguments match no key.
    pub fn look_for(&mut self, Selected { keys, prefixes, named }: Selected) {
        self.objects = Unmatched(named);
        self.keys = keys.into_iter().collect();
        let one = |it: &OsString| {
            (
                show_key(it.as_encoded_bytes()).into_owned(),
                selection::prefixes(std::slice::from_ref(it)),
            )
        };
        self.prefixes = prefixes.iter().map(one).collect();
    }
}

pub(super) struct Comparison {
    /// Sorted by key; see [`Difference::all`].
    pub differences: Sorted,
    /// Whether the running etcd cannot have come from the state at the moment.
    pub has_other_history: bool,
    pub unmatched_keys: BTreeSet<Vec<u8>>,
    pub unmatched_prefixes: Vec<String>,
    pub unmatched_objects: Unmatched,
}

/// `revision` is that of `keyspace`. A key that was rewritten with the same value and lease does not count.
pub(super) async fn find(
    keyspace: Arc<Keyspace>,
    revision: u64,
    client: &MemberClient,
    request: Request,
) -> anyhow::Result<Comparison> {
    let (selection, sorting) =
        (request.selection.clone(), Bar::new("sorting keys", request.is_quiet));
    let then = blocking(move || Ok(keyspace.rows(&selection, true)?)).await?;
    drop(sorting);
    let (selection, live) = (request.selection.clone(), request.live.cast_signed());
    let bar = Bar::keys("comparing", None, request.is_quiet);
    let (found, leases, has_other_history) =
        (Sorter::default(), HashMap::new(), request.live < revision);
    let then = Ahead { rows: VecDeque::new(), rest: then };
    let mut join = Join { client, revision, request, then, found, leases, has_other_history };
    for (start, is_prefix) in selection.parts() {
        if !is_prefix {
            if let Some(now) = client.get_at(start, live).await.map_err(unreadable)? {
                join.add(now).await?;
            }
            continue;
        }
        let mut pages = client.pages(start, live);
        while let Some(page) =
            pages.next_with_hint(join.then.page_end()?).await.map_err(unreadable)?
        {
            bar.add(page.len());
            for now in page.into_iter().filter(|now| selection.contains(&now.key)) {
                join.add(now).await?;
            }
        }
    }
    join.missing_before(None).await?;
    let Join { request, found, has_other_history, .. } = join;
    let unmatched_prefixes = request.prefixes.into_iter().map(|(shown, _)| shown).collect();
    let (differences, unmatched_keys) = (found.finish()?, request.keys);
    Ok(Comparison {
        differences,
        has_other_history,
        unmatched_keys,
        unmatched_prefixes,
        unmatched_objects: request.objects,
    })
}

fn unreadable(error: etcd::Error) -> anyhow::Error {
    match error {
        etcd::Error::Compacted => {
            anyhow!(
                "etcd has compacted the revision of the preview; run it without --yes for a new preview"
            )
        }
        error => anyhow!(error).context("reading the keys of the running etcd"),
    }
}

/// The keys of the moment, of which the next ones are in memory.
struct Ahead {
    rows: VecDeque<KeyRow>,
    rest: Rows,
}

impl Ahead {
    /// The key that comes about a page after the next one.
    fn page_end(&mut self) -> anyhow::Result<Option<&[u8]>> {
        let mut bytes: usize = self.rows.iter().map(|row| row.record.key.len()).sum();
        while self.rows.len() < AHEAD_KEYS && bytes < AHEAD_BYTES {
            let Some(row) = self.rest.next().transpose()? else { break };
            bytes += row.record.key.len();
            self.rows.push_back(row);
        }
        Ok(self.rest.next_key())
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
    has_other_history: bool,
}

impl Join<'_> {
    /// Takes the next key of the running etcd.
    async fn add(&mut self, now: KeyValue) -> anyhow::Result<()> {
        self.missing_before(Some(&now.key)).await?;
        self.matched(&now.key);
        let then = if self.then.next_key() == Some(&now.key) { self.next_row()? } else { None };
        let has_value =
            |then: &KeyRow| then.digest.as_ref() == Some(Digest::of(&now.value).as_bytes());
        let same_value = then.as_ref().filter(|then| has_value(then));
        // Whatever etcd wrote up to the moment and has not changed since must be in the backup.
        let is_known = same_value
            .is_some_and(|then| then.record.mod_revision == now.mod_revision.cast_unsigned());
        self.has_other_history |= now.mod_revision.cast_unsigned() <= self.revision && !is_known;
        if self.request.only_missing {
            return Ok(());
        }
        if let Some(lease) = same_value.map(|then| then.record.lease) {
            // An expired lease cannot come back, and dropping the present one would make the key permanent.
            if lease == now.lease || lease != 0 && !self.is_alive(lease).await? {
                return Ok(());
            }
        }
        self.note(now.key, now.mod_revision, then.as_ref()).await
    }

    /// Notes the keys before `key`, or all that are left: the running etcd lacks them.
    async fn missing_before(&mut self, key: Option<&[u8]>) -> anyhow::Result<()> {
        while self.then.next_key().is_some_and(|then| key.is_none_or(|key| then < key)) {
            if let Some(then) = self.next_row()? {
                self.matched(&then.record.key);
                self.note(then.record.key.clone(), 0, Some(&then)).await?;
            }
        }
        Ok(())
    }

    /// `None` for a deletion.
    fn next_row(&mut self) -> anyhow::Result<Option<KeyRow>> {
        Ok(self.then.next()?.filter(|row| !row.record.is_deletion))
    }

    fn matched(&mut self, key: &[u8]) {
        self.request.keys.remove(key);
        self.request.objects.see(key);
        self.request.prefixes.retain(|(_, prefix)| !prefix.contains(key));
    }

    async fn note(
        &mut self,
        key: Vec<u8>,
        present: i64,
        then: Option<&KeyRow>,
    ) -> anyhow::Result<()> {
        let mut difference = Difference { key, present, ..Difference::default() };
        if let Some(KeyRow { record, .. }) = then {
            (difference.row, difference.old_lease) =
                ([record.mod_revision, record.sub_revision], record.lease);
            if record.lease != 0 && self.is_alive(record.lease).await? {
                difference.lease = record.lease;
            }
        }
        Ok(self.found.push(&difference.key, &difference.facts())?)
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
