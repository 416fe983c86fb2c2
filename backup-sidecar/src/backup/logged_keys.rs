//! Detects that etcd was emptied or restored, by looking up some of its keys in the change log.
//!
//! The *change log* stores etcd's writes between backups, in objects called *pieces*. Normally etcd resends the log's
//! last changes to show that it has made them (see [`super::log_end`]). It cannot do so after a compaction. But each key
//! still says which revision created it and which one last changed it. If the log has that revision without such a
//! write, the log is from another etcd.

use archive::{
    digest::Digest,
    internal::LiveKey,
    inventory,
    layout::ArchivePath,
    log::{self, Entry, PieceReader, Step},
    manifest::Manifest,
    store::Store,
};
use archive_reader::{Backup, Inventory};
use etcd::MAX_BEHIND;
use snapshot::{Record, build};

use super::compare::readable;
use super::log_end::MOST_REVISIONS;

/// The most pieces that are read.
const MOST_PIECES: usize = 8;

/// A write that etcd must have made to have one of its keys.
struct ExpectedWrite<'a> {
    key: &'a LiveKey,
    /// The revision of the key's last change, or else of its creation.
    revision: u64,
}

impl<'a> ExpectedWrite<'a> {
    /// The last known write of `key` after revision `after` and up to `end`.
    fn of(key: &'a LiveKey, after: u64, end: u64) -> Option<Self> {
        let known = [key.mod_revision, key.create_revision];
        let revision = known.into_iter().find(|it| after < *it && *it <= end)?;
        Some(Self { key, revision })
    }

    fn is(&self, record: &Record) -> bool {
        let key = self.key;
        // etcd has only the value of the last change.
        let value = key.value.filter(|_| self.revision == key.mod_revision);
        record.mod_revision == self.revision
            && record.key == key.name
            && record.create_revision == key.create_revision
            && value.is_none_or(|value| value == Digest::of(&record.value))
    }
}

/// Whether one of the `keys` of the `new` backup contradicts the log that continues the `previous` backup. False if
/// etcd can still resend that log's last changes, because those are compared instead.
pub(super) async fn contradict_log(
    store: &dyn Store,
    previous: &Backup,
    new: &Manifest,
    keys: &[LiveKey],
) -> archive::Result<bool> {
    let after = previous.id.revision();
    // The log ends at `after` at the earliest, so this may save the listing.
    if can_resend(new, after) {
        return Ok(false);
    }
    let Some((end, pieces)) = log_after(store, previous).await? else { return Ok(false) };
    if can_resend(new, end) {
        return Ok(false);
    }
    let expected: Vec<_> =
        keys.iter().filter_map(|key| ExpectedWrite::of(key, after, end)).collect();
    // Start at the end, because a restored etcd shares the log's first changes.
    let with_writes = pieces.iter().rev().filter_map(|step| {
        let revisions = step.piece.first..=step.piece.last;
        let writes: Vec<_> =
            expected.iter().filter(|it| revisions.contains(&it.revision)).collect();
        (!writes.is_empty()).then_some((*step, writes))
    });
    let with_writes: Vec<_> = with_writes.take(MOST_PIECES).collect();
    for (step, writes) in with_writes {
        if lacks_any(store, &previous.archive, step, writes).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether the etcd of the `new` backup can resend the changes that end at revision `end`.
fn can_resend(new: &Manifest, end: u64) -> bool {
    let first = end.saturating_sub(u64::try_from(MOST_REVISIONS).unwrap_or(u64::MAX));
    new.compact_revision < end && new.revision.saturating_sub(first) <= MAX_BEHIND
}

/// The revision that a restore of `latest` reaches from this backup, and the pieces that it reads.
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
                let row = build::Change { revision, sub: 0, deletes, value: value.into() };
                let Some(record) = row.record() else { return Ok(false) };
                writes.retain(|write| !write.is(&record));
            }
        }
        log::Result::Ok(!writes.is_empty())
    };
    match searching.await {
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
        let changed = ExpectedWrite::of(&key, 1, 7).unwrap();
        assert!(changed.is(&write(7, "ripe")));
        assert!(!changed.is(&write(7, "green")));
        assert!(!changed.is(&Record { create_revision: 3, ..write(7, "ripe") }));
        assert!(!changed.is(&Record { key: "/plum".into(), ..write(7, "ripe") }));
        assert!(ExpectedWrite::of(&key, 1, 6).unwrap().is(&write(4, "green")));
        assert!(ExpectedWrite::of(&key, 4, 6).is_none());
    }
}
