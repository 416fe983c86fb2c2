//! Detects that etcd was emptied or restored, by looking up some of its keys in the change log.
//!
//! Each key says which revision created it and which one last changed it. If the log has that revision without such a
//! write, the log is from another etcd.
//!
//! [`super::log_end`] compares only the log's last changes, and cannot do so once etcd has compacted beyond them. So every
//! backup without an operator also runs this check, and so does a log that resumes after a compaction. It reads only a
//! few pieces, and so can miss a difference.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use archive::base::digest::Digest;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, Entry, PieceReader, Run, Step};
use archive::formats::manifest::LiveKey;
use archive::listing::inventory::{self, Usability};
use archive::stores::Store;
use archive_reader::{Backup, Inventory};
use futures::future::try_join_all;
use snapshot::{Record, build};

use super::compare::readable;
use super::log_end::last_changes::pieces_before;

const MOST_PIECES: usize = 16;
/// Fewer are read if they are larger than this, because the caller waits for them and holds them in memory.
const ENOUGH_BYTES: u64 = 4 << 20;

/// A write that etcd must have made to have one of its keys.
struct ExpectedWrite<'a> {
    key: &'a LiveKey,
    /// The revision of the key's last change, or else of its creation.
    revision: u64,
}

impl<'a> ExpectedWrite<'a> {
    /// The key's last change if that is among the `logged` revisions, or else its creation if that is.
    fn of(key: &'a LiveKey, logged: &RangeInclusive<u64>) -> Option<Self> {
        let latest_first = [key.mod_revision, key.create_revision];
        let revision = latest_first.into_iter().find(|it| logged.contains(it))?;
        Some(Self { key, revision })
    }

    fn matches(&self, record: &Record) -> bool {
        let key = self.key;
        // Only the value of the last change is known, and only if it was small enough to read.
        let value_hash = key.value.filter(|_| self.revision == key.mod_revision);
        record.mod_revision == self.revision
            && record.key == key.name
            && record.create_revision == key.create_revision
            && value_hash.is_none_or(|hash| hash == Digest::of(&record.value))
    }
}

/// Consecutive revisions of the log.
pub(crate) struct LogPart {
    pub(super) revisions: RangeInclusive<u64>,
    /// The pieces that have them, oldest first.
    pieces: Vec<Step>,
    /// The stored size of each piece.
    sizes: BTreeMap<Step, u64>,
}

impl LogPart {
    /// The part that a restore of `latest` applies to a backup. `None` if the backup cannot be used, or if listing its
    /// log is denied.
    pub(super) async fn after(store: &dyn Store, backup: &Backup) -> archive::Result<Option<Self>> {
        let is_selected = |archive: &ArchivePath| *archive == backup.archive;
        let listing = inventory::list(store, &backup.archive.folder()?, &is_selected).await;
        // `readable` turns a lasting error into `None`.
        let Some(listing) = readable(listing)? else { return Ok(None) };
        let logs = Inventory { archives: listing.archives, ..Inventory::default() };
        let Some((last, pieces)) = logs.latest_from(backup) else { return Ok(None) };
        let runs = logs.runs_of(&backup.archive).iter().map(|stored| &stored.run);
        let first = backup.id.revision().saturating_add(1);
        Ok(Some(Self { revisions: first..=last, pieces, sizes: piece_sizes(runs) }))
    }

    /// The part that leads up to the log's last change without a gap, according to the names of the pieces. `None` if
    /// the log has no change.
    pub(crate) fn last(runs: &[Run]) -> Option<Self> {
        let tip = log::tip(runs)?;
        let earlier = pieces_before(tip, runs).into_iter().rev().map(|(step, _)| step);
        let pieces: Vec<_> = earlier.chain([tip]).collect();
        let revisions = pieces.first()?.piece.first..=tip.piece.last;
        Some(Self { revisions, pieces, sizes: piece_sizes(runs) })
    }

    /// Whether this part lacks a write that one of etcd's `keys` needs.
    pub(crate) async fn contradicts(
        &self,
        store: &dyn Store,
        archive: &ArchivePath,
        keys: &[LiveKey],
    ) -> archive::Result<bool> {
        let expected: Vec<_> =
            keys.iter().filter_map(|key| ExpectedWrite::of(key, &self.revisions)).collect();
        let size_of = |(step, _): &(Step, _)| self.sizes.get(step).copied().unwrap_or_default();
        let mut searches = Vec::new();
        for (step, writes) in from_both_ends(by_piece(&expected, &self.pieces), size_of) {
            searches.push(lacks_any(store, archive, step, writes));
        }
        Ok(try_join_all(searches).await?.contains(&true))
    }
}

