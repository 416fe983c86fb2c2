//! The hash chain: one hash that covers all changes up to a revision.

use snapshot::Hasher;

use super::{entry::Change, name::RunId};
use crate::base::digest::Digest;

/// A revision, and the chain after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The last revision that the chain covers.
    pub revision: u64,
    /// The chain after that revision.
    pub chain: Digest,
}

impl Position {
    /// The start of a run that continues no earlier run. The run's first change has the revision after `revision`.
    pub fn begin(run: RunId, revision: u64) -> Self {
        Self { revision, chain: Digest::of(run.to_string().as_bytes()) }
    }

    /// The position after `change`. `None` if `change` is not the whole next revision, or has no rows.
    pub fn after(self, change: &Change) -> Option<Self> {
        let mut running = Running::new(self);
        running.add(change).ok()?;
        running.whole()
    }
}

/// Why a change cannot be the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Misplaced {
    pub(super) expected: u64,
}

/// Counts changes and computes their chain. Revisions must be dense.
#[derive(Clone, Debug)]
pub(super) struct Running {
    at: Position,
    /// The hash of an incomplete revision.
    open: Option<Hasher>,
    pub(super) rows: u64,
}

impl Running {
    pub(super) fn new(at: Position) -> Self {
        Self { at, open: None, rows: 0 }
    }

    pub(super) fn add(&mut self, change: &Change) -> Result<(), Misplaced> {
        let expected = self.at.revision.saturating_add(1);
        if change.revision != expected || change.rows.is_empty() {
            return Err(Misplaced { expected });
        }
        let mut hash = self.open.take().unwrap_or_else(|| self.begin(expected));
        for row in &change.rows {
            hash.update(&[u8::from(row.deletes)]);
            hash.update(&u64::try_from(row.value.len()).unwrap_or(u64::MAX).to_be_bytes());
            hash.update(&row.value);
            self.rows = self.rows.saturating_add(1);
        }
        if change.more {
            self.open = Some(hash);
        } else {
            self.at = Position { revision: expected, chain: hash.into() };
        }
        Ok(())
    }

    fn begin(&self, revision: u64) -> Hasher {
        let mut hash = Hasher::new();
        hash.update(self.at.chain.as_bytes());
        hash.update(&revision.to_be_bytes());
        hash
    }

    /// The last whole revision.
    pub(super) fn last(&self) -> Position {
        self.at
    }

    /// The position, or `None` in the middle of a revision.
    pub(super) fn whole(&self) -> Option<Position> {
        self.open.is_none().then_some(self.at)
    }
}
