//! Reads only the numbers and the end of a record's value.
//!
//! The record's value is a `KeyValue`. Its key and its value may take megabytes on overflow pages, so the scan skips
//! both.

use protobuf_wire::Cursor;

use crate::revision::Revision;

/// The most bytes for the tag and the length of the key or the value.
const HEAD: usize = 11;
/// The most bytes for three numbers with their tags, and for the head of the value.
const NUMBERS: usize = 33 + HEAD;
/// No step wants more bytes.
pub(super) const LONGEST_STEP: usize = NUMBERS;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Birth,
    Update,
    Death,
}

/// The state of a scan.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scan {
    revision: Revision,
    change: Change,
    step: Step,
    /// The position of the next step, from the value's beginning.
    at: usize,
    length: usize,
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Key,
    Numbers,
    Lease,
    Done,
}

impl Scan {
    pub(super) fn new(revision: Revision, is_deletion: bool, length: usize) -> Self {
        let change = if is_deletion { Change::Death } else { Change::Birth };
        Self { revision, change, step: Step::Key, at: 0, length }
    }

    /// The part of the value that the next step needs: its beginning and length.
    pub(super) fn wants(&self) -> Option<(usize, usize)> {
        let most = match self.step {
            Step::Key | Step::Lease => HEAD,
            Step::Numbers => NUMBERS,
            Step::Done => return None,
        };
        Some((self.at, most.min(self.length - self.at)))
    }

    /// Takes the bytes that `wants` named. `None` if this is no record.
    pub(super) fn take(&mut self, bytes: &[u8]) -> Option<()> {
        let mut cursor = Cursor::new(bytes);
        match self.step {
            Step::Key => {
                let key = match bytes.first() {
                    Some(0x0a) => cursor.take(1).and_then(|_| cursor.number())?,
                    _ => 0,
                };
                // A restore that raises the revision adds a record without a key, and compacts up to it. As a compacted
                // deletion, it does not count as a key.
                if key == 0 {
                    self.change = Change::Death;
                }
                self.skip(bytes.len() - cursor.rest().len(), key, Step::Numbers)
            }
            Step::Numbers => {
                let value = self.numbers(&mut cursor)?;
                self.skip(bytes.len() - cursor.rest().len(), value, Step::Lease)
            }
            Step::Lease => {
                if bytes.first() == Some(&0x30) {
                    cursor.take(1)?;
                    cursor.varint()?;
                }
                // Fields that later versions of etcd add come after the known ones.
                let is_known_end = cursor.is_empty() || cursor.varint()? >> 3 > 6;
                self.step = Step::Done;
                is_known_end.then_some(())
            }
            Step::Done => Some(()),
        }
    }

    fn skip(&mut self, read: usize, over: usize, then: Step) -> Option<()> {
        self.at = self.at.checked_add(read)?.checked_add(over)?;
        self.step = then;
        (self.at <= self.length).then_some(())
    }

    /// Reads the numbers and returns the length of the value after them.
    fn numbers(&mut self, cursor: &mut Cursor<'_>) -> Option<usize> {
        loop {
            let Some(&tag) = cursor.rest().first() else { return Some(0) };
            if !matches!(tag, 0x10 | 0x18 | 0x20 | 0x2a) {
                return Some(0);
            }
            cursor.take(1)?;
            let number = cursor.varint()?;
            match tag {
                0x18 if number != self.revision.main => return None,
                0x20 if number > 1 && self.change == Change::Birth => self.change = Change::Update,
                0x2a => return usize::try_from(number).ok(),
                _ => {}
            }
        }
    }

    pub(super) fn found(&self) -> (Revision, Change) {
        (self.revision, self.change)
    }
}
