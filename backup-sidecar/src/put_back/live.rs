//! Reads the keys of the running etcd that have some prefixes, in several parts at once.
//!
//! etcd stores values in the order of their revisions, and maps its database without read-ahead. So in the order of
//! the keys, each value that is not cached costs one read from the disk, and one request waits for them one by one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use archive_reader::{Selection, ValueHasher};
use etcd::{KeyValue, MemberClient};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// For the read that fixes the revision at which etcd is compared.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The requests that etcd works on at once.
const AT_ONCE: usize = 8;
/// The keys in a part, while the size of their values is unknown.
const FIRST_KEYS: u16 = 8;
const MOST_KEYS: u16 = 250;
/// A part has fewer keys if it would be larger than this.
const PART_SIZE: usize = 1 << 20;

/// A key of the running etcd, without its value.
pub(super) struct LiveKey {
    pub key: Vec<u8>,
    /// By [`Source::hasher`].
    pub digest: [u8; 32],
    pub create_revision: i64,
    pub mod_revision: i64,
    pub lease: i64,
    pub is_object: bool,
    pub is_terminating: bool,
}

impl LiveKey {
    pub fn new(found: KeyValue, source: &Source) -> anyhow::Result<Self> {
        let KeyValue { key, value, create_revision, mod_revision, lease, .. } = found;
        let is_terminating = source.has_objects && kube_objects::is_being_deleted(&value);
        let is_object = kube_objects::is_object(&value);
        let digest = source.hasher.digest(&value)?;
        Ok(Self { key, digest, create_revision, mod_revision, lease, is_object, is_terminating })
    }
}

/// What is read.
pub(super) struct Source {
    pub client: MemberClient,
    pub selection: Selection,
    pub revision: i64,
    pub has_objects: bool,
    /// The one that has hashed the values of the moment.
    pub hasher: Arc<ValueHasher>,
}

/// What [`Parts::next`] returns, in the order of the keys.
pub(super) enum Read {
    Keys(Vec<LiveKey>),
    /// All keys before this one have been returned.
    Before(Vec<u8>),
}

struct Part {
    pages: mpsc::Receiver<Vec<LiveKey>>,
    /// Returns the mean size of a key with its value.
    task: JoinHandle<anyhow::Result<usize>>,
    /// Where the next part begins.
    next: Option<Vec<u8>>,
}

/// If it is dropped, its tasks end after their current page.
pub(super) struct Parts {
    source: Arc<Source>,
    /// In order. The next part belongs to the first.
    prefixes: VecDeque<Vec<u8>>,
    /// Where the next part begins; `None` after the last.
    from: Option<Vec<u8>>,
    count: u16,
    started: VecDeque<Part>,
}

impl Parts {
    pub fn new(source: Arc<Source>, prefixes: VecDeque<Vec<u8>>) -> Self {
        let from = prefixes.front().cloned();
        Self { source, prefixes, from, count: FIRST_KEYS, started: VecDeque::new() }
    }

    /// Starts as many parts as may run. `end` returns where a part of a prefix with about that many keys ends, or
    /// `None` for the end of the prefix.
    pub fn start(
        &mut self,
        mut end: impl FnMut(&[u8], u16) -> anyhow::Result<Option<Vec<u8>>>,
    ) -> anyhow::Result<()> {
        while self.started.len() < AT_ONCE
            && let Some(from) = self.from.take()
            && let Some(prefix) = self.prefixes.front().cloned()
        {
            let until = end(&prefix, self.count)?;
            self.prefixes.pop_front_if(|_| until.is_none());
            self.from = until.clone().or_else(|| self.prefixes.front().cloned());
            let (send, pages) = mpsc::channel(1);
            let range = Range { prefix, from, until };
            let task = tokio::spawn(read(self.source.clone(), range, self.count, send));
            self.started.push_back(Part { pages, task, next: self.from.clone() });
        }
        Ok(())
    }

    /// `None` after the last part. Call [`Self::start`] before each call.
    pub async fn next(&mut self) -> anyhow::Result<Option<Read>> {
        let Some(mut part) = self.started.pop_front() else { return Ok(None) };
        if let Some(keys) = part.pages.recv().await {
            self.started.push_front(part);
            return Ok(Some(Read::Keys(keys)));
        }
        let size = part.task.await??;
        let fitting = u16::try_from(PART_SIZE / size.max(1)).unwrap_or(u16::MAX);
        self.count = fitting.clamp(1, MOST_KEYS);
        Ok(part.next.map(Read::Before))
    }
}

struct Range {
    prefix: Vec<u8>,
    from: Vec<u8>,
    until: Option<Vec<u8>>,
}

async fn read(
    source: Arc<Source>,
    Range { prefix, from, until }: Range,
    count: u16,
    send: mpsc::Sender<Vec<LiveKey>>,
) -> anyhow::Result<usize> {
    let pages = source.client.pages(&prefix, source.revision);
    let mut pages = pages.between(&from, until.as_deref(), count);
    let (mut keys, mut bytes) = (0_usize, 0_usize);
    while let Some(page) = pages.next().await.map_err(unreadable)? {
        keys += page.len();
        bytes += page.iter().map(|it| it.key.len() + it.value.len()).sum::<usize>();
        let selected = page.into_iter().filter(|it| source.selection.contains(&it.key));
        let selected = selected.map(|it| LiveKey::new(it, &source)).collect::<Result<_, _>>()?;
        if send.send(selected).await.is_err() {
            break;
        }
    }
    Ok(bytes / keys.max(1))
}

/// Explains a failed read of the running etcd.
pub(super) fn unreadable(error: etcd::Error) -> anyhow::Error {
    match error {
        etcd::Error::Compacted => anyhow::anyhow!(
            "etcd has compacted the revision of the preview; run it without --yes for a new preview"
        ),
        error => anyhow::anyhow!(error).context("reading the keys of the running etcd"),
    }
}
