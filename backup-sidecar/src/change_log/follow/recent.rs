//! Remembers the last revisions of a watch, which the next watch has etcd resend.

use std::collections::VecDeque;

use archive::formats::log::Position;

use crate::lineage::log_end::last_changes::{COMPARED_BYTES, COMPARED_REVISIONS};

/// By default, etcd accepts writes of up to 1.5 MiB. So [`COMPARED_BYTES`] remain even if such a write is forgotten.
const MOST_BYTES: u64 = COMPARED_BYTES + (2 << 20);

#[derive(Debug)]
pub(super) struct Recent {
    /// The position before the first remembered revision.
    pub(super) before: Position,
    /// The position after each revision, with the size of its changes.
    revisions: VecDeque<(Position, usize)>,
    bytes: usize,
}

impl Recent {
    pub(super) fn new(before: Position) -> Self {
        Self { before, revisions: VecDeque::new(), bytes: 0 }
    }

    /// Adds a revision of `size` bytes that leads to the position `after`. Forgets the oldest ones beyond the limits,
    /// but never the last.
    pub(super) fn push(&mut self, after: Position, size: usize) {
        self.revisions.push_back((after, size));
        self.bytes += size;
        while self.is_over_limit()
            && let Some((position, size)) = self.revisions.pop_front()
        {
            self.before = position;
            self.bytes -= size;
        }
    }

    fn is_over_limit(&self) -> bool {
        let exceeds = |amount: usize, limit| u64::try_from(amount).is_ok_and(|it| it > limit);
        let count = self.revisions.len();
        exceeds(count, COMPARED_REVISIONS) || count > 1 && exceeds(self.bytes, MOST_BYTES)
    }

    /// All positions from `before` on.
    pub(super) fn positions(&self) -> Vec<Position> {
        let later = self.revisions.iter().map(|(position, _)| *position);
        std::iter::once(self.before).chain(later).collect()
    }
}

#[cfg(test)]
mod tests {
    use archive::formats::log::RunId;
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn the_number_and_the_size_are_limited_but_the_last_revision_stays() {
        for (size, expected) in [(1, 1000), (1 << 18, 12), (3 << 19, 2), ((3 << 20) + 1, 1)] {
            let mut at = Position::begin(RunId::new(Timestamp::UNIX_EPOCH, 0), 0);
            let mut recent = Recent::new(at);
            for revision in 1..=1500 {
                at.revision = revision;
                recent.push(at, size);
            }
            let revisions: Vec<_> = recent.positions().iter().map(|at| at.revision).collect();
            assert_eq!(revisions, (1500 - expected..=1500).collect::<Vec<_>>(), "{size}");
        }
    }
}
