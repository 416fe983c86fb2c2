//! Reads a stored log as a restore does.

use std::{collections::BTreeMap, io::Cursor, sync::Arc};

use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, Auth, Entry, Mark, Opened, Reader, Row, Run};
use archive::listing::catalogue;
use archive::stores::location::Location;
use archive::stores::{Span, Store, Timeouts};

/// Everything that a log holds.
#[derive(Debug, Default)]
pub struct Log {
    pub runs: Vec<Run>,
    /// The rows of each revision.
    pub revisions: BTreeMap<u64, Vec<Row>>,
    pub marks: Vec<Mark>,
    pub users: Vec<Auth>,
    pub leases: BTreeMap<i64, i64>,
}

impl Log {
    /// The last revision.
    pub fn last(&self) -> u64 {
        self.revisions.last_key_value().map_or(0, |(revision, _)| *revision)
    }
}

/// Opens the store and its first archive; `None` while the store fails or has no backup.
pub async fn open(url: &str) -> Option<(Arc<dyn Store>, ArchivePath)> {
    let location: Location = url.parse().unwrap();
    let store: Arc<dyn Store> = location.open(Timeouts::default()).await.ok()?;
    let archives = catalogue::archives(&*store, None).await.ok()?;
    Some((store, archives.into_iter().next()?))
}

/// All runs, oldest first.
pub async fn runs(url: &str) -> Vec<Run> {
    let Some((store, archive)) = open(url).await else { return Vec::new() };
    archive::listing::log::list(&*store, &archive).await.unwrap()
}

/// The log in this store, which must have no gap after its first piece.
pub async fn read(url: &str) -> Log {
    try_to_read(url).await.expect("a log without a gap")
}

/// Like [`read`], but returns `None` if the store fails or the log has a gap. A log that is being written can have a
/// gap, because a later piece may be stored first.
pub async fn try_to_read(url: &str) -> Option<Log> {
    let (store, archive) = open(url).await?;
    let runs = archive::listing::log::list(&*store, &archive).await.ok()?;
    let names = || runs.iter().flat_map(|run| &run.pieces).map(|piece| piece.name);
    let mut log = Log { runs: runs.clone(), ..Log::default() };
    let Some(first) = names().map(|name| name.first).min() else { return Some(log) };
    let last = names().map(|name| name.last).max().unwrap();
    let mut pieces = Vec::new();
    for step in log::path(&runs, first - 1, last).ok()? {
        let key = step.run.piece(&archive, &step.piece).unwrap();
        let bytes = store.get(&key, Span::ALL).await.ok()?.bytes(1 << 30).await.ok()?;
        pieces.push(Ok(Opened { run: step.run, name: step.piece, bytes: Cursor::new(bytes) }));
    }
    for entry in Reader::new(pieces.into_iter(), first - 1, None, last) {
        match entry.unwrap() {
            Entry::Change(change) => {
                log.revisions.entry(change.revision).or_default().extend(change.rows);
            }
            Entry::Mark(mark) => log.marks.push(mark),
            Entry::Lease(lease) => drop(log.leases.insert(lease.id, lease.ttl)),
            Entry::Auth(auth) => log.users.push(auth),
        }
    }
    Some(log)
}
