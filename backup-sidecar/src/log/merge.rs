//! Makes one piece of many small ones, so that a restore reads few objects.
//!
//! Each byte is read back once. A kill between the large piece and the deletion of the small ones leaves both, which does no
//! harm: where pieces overlap, the one that reaches furthest is taken. The next merge deletes the small ones.

use std::cmp::Reverse;

use archive::{
    Error,
    key::Key,
    layout::ArchivePath,
    log::{self, Listed, PieceReader, Position, Run, RunId, Writer, compress},
    store::{Put, Span, Store},
};
use jiff::{SignedDuration, Timestamp};

/// A piece that reaches over so much time, or is so large in the store, was merged already.
const MERGED_TIME: SignedDuration = SignedDuration::from_mins(5);
const MERGED_SIZE: u64 = 1 << 20;
/// A merged piece is closed when it has so many bytes, before compression: they are in memory.
const LARGEST: usize = 16 << 20;
/// The largest piece that is read: one revision may have 32 MiB.
const LARGEST_READ: u64 = 40 << 20;

/// The small pieces of a run that follow each other without a gap, in groups of two or more.
pub(super) fn plan(run: &Run) -> Vec<Vec<Listed>> {
    let (mut groups, mut group) = (Vec::new(), Vec::<Listed>::new());
    let (mut time, mut end) = (run.id.start(), 0);
    for listed in &run.pieces {
        // A kill has left it beside the merged one.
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

/// Deletes the pieces that a kill has left beside the merged one, and gives the run without them.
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

/// Merges one group. Gives the number of pieces that are gone.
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
        // The time of a piece without marks of its own.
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
        // All others have no changes. The first and the last of such pieces stay: they show that nothing changed in between.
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
