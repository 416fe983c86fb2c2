//! Merges many small pieces into one, so that a restore reads few objects.
//!
//! Each byte is read back once. A kill after the merged piece is written can leave the small pieces behind. That is
//! harmless: among overlapping pieces, readers take the one that reaches furthest. The next merge deletes the small
//! ones.

use std::cmp::Reverse;

use archive::{
    Error,
    key::Key,
    layout::ArchivePath,
    log::{self, Listed, PieceReader, Position, Run, RunId, Writer, compress},
    store::{Put, Span, Store},
};
use jiff::{SignedDuration, Timestamp};

/// A piece that spans this much time, or has this stored size, counts as already merged.
const MERGED_TIME: SignedDuration = SignedDuration::from_mins(5);
const MERGED_SIZE: u64 = 1 << 20;
/// A merged piece is closed at this uncompressed size, because the piece is built in memory.
const LARGEST: usize = 16 << 20;
/// The largest piece that is read: one revision may have 32 MiB.
const LARGEST_READ: u64 = 40 << 20;

/// The small pieces of a run that follow each other without a gap, in groups of two or more.
pub(super) fn plan(run: &Run) -> Vec<Vec<Listed>> {
    let (mut groups, mut group) = (Vec::new(), Vec::<Listed>::new());
    let (mut time, mut end) = (run.id.start(), 0);
    for listed in &run.pieces {
        // Skip a piece that an interrupted merge has left beside the merged piece.
        if listed.name.last < end || listed.name.last == end && !listed.name.is_empty() {
            continue;
        }
        end = listed.name.last;
        let span = listed.name.time.duration_since(time);
        let is_small = span < MERGED_TIME && listed.size < MERGED_SIZE;
        let follows = group.last().is_none_or(|last| listed.name.first == last.name.last + 1);
        if !is_small || !follows {
            groups.push(std::mem::take(&mut group));
        }
        if is_small {
            group.push(*listed);
        }
        time = listed.name.time.max(time);
    }
    groups.push(group);
    groups.retain(|group| group.len() > 1);
    groups
}

/// Deletes the pieces that an interrupted merge has left behind. Returns the run without them.
pub(super) async fn delete_merged(
    store: &dyn Store,
    archive: &ArchivePath,
    run: &Run,
) -> log::Result<Run> {
    let (mut pieces, mut keys, mut end) = (run.pieces.clone(), Vec::new(), 0);
    // A merged piece comes before its parts.
    pieces.sort_unstable_by_key(|it| (it.name.first, Reverse((it.name.last, it.name.time))));
    let mut left = Vec::new();
    for piece in pieces {
        if piece.name.last <= end && !piece.name.is_empty() {
            keys.push(run.id.piece(archive, &piece.name)?);
        } else {
            end = end.max(piece.name.last);
            left.push(piece);
        }
    }
    log::delete(store, &keys).await?;
    left.sort_unstable();
    Ok(Run { pieces: left, ..run.clone() })
}

/// Merges one group. Returns the number of deleted pieces.
pub(super) async fn merge(
    store: &dyn Store,
    archive: &ArchivePath,
    run: RunId,
    group: &[Listed],
    lock_until: Option<Timestamp>,
) -> log::Result<usize> {
    let (mut merging, mut gone) = (None, 0);
    for listed in group {
        let key = run.piece(archive, &listed.name)?;
        let bytes = store.get(&key, Span::ALL).await?.bytes(LARGEST_READ).await?;
        let mut piece = PieceReader::open(run, listed.name, &bytes[..])?;
        let merged = merging.get_or_insert_with(|| Merging::new(run, &piece, listed));
        if merged.writer.last() != piece.position() {
            let revision = merged.writer.last().revision;
            return Err(log::Error::OtherHistory { piece: key.to_string(), revision });
        }
        while let Some(entry) = piece.next()? {
            merged.writer.add(&entry)?;
        }
        merged.parts.push(key);
        if merged.writer.size() >= LARGEST {
            gone += finish(store, archive, run, merging.take(), lock_until).await?;
        }
    }
    Ok(gone + finish(store, archive, run, merging, lock_until).await?)
}

/// The large piece, and the keys of the small ones.
struct Merging {
    writer: Writer,
    parts: Vec<Key>,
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
) -> log::Result<usize> {
    let Some(Merging { writer, mut parts }) = merging.filter(|merging| merging.parts.len() > 1)
    else {
        return Ok(0);
    };
    let piece = writer.finish()?;
    let key = run.piece(archive, &piece.name)?;
    if parts.contains(&key) {
        // The merged piece equals one part, so the other parts have no changes. Keep the first and the last empty
        // piece: they prove that nothing changed between them.
        parts.retain(|part| *part != key);
        parts.truncate(parts.len().saturating_sub(usize::from(!piece.name.is_empty())));
        parts = parts.into_iter().skip(1).collect();
    } else {
        let put = store.put_if_absent(&key, compress(piece.raw).await?, lock_until).await?;
        if put == Put::AlreadyThere {
            return Err(Error::AlreadyExists(key.to_string()).into());
        }
    }
    fault::point("mid-merge");
    store.delete_many(&parts).await.into_iter().collect::<archive::Result<()>>()?;
    Ok(parts.len())
}

#[cfg(test)]
pub(super) mod tests;
