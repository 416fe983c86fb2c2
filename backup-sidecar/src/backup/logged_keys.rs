//! Detects that etcd was emptied or restored, by looking up some of its keys in the change log.
//!
//! The *change log* stores etcd's writes between backups, in objects called *pieces*. Each key says which revision
//! created it and which one last changed it. If the log has that revision without such a write, the log is from another
//! etcd.
//!
//! [`super::log_end`] compares the log's last changes completely, but not the earlier ones, and not after a compaction.
//! This check has neither limit, so it runs whatever that comparison has found.

use std::ops::RangeInclusive;

use anyhow::Result;
use archive::{
    digest::Digest,
    internal::LiveKey,
    inventory,
    layout::ArchivePath,
    log::{self, Entry, PieceReader, Step},
    store::Store,
};
use archive_reader::{Backup, Inventory};
use futures::future::try_join_all;
use snapshot::{Record, build};

use super::compare::readable;
use super::continuity::{NewBackup, unless_refused};

/// The most pieces that are read.
const MOST_PIECES: usize = 8;
/// More would save time with a slow store, but each piece is held in memory.
const PARALLEL_READS: usize = 4;

/// A write that etcd must have made to have one of its keys.
struct ExpectedWrite<'a> {
    key: &'a LiveKey,
    /// The revision of the key's last change, or else of its creation.
    revision: u64,
}

impl<'a> ExpectedWrite<'a> {
    /// A key tells the revisions of two writes: its last change and its creation. This is the later one that is among
    /// the `logged` revisions.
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

impl NewBackup<'_> {
    /// Whether etcd has a key that cannot be from the history of the change log after the `earlier` backup. That log may
    /// have all the data, because the first backup is often taken before the application starts.
    pub(super) async fn contradicts_log(
        &self,
        earlier: &Backup,
        stored: &Inventory,
    ) -> Result<bool> {
        let after = earlier.id.revision();
        let mut listed = stored.runs_of(&earlier.archive).iter().flat_map(|it| &it.run.pieces);
        // This only saves a listing.
        if listed.all(|piece| piece.name.last <= after) {
            return Ok(false);
        }
        let Some(read) = self.live_keys().await? else { return Ok(false) };
        let Some((end, pieces)) = log_after(&**self.store, earlier).await? else {
            return Ok(false);
        };
        let logged = after.saturating_add(1)..=end;
        // The few keys in `read` may all be newer than the log, so add some that are not.
        let client = &self.source.client;
        let created = self.sampled_keys.created_in(&logged, client, self.manifest.revision).await;
        let created = unless_refused(created)?.unwrap_or_default();
        let keys = read.live.iter().chain(&created);
        let expected: Vec<_> = keys.filter_map(|key| ExpectedWrite::of(key, &logged)).collect();
        for batch in by_piece(&expected, &pieces).chunks(PARALLEL_READS) {
            let mut searches = Vec::new();
            for (step, writes) in batch {
                searches.push(lacks_any(&**self.store, &earlier.archive, *step, writes.clone()));
            }
            if try_join_all(searches).await?.contains(&true) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The pieces to read, each with the writes that it must have. These are the last ones that have any, because a
/// restored etcd shares the log's first changes.
fn by_piece<'a>(
    expected: &'a [ExpectedWrite<'a>],
    pieces: &[Step],
) -> Vec<(Step, Vec<&'a ExpectedWrite<'a>>)> {
    let with_writes = pieces.iter().rev().filter_map(|step| {
        let revisions = step.piece.first..=step.piece.last;
        let writes: Vec<_> =
            expected.iter().filter(|it| revisions.contains(&it.revision)).collect();
        (!writes.is_empty()).then_some((*step, writes))
    });
    with_writes.take(MOST_PIECES).collect()
}

/// The revision that a restore of `latest` reaches from this backup, and the pieces that it reads. `None` if the backup
/// cannot be used, or if listing its log is denied.
async fn log_after(
    store: &dyn Store,
    backup: &Backup,
) -> archive::Result<Option<(u64, Vec<Step>)>> {
    let is_selected = |archive: &ArchivePath| *archive == backup.archive;
    let listing = inventory::list(store, &backup.archive.folder()?, &is_selected).await;
    let Some(listing) = readable(listing)? else { return Ok(None) };
    let mut logs = Inventory::default();
    logs.archives = listing.archives;
    Ok(logs.latest_from(backup))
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
                let row = build::Change { revision, sub: 0, deletes, value: value.into() };
                let Some(record) = row.record() else { return Ok(false) };
                writes.retain(|write| !write.matches(&record));
            }
        }
        log::Result::Ok(!writes.is_empty())
    };
    match searching.await {
        // `readable` passes only temporary errors on.
        Err(log::Error::Store(error)) => Ok(readable(Err(error))?.unwrap_or(false)),
        searched => Ok(searched.unwrap_or(false)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
