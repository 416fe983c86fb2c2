//! The change log as input to a rebuild: the changes in order, and the TTLs of leases.

use std::iter::Fuse;

use bytes::Bytes;

use super::error::{Error, LogError, Result};
use crate::revision::{self, KeyValue, Record, Revision};

/// An entry of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// A change of a key.
    Change(Change),
    /// A lease.
    Lease {
        /// Its ID.
        id: i64,
        /// The seconds for which it was granted.
        ttl: i64,
    },
}

/// A change of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Change {
    /// The revision.
    pub revision: u64,
    /// The index of this change within its revision, starting at 0.
    pub sub: u64,
    /// Whether it deletes the key.
    pub deletes: bool,
    /// The exact row in etcd's database: a `mvccpb.KeyValue`, with only the key for a deletion.
    pub value: Bytes,
}

impl Change {
    /// The decoded row. `None` if the value is not a valid row.
    pub fn record(&self) -> Option<Record> {
        revision::record(&self.at().to_key(self.deletes), &self.value)
    }

    /// Like [`Self::record`], without copying the value.
    pub fn record_without_value(&self) -> Option<Record> {
        let found = KeyValue::of(self.revision, &self.value)?;
        Some(KeyValue { value: &[], ..found }.to_record(self.at(), self.deletes))
    }

    pub(super) fn at(&self) -> Revision {
        Revision { main: self.revision, sub: self.sub }
    }
}

/// No change log.
pub fn no_log() -> std::iter::Empty<Result<Entry, LogError>> {
    std::iter::empty()
}

/// Reads the changes up to a revision, and refuses gaps.
#[derive(Debug)]
pub(super) struct Changes<I> {
    entries: Fuse<I>,
    target: u64,
    last: Option<Revision>,
    waiting: Option<Change>,
}

impl<I: Iterator<Item = Result<Entry, LogError>>> Changes<I> {
    pub(super) fn new(entries: I, target: u64) -> Self {
        Self { entries: entries.fuse(), target, last: None, waiting: None }
    }

    /// The next change, which stays until [`Self::next`] takes it.
    pub(super) fn peek(&mut self) -> Result<Option<&Change>> {
        if self.waiting.is_none() {
            self.waiting = self.next(|_, _| {})?;
        }
        Ok(self.waiting.as_ref())
    }

    /// Takes the next change, and gives the leases before it to `lease`.
    pub(super) fn next(&mut self, mut lease: impl FnMut(i64, i64)) -> Result<Option<Change>> {
        if let Some(change) = self.waiting.take() {
            return Ok(Some(change));
        }
        for entry in &mut self.entries {
            match entry.map_err(Error::Log)? {
                Entry::Lease { id, ttl } => lease(id, ttl),
                // Keep reading after the target: a lease may be logged a few changes after the change that uses it.
                Entry::Change(change) if change.revision > self.target => {}
                Entry::Change(change) => {
                    self.follows(change.at())?;
                    return Ok(Some(change));
                }
            }
        }
        Ok(None)
    }

    /// Every revision of etcd has a change, and its changes are counted from 0 on.
    fn follows(&mut self, at: Revision) -> Result<()> {
        let last = self.last.replace(at);
        let is_next = match last {
            Some(last) if last.main == at.main => at.sub == last.sub + 1,
            Some(last) => at.main == last.main + 1 && at.sub == 0,
            None => at.sub == 0,
        };
        let expected = last.map_or(at.main, |last| last.main + 1);
        if is_next { Ok(()) } else { Err(Error::Gap { expected, found: at.main }) }
    }
}
