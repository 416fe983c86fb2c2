//! Checks that etcd has the keys that the last changes of the change log have written.
//!
//! etcd cannot resend changes that it has compacted, so [`super::resend`] may have compared as little as one revision.
//! But etcd can still be read at the revision where the log ends. Each key must then be as the log last wrote it.

use std::collections::{BTreeMap, BTreeSet};

use archive::base::digest::Digest;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, Change, Entry, PieceReader, Position, Row, Run, Step};
use archive::stores::Store;
use etcd::{Error, KeyValue, MemberClient, read_locally};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use snapshot::{Record, build};

use super::last_changes::{present_history, steps_before};

/// The most written keys that are compared, and the most deleted ones. Those that changed first are chosen, because etcd
/// compacts their changes first.
const MOST_KEYS: usize = 1000;
/// Keys with longer names are left out, which bounds the memory.
const MAX_NAME: usize = 1 << 10;
/// How many pieces are downloaded at once. A quiet etcd has one for each revision.
const PARALLEL_PIECES: usize = 32;
/// How many keys are read from etcd at once.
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

/// Keys as they are after a series of changes.
#[derive(Default)]
struct Keys {
    written: BTreeMap<Vec<u8>, KeyState>,
    deleted: BTreeSet<Vec<u8>>,
}

impl Keys {
    fn apply(&mut self, record: Record) {
        // Forget the key's earlier state first, which also makes room for the new one.
        self.written.remove(&record.key);
        self.deleted.remove(&record.key);
        if record.key.len() > MAX_NAME {
            return;
        }
        if record.is_deletion && self.deleted.len() < MOST_KEYS {
            self.deleted.insert(record.key);
        } else if !record.is_deletion && self.written.len() < MOST_KEYS {
            let state = KeyState::in_log(&record);
            self.written.insert(record.key, state);
        }
    }

    /// Each name with its state, which is `None` for a deleted key.
    fn states(&self) -> Vec<(&[u8], Option<&KeyState>)> {
        let written = self.written.iter().map(|(name, state)| (name.as_slice(), Some(state)));
        written.chain(self.deleted.iter().map(|name| (name.as_slice(), None))).collect()
    }
}

/// The keys that the log's last pieces have written or deleted, as they are at the log's `end`.
pub(crate) struct LastWrites {
    end: Position,
    keys: Keys,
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
        let mut writes = Self { end, keys: Keys::default(), reached: None };
        while let Some((step, bytes)) = pieces.try_next().await? {
            writes.apply_piece(step, &bytes)?;
        }
        Ok((writes.reached == Some(end)).then_some(writes))
    }

    fn apply_piece(&mut self, step: Step, bytes: &[u8]) -> log::Result<()> {
        let mut reader = PieceReader::open(step.run, step.piece, bytes)?;
        // The earlier pieces are from another etcd if this one does not continue their hash.
        if self.reached != Some(reader.position()) {
            self.keys = Keys::default();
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
            match (build::Change { revision, sub: 0, deletes, value }).record() {
                Some(record) => self.keys.apply(record),
                // An invalid row may have changed any key. Forgetting keys only weakens the check.
                None => self.keys = Keys::default(),
            }
        }
    }

    /// Whether one of the keys has another state in etcd at the log's end. The member must not be behind the log.
    pub(crate) async fn differ_from(&self, client: &MemberClient) -> Result<bool, Error> {
        let (revision, with_value) = (self.end.revision.cast_signed(), true);
        for batch in self.keys.states().chunks(PARALLEL_KEYS) {
            let mut reads = Vec::new();
            for (name, _) in batch {
                reads.push(read_locally(client, name, revision, with_value));
            }
            for ((_, logged), found) in batch.iter().zip(try_join_all(reads).await?) {
                if found.as_ref().map(KeyState::in_etcd).as_ref() != *logged {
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
    fn the_first_changed_keys_are_kept_with_their_last_change() {
        let mut keys = Keys::default();
        keys.apply(put([b'x'; MAX_NAME + 1], 1));
        for number in 0..=MOST_KEYS {
            keys.apply(put(number.to_string(), 2));
            keys.apply(Record { is_deletion: true, ..put(format!("gone {number}"), 2) });
        }
        keys.apply(put("0", 3));
        keys.apply(Record { is_deletion: true, ..put("1", 4) });
        keys.apply(put("gone 0", 5));

        let last_write = |key: &str| keys.written.get(key.as_bytes()).map(|it| it.mod_revision);
        let found = ["0", "1", "999", "1000", "gone 0"].map(last_write);
        assert_eq!(found, [Some(3), None, Some(2), None, Some(5)]);
        assert!(!keys.deleted.contains(b"gone 0".as_slice()));
        assert_eq!([keys.written.len(), keys.deleted.len()], [MOST_KEYS, MOST_KEYS - 1]);
    }
}
