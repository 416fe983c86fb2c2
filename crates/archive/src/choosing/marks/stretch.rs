//! Splits a change log wherever the writer's clock went back, so that each part can be searched by time.

use std::cmp::Reverse;

use jiff::{SignedDuration, Timestamp};

use crate::formats::log::{Listed, Run};

/// The longest time that a piece is assumed to span, because its name only shows its end. The writer merges its small
/// pieces every ten minutes.
const LONGEST_PIECE: SignedDuration = SignedDuration::from_mins(20);

/// Pieces of one run in the order of their revisions, whose times never decrease. Not empty.
pub(super) struct Stretch<'a> {
    pub(super) run: &'a Run,
    pub(super) pieces: Vec<&'a Listed>,
    /// No mark is expected before this time.
    pub(super) begin: Timestamp,
}

/// Returns the stretches of all runs, sorted by `begin`.
pub(super) fn all(runs: &[Run]) -> Vec<Stretch<'_>> {
    let mut stretches = Vec::new();
    for run in runs {
        let pieces = in_order(run);
        let ascending = pieces.chunk_by(|piece, next| piece.name.time <= next.name.time);
        for (index, pieces) in ascending.enumerate() {
            let Some(first) = pieces.first() else { continue };
            let mut begin = first.name.time.checked_sub(LONGEST_PIECE).unwrap_or(Timestamp::MIN);
            // A run's first stretch may have marks from the start of the run on.
            if index == 0 {
                begin = begin.min(run.id.start());
            }
            stretches.push(Stretch { run, pieces: pieces.to_vec(), begin });
        }
    }
    stretches.sort_by_key(|stretch| stretch.begin);
    stretches
}

/// Sorts the pieces of a run by revision, and leaves out those that a merged piece covers. Such pieces remain if the
/// writer was killed before it had deleted them.
fn in_order(run: &Run) -> Vec<&Listed> {
    let (mut empty, mut pieces): (Vec<&Listed>, Vec<&Listed>) =
        run.pieces.iter().partition(|listed| listed.name.is_empty());
    // Of the pieces that start at one revision, the longest comes first, so a merged piece precedes its parts.
    pieces.sort_unstable_by_key(|piece| {
        (piece.name.first, Reverse((piece.name.last, piece.name.time)))
    });
    let mut covered_until = 0;
    pieces.retain(|listed| {
        let is_covered = listed.name.last <= covered_until;
        covered_until = covered_until.max(listed.name.last);
        !is_covered
    });
    // An empty piece is covered if a merged piece spans it, and so has both its revision and a later one.
    empty.retain(|listed| {
        let revision = listed.name.last;
        let ends_later = pieces.get(pieces.partition_point(|piece| piece.name.last <= revision));
        let is_covered = ends_later.is_some_and(|piece| piece.name.first <= revision);
        !is_covered
    });
    pieces.append(&mut empty);
    // An empty piece follows the piece whose changes led to its revision.
    pieces.sort_unstable_by_key(|piece| (piece.name.last, piece.name.is_empty(), piece.name.time));
    pieces
}
