//! Tells the merged pieces of a change log from their parts.
//!
//! An empty piece's `last` is `first - 1`, so it covers no other piece.
//!
//! The sidecar merges many small pieces, the *parts*, into one piece, and deletes the parts later. Until then, a
//! listing has both.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use archive::Result;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, Listed, PieceName, PieceReader, Run, Step};
use archive::listing::inventory::Usability;
use archive::stores::Store;
use bytes::Bytes;

/// Removes the parts from a run, judging by names alone. Returns the remaining run, and the names of the parts sorted
/// by their first revisions. Empty pieces stay, because names do not show whether a merged piece has their times.
pub(crate) fn without_merged(mut run: Run) -> (Run, Vec<PieceName>) {
    // This order puts a merged piece before its parts. Of two pieces with the same revisions, the later stays: it was
    // merged from the other one and the empty pieces after it.
    run.pieces.sort_unstable_by_key(|piece| {
        (piece.name.first, Reverse((piece.name.last, piece.name.time)))
    });
    let mut parts = Vec::new();
    let mut covered_until = 0;
    run.pieces.retain(|Listed { name, .. }| {
        let is_part = name.last <= covered_until && !name.is_empty();
        if is_part {
            parts.push(*name);
        }
        covered_until = covered_until.max(name.last);
        !is_part
    });
    run.pieces.sort_unstable();
    (run, parts)
}

/// Reads each merged piece whose parts are still listed, and removes it from the run unless it is intact. Otherwise a
/// damaged or forged piece would take the place of good parts.
///
/// The pieces in `verified` are not read again, and those that prove intact are added to it.
pub(crate) async fn without_false_merges(
    store: &dyn Store,
    archive: &ArchivePath,
    mut run: Run,
    verified: &mut BTreeSet<Step>,
) -> Result<Run> {
    // Removing a piece uncovers its parts, which may be merged pieces themselves.
    loop {
        let (without_parts, parts) = without_merged(run.clone());
        let steps = without_parts
            .pieces
            .iter()
            .map(|piece| Step { piece: piece.name, run: without_parts.id });
        let unverified: Vec<_> = steps
            .filter(|step| contains_a_part(&step.piece, &parts) && !verified.contains(step))
            .collect();
        if unverified.is_empty() {
            return Ok(run);
        }
        for step in unverified {
            let is_good = match log::read_piece(store, archive, &step).await {
                Ok(bytes) => is_whole(step, bytes).await,
                // The error concerns only this object, not the whole store.
                Err(error) if Usability::of(&error).is_some() => false,
                Err(error) => return Err(error),
            };
            if is_good {
                verified.insert(step);
            } else {
                run.pieces.retain(|piece| piece.name != step.piece);
            }
        }
    }
}

/// Whether one of `parts`, which are sorted by their first revisions, begins within the revisions of `piece`.
fn contains_a_part(piece: &PieceName, parts: &[PieceName]) -> bool {
    let next = parts.partition_point(|part| part.first < piece.first);
    parts.get(next).is_some_and(|part| part.first <= piece.last)
}

/// Whether `bytes` decode to their end as the piece that `step` names.
pub(crate) async fn is_whole(step: Step, bytes: Bytes) -> bool {
    let read = move || -> log::Result<()> {
        let mut piece = PieceReader::open(step.run, step.piece, &bytes[..])?;
        while piece.next()?.is_some() {}
        Ok(())
    };
    tokio::task::spawn_blocking(read).await.is_ok_and(|read| read.is_ok())
}

/// All pieces of a run.
pub(crate) fn steps(run: &Run) -> impl Iterator<Item = Step> {
    run.pieces.iter().map(|piece| Step { piece: piece.name, run: run.id })
}
