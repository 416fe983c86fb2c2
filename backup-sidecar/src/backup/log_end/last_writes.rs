//! Checks that etcd has the keys that the last changes of the change log have written.
//!
//! etcd cannot resend changes that it has compacted, so [`super::resend`] may have compared as little as one revision.
//! But etcd can still be read at the revision where the log ends. Each key must then be as the log last wrote it.

use std::collections::BTreeMap;

use archive::{
    digest::Digest,
    layout::ArchivePath,
    log::{self, Change, Entry, PieceReader, Position, Row, Run, Step},
    store::Store,
};
use etcd::{Error, KeyValue, MemberClient, internal::read_locally};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use snapshot::{Record, build};

use super::last_changes::{present_history, steps_before};

/// The most keys that are compared. The earliest ones are chosen, because their changes are compacted first.
const MOST_KEYS: usize = 1000;
/// Keys with longer names are left out, which bounds the memory.
const MAX_NAME: usize = 1 << 10;
/// A quiet etcd has a piece for each revision, and all of them are needed.
const PARALLEL_PIECES: usize = 32;
/// Limits the load on etcd.
const PARALLEL_KEYS: usize = 16;

/// What a write has left of a key.
#[derive(Debug, PartialEq, Eq)]
struct KeyState {
    create_revision: u64,
    mod_revision: u64,
    value_hash: Digest,
}

impl KeyState {
    fn in_log(record: &Record) -> Self {
        Self {
            create_revision: record.create_revision,
            mod_revision: record.mod_revision,
            value_hash: Digest::of(&record.value),
        }
    }

    fn in_etcd(key: &KeyValue) -> Self {
        Self {
            create_revision: key.create_revision.cast_unsigned(),
            mod_revision: key.mod_revision.cast_unsigned(),
            value_hash: Digest::of(&key.value),
        }
    }
}

/// Keys that the log's last pieces have written and not deleted again, as they are at the log's `end`.
pub(crate) struct LastWrites {
    end: Position,
    keys: BTreeMap<Vec<u8>, KeyState>,
    /// The position up to which changes have been applied to `keys`.
    reached: Option<Position>,
}

impl LastWrites {
    /// Reads all pieces that have the log's last changes. `None` if they do not lead to `end`.
    pub(crate) async fn read(
        store: &dyn Store,
        archive: &ArchivePath,
        runs: &[Run],
        end: Position,
    ) -> log::Result<Option<Self>> {
        let runs = present_history(runs);
        let Some(tip) = log::tip(runs) else { return Ok(None) };
        let oldest_first = steps_before(tip, runs).into_iter().rev().chain([tip]);
        // Another writer may have gone on beyond `end`.
        let steps: Vec<_> = oldest_first.filter(|it| it.piece.first <= end.revision).collect();
        let download = |step: Step| async move {
            log::read_piece(store, archive, &step).await.map(|bytes| (step, bytes))
        };
        let mut pieces = stream::iter(steps).map(download).buffered(PARALLEL_PIECES);
        let mut writes = Self { end, keys: BTreeMap::new(), reached: None };
        while let Some((step, bytes)) = pieces.try_next().await? {
            writes.apply_piece(step, &bytes)?;
        }
        Ok((writes.reached == Some(end)).then_some(writes))
    }

    fn apply_piece(&mut self, step: Step, bytes: &[u8]) -> log::Result<()> {
        let mut reader = PieceReader::open(step.run, step.piece, bytes)?;
        // The earlier pieces are from another etcd if this one does not continue their hash.
        if self.reached != Some(reader.position()) {
            self.keys.clear();
        }
        // A piece is verified only at its end, so read on after `self.end`.
        while let Some(entry) = reader.next()? {
            if let Entry::Change(change) = entry
                && change.revision <= self.end.revision
            {
                self.apply_change(change);
                self.reached = Some(reader.position());
            }
        }
        Ok(())
    }

    fn apply_change(&mut self, Change { revision, rows, .. }: Change) {
        for Row { deletes, value } in rows {
            // `sub`, the row's number within its revision, is not compared.
            match (build::Change { revision, sub: 0, deletes, value: value.into() }).record() {
                Some(record) => self.apply_record(record),
                // An invalid row may have changed any key.
                None => self.keys.clear(),
            }
        }
    }

    fn apply_record(&mut self, record: Record) {
        self.keys.remove(&record.key);
        if !record.is_deletion && self.keys.len() < MOST_KEYS && record.key.len() <= MAX_NAME {
            let state = KeyState::in_log(&record);
            self.keys.insert(record.key, state);
        }
    }

    /// Whether the member lacks one of the keys at the log's end, or has another write of it. The member must not be
    /// behind the log.
    pub(crate) async fn differ_from(&self, client: &MemberClient) -> Result<bool, Error> {
        let (revision, with_value) = (self.end.revision.cast_signed(), true);
        let keys: Vec<_> = self.keys.iter().collect();
        for batch in keys.chunks(PARALLEL_KEYS) {
            let mut reads = Vec::new();
            for (name, _) in batch {
                reads.push(read_locally(client, name, revision, with_value));
            }
            for ((_, logged), found) in batch.iter().zip(try_join_all(reads).await?) {
                if found.as_ref().map(KeyState::in_etcd).as_ref() != Some(*logged) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: impl Into<Vec<u8>>, mod_revision: u64) -> Record {
        Record { key: key.into(), mod_revision, ..Record::default() }
    }

    #[test]
    fn the_earliest_keys_that_still_exist_are_kept_with_their_last_write() {
        let end = Position { revision: 9, chain: Digest::of(b"") };
        let mut writes = LastWrites { end, keys: BTreeMap::new(), reached: None };
        writes.apply_record(put([b'x'; MAX_NAME + 1], 1));
        for number in 0..=MOST_KEYS {
            writes.apply_record(put(number.to_string(), 2));
        }
        writes.apply_record(put("0", 3));
        writes.apply_record(Record { is_deletion: true, ..put("1", 4) });
        writes.apply_record(put("later", 5));

        let last_write = |key: &str| writes.keys.get(key.as_bytes()).map(|it| it.mod_revision);
        let found = ["0", "1", "999", "1000", "later"].map(last_write);
        assert_eq!(found, [Some(3), None, Some(2), None, Some(5)]);
        assert_eq!(writes.keys.len(), MOST_KEYS);
    }
}
