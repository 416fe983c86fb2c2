//! Recognizes the revisions that a restore has skipped.

use std::ops::RangeInclusive;

use api::restore::REVISION_JUMP;

/// Whether the distance between these revisions comes from the jump of a restore, and not from writes.
pub(crate) fn has_jumped(before: u64, after: u64) -> bool {
    after.saturating_sub(before) > REVISION_JUMP / 2
}

/// Whether these revisions, which follow the last stored one, are exactly those that a restore skips. Any other number
/// may include writes.
pub(crate) fn never_existed(revisions: &RangeInclusive<u64>) -> bool {
    revisions.start().checked_add(REVISION_JUMP - 1) == Some(*revisions.end())
}
