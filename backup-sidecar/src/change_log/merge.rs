//! Merges many small pieces into one, so that a restore reads few objects.
//!
//! Each byte is read back once. A kill after the merged piece is written can leave the small pieces behind. That is
//! harmless: among overlapping pieces, readers take the one that reaches furthest. The next merge deletes the small
//! ones. A bucket's default retention leaves all small pieces behind for days, so they must cost no requests later.

use archive::Error;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{
    self, CLOCK_TOLERANCE, Listed, PieceName, PieceReader, Position, Run, RunId, Step, Writer,
    compress,
};
use archive::stores::{Put, Store};
use jiff::{SignedDuration, Timestamp};

/// A piece that spans this much time, or has this stored size, counts as already merged.
const MERGED_TIME: SignedDuration = SignedDuration::from_mins(5);
pub(crate) const MERGED_SIZE: u64 = 1 << 20;
/// Pieces without changes that span this much time are a group of their own. They were thinned out in an earlier
/// round, so only a lock leaves many of them.
const IDLE_TIME: SignedDuration = SignedDuration::from_mins(20);
/// A merged piece is closed at this uncompressed size, because the piece is built in memory.
const LARGEST: usize = 16 << 20;

/// The small pieces of a run that follow each other without a gap, in groups of two or more.
pub(super) fn plan(run: &Run) -> Vec<Vec<Listed>> {
    let (mut groups, mut group) = (Vec::new(), Vec::<Listed>::new());
    let mut time = run.id.start();
    for listed in uncovered(run) {
        let span = listed.name.time.duration_since(time);
        let is_small = span < MERGED_TIME && listed.size < MERGED_SIZE;
        let follows = group.last().is_none_or(|last| listed.name.first == last.name.last + 1);
        let was_idle = group.first().zip(group.last()).is_some_and(|(first, last)| {
            first.name.first > last.name.last
                && last.name.time.duration_since(first.name.time) >= IDLE_TIME
        });
        // The merged piece would be named after the time before the jump, and hide it.
        let went_back = !listed.name.is_empty() && span < -CLOCK_TOLERANCE;
        if !is_small || !follows || was_idle || went_back {
            groups.push(std::mem::take(&mut group));
        }
        if is_small {
            group.push(*listed);
        }
        time = if went_back { listed.name.time } else { listed.name.time.max(time) };
    }
    groups.push(group);
    groups.retain(|group| group.len() > 1);
    groups
}

/// The pieces of a run, except those that an earlier merge has left beside the merged piece.
pub(super) fn uncovered(run: &Run) -> impl Iterator<Item = &Listed> {
    let mut end = 0;
    run.pieces.iter().filter(move |Listed { name, .. }| {
        let is_covered = name.last < end || name.last == end && !name.is_empty();
        end = end.max(name.last);
        !is_covered
    })
}

/// The pieces that are no longer needed if a merge would only give `whole`, one of the parts. The other parts have no
/// changes then. The first and the last empty piece stay: they prove that nothing changed between them.
fn surplus(parts: &[PieceName], whole: PieceName) -> Vec<PieceName> {
    let mut others: Vec<_> = parts.iter().copied().filter(|part| *part != whole).collect();
    others.truncate(others.len().saturating_sub(usize::from(!whole.is_empty())));
    others.into_iter().skip(1).collect()
}

/// Merges one group. Returns the pieces that are no longer needed, which the caller deletes.
pub(super) async fn merge(
    store: &dyn Store,
    archive: &ArchivePath,
    run: RunId,
    group: &[Listed],
    lock_until: Option<Timestamp>,
) -> log::Result<Vec<PieceName>> {
    let names: Vec<_> = group.iter().map(|listed| listed.name).collect();
    let bounds = names.first().zip(names.last()).map(|(first, last)| (first.first, last.last));
    let latest = names.iter().map(|name| name.time).max();
    let is_whole = |it: &&PieceName| Some((it.first, it.last)) == bounds && Some(it.time) == latest;
    if let Some(whole) = names.iter().find(is_whole) {
        return Ok(surplus(&names, *whole));
    }
    let (mut merging, mut gone) = (None, Vec::new());
    for listed in group {
        let bytes = log::read_piece(store, archive, &Step { piece: listed.name, run }).await?;
        let mut piece = PieceReader::open(run, listed.name, &bytes[..])?;
        let merged = merging.get_or_insert_with(|| Merging::new(run, &piece, listed));
        if merged.writer.last() != piece.position() {
            let revision = merged.writer.last().revision;
            let piece = run.piece(archive, &listed.name)?.to_string();
            return Err(log::Error::OtherHistory { piece, revision });
        }
        while let Some(entry) = piece.next()? {
            merged.writer.add(&entry)?;
        }
        merged.parts.push(listed.name);
        if merged.writer.size() >= LARGEST {
            gone.extend(finish(store, archive, run, merging.take(), lock_until).await?);
        }
    }
    gone.extend(finish(store, archive, run, merging, lock_until).await?);
    Ok(gone)
}

/// The large piece, and the names of the small ones.
struct Merging {
    writer: Writer,
    parts: Vec<PieceName>,
}

impl Merging {
    fn new(run: RunId, first: &PieceReader<&[u8]>, listed: &Listed) -> Self {
        let from: Position = first.position();
        // This time is used if the merged piece has no marks.
        let time = listed.name.time;
        Self { writer: Writer::new(run, first.etcd_cluster(), from, time), parts: Vec::new() }
    }
}

async fn finish(
    store: &dyn Store,
    archive: &ArchivePath,
    run: RunId,
    merging: Option<Merging>,
    lock_until: Option<Timestamp>,
) -> log::Result<Vec<PieceName>> {
    let Some(Merging { writer, parts }) = merging.filter(|merging| merging.parts.len() > 1) else {
        return Ok(Vec::new());
    };
    let piece = writer.finish()?;
    if parts.contains(&piece.name) {
        return Ok(surplus(&parts, piece.name));
    }
    let (step, bytes) = (Step { piece: piece.name, run }, compress(piece.raw).await?);
    if log::write_piece(store, archive, &step, bytes, lock_until).await? == Put::AlreadyThere {
        return Err(Error::AlreadyExists(run.piece(archive, &step.piece)?.to_string()).into());
    }
    fault::point("mid-merge");
    Ok(parts)
}

#[cfg(test)]
pub(super) mod tests;
