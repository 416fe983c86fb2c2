//! Tells merged pieces of a change log from their parts.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use archive::{
    Result,
    inventory::Usability,
    layout::ArchivePath,
    log::{self, Listed, PieceName, PieceReader, Run, Step},
    store::Store,
};
use bytes::Bytes;

/// Splits off the pieces with changes that a merged piece contains. Returns the run without them, and their names.
pub(crate) fn without_merged(mut run: Run) -> (Run, Vec<PieceName>) {
    // A merged piece comes before its parts.
    run.pieces.sort_unstable_by_key(|it| (it.name.first, Reverse((it.name.last, it.name.time))));
    let (mut merged, mut end) = (Vec::new(), 0);
    run.pieces.retain(|Listed { name, .. }| {
        let is_merged = name.last <= end && !name.is_empty();
        merged.extend(is_merged.then_some(*name));
        end = end.max(name.last);
        !is_merged
    });
    run.pieces.sort_unstable();
    (run, merged)
}

/// Leaves out the pieces that only claim by their names to contain others, so that a damaged or planted piece takes no
/// good one's place. The pieces in `whole` are not read, and it gains those that were found whole.
pub(crate) async fn without_false_merges(
    store: &dyn Store,
    archive: &ArchivePath,
    mut run: Run,
    whole: &mut BTreeSet<Step>,
) -> Result<Run> {
    loop {
        let (outer, parts) = without_merged(run.clone());
        let has_part = |it: &PieceName| {
            parts
                .get(parts.partition_point(|part| part.first < it.first))
                .is_some_and(|part| part.first <= it.last)
        };
        let steps = outer.pieces.iter().map(|it| Step { piece: it.name, run: outer.id });
        let unread: Vec<_> =
            steps.filter(|it| has_part(&it.piece) && !whole.contains(it)).collect();
        if unread.is_empty() {
            return Ok(run);
        }
        for step in unread {
            let is_good = match log::read_piece(store, archive, &step).await {
                Ok(bytes) => is_whole(step, bytes).await,
                Err(error) if Usability::of(&error).is_some() => false,
                Err(error) => return Err(error),
            };
            if is_good {
                whole.insert(step);
            } else {
                run.pieces.retain(|it| it.name != step.piece);
            }
        }
    }
}

/// Whether these bytes are that piece, undamaged.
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
    run.pieces.iter().map(|it| Step { piece: it.name, run: run.id })
}
