//! Remembers the last revisions of a watch, which the next watch has etcd resend.

use std::collections::VecDeque;

use archive::log::Position;

use crate::backup::log_end::last_changes::{COMPARED_BYTES, COMPARED_REVISIONS};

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
        exceeds(count, COMPARED_REVISIONS) || count > 1 && exceeds(self.bytes, COMPARED_BYTES)
    }

    /// All positions from `before` on.
    pub(super) fn positions(&self) -> Vec<Position> {
        let later = self.revisions.iter().map(|(position, _)| *position);
        std::iter::once(self.before).chain(later).collect()
    }
}

#[cfg(test)]
mod tests {
    use archive::log::RunId;
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn the_number_and_the_size_are_limited_but_the_last_revision_stays() {
        for (size, expected) in [(1, 1000), (1 << 18, 4), ((1 << 20) + 1, 1)] {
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