fn piece_sizes<'a>(runs: impl IntoIterator<Item = &'a Run>) -> BTreeMap<Step, u64> {
    let mut sizes = BTreeMap::new();
    for run in runs {
        for piece in &run.pieces {
            sizes.insert(Step { run: run.id, piece: piece.name }, piece.size);
        }
    }
    sizes
}

/// The pieces that must have any of the `expected` writes, each with those writes.
fn by_piece<'a>(
    expected: &'a [ExpectedWrite<'a>],
    pieces: &[Step],
) -> VecDeque<(Step, Vec<&'a ExpectedWrite<'a>>)> {
    let with_writes = pieces.iter().filter_map(|step| {
        let revisions = step.piece.first..=step.piece.last;
        let writes: Vec<_> =
            expected.iter().filter(|it| revisions.contains(&it.revision)).collect();
        (!writes.is_empty()).then_some((*step, writes))
    });
    with_writes.collect()
}

/// Chooses the pieces to read, in pairs from both ends. A restored etcd shares the log's first changes, and an emptied
/// one may have repeated its last ones.
fn from_both_ends<T>(mut pieces: VecDeque<T>, size_of: impl Fn(&T) -> u64) -> Vec<T> {
    let (mut chosen, mut bytes) = (Vec::new(), 0);
    while !pieces.is_empty() && chosen.len() < MOST_PIECES && bytes < ENOUGH_BYTES {
        for piece in [pieces.pop_front(), pieces.pop_back()].into_iter().flatten() {
            bytes = size_of(&piece).saturating_add(bytes);
            chosen.push(piece);
        }
    }
    chosen
}

/// Whether the piece lacks one of these writes. A piece that is damaged or unreadable proves nothing.
async fn lacks_any(
    store: &dyn Store,
    archive: &ArchivePath,
    step: Step,
    mut writes: Vec<&ExpectedWrite<'_>>,
) -> archive::Result<bool> {
    let searching = async {
        let bytes = log::read_piece(store, archive, &step).await?;
        let mut reader = PieceReader::open(step.run, step.piece, &bytes[..])?;
        while let Some(entry) = reader.next()? {
            let Entry::Change(log::Change { revision, rows, .. }) = entry else { continue };
            if writes.iter().all(|write| write.revision != revision) {
                continue;
            }
            for log::Row { deletes, value } in rows {
                // `sub`, the row's number within its revision, is not compared. A row that is invalid counts as damage.
                let row = build::Change { revision, sub: 0, deletes, value };
                let Some(record) = row.record() else { return Ok(false) };
                writes.retain(|write| !write.matches(&record));
            }
        }
        log::Result::Ok(!writes.is_empty())
    };
    match searching.await {
        // `Usability::of` classifies only the errors that a retry would not fix.
        Err(log::Error::Store(error)) if Usability::of(&error).is_none() => Err(error),
        Err(error) => {
            tracing::warn!("cannot look etcd's keys up in the change log: {error}");
            Ok(false)
        }
        Ok(lacks_any) => Ok(lacks_any),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_read_from_both_ends_up_to_a_number_or_a_size() {
        let read = |count: u8, size: u64| from_both_ends((1..=count).collect(), |_| size);
        assert_eq!(read(3, 10), [1, 3, 2]);
        assert_eq!(read(20, 10), [1, 20, 2, 19, 3, 18, 4, 17, 5, 16, 6, 15, 7, 14, 8, 13]);
        assert_eq!(read(20, 1 << 20), [1, 20, 2, 19]);
        assert_eq!(read(20, 8 << 20), [1, 20]);
    }

    #[test]
    fn a_key_is_looked_up_at_its_last_change_in_the_log_or_else_at_its_creation() {
        let value = Some(Digest::of(b"ripe"));
        let key = LiveKey { name: "/fig".into(), create_revision: 4, mod_revision: 7, value };
        let write = |mod_revision, value: &str| Record {
            key: "/fig".into(),
            value: value.into(),
            create_revision: 4,
            mod_revision,
            ..Record::default()
        };
        let changed = ExpectedWrite::of(&key, &(2..=7)).unwrap();
        assert!(changed.matches(&write(7, "ripe")));
        assert!(!changed.matches(&write(7, "green")));
        assert!(!changed.matches(&Record { create_revision: 3, ..write(7, "ripe") }));
        assert!(!changed.matches(&Record { key: "/plum".into(), ..write(7, "ripe") }));
        assert!(ExpectedWrite::of(&key, &(2..=6)).unwrap().matches(&write(4, "green")));
        assert!(ExpectedWrite::of(&key, &(5..=6)).is_none());
    }
}
