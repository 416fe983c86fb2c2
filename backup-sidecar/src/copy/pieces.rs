//! Copies the change log.
//!
//! Small pieces are copied at once, and deleted from the copy when their merged piece has arrived. A piece must agree
//! with the one in the copy that it overlaps, so a forged merge cannot replace genuine pieces.
//!
//! No piece is deleted while the first store has it, because a round without the key would copy it again.

use std::collections::{BTreeMap, BTreeSet};

use archive::deleting::log::Expired;
use archive::formats::log::{
    self, MAX_PIECE_SIZE, PieceName, PieceReader, Position, Run, RunId, Step,
};
use archive::listing::inventory::{Contents, Obstacle, StoredRun, Usability};
use archive::stores::{Span, Store};
use archive::{Error, Result};
use archive_reader::Inventory;
use bytes::Bytes;
use futures::{StreamExt, stream};
use jiff::SignedDuration;
use tokio::sync::Semaphore;

use super::{Copier, Summary, objects::put};
use crate::change_log::MERGED_SIZE;
use crate::cluster_archive::merged::{steps, without_false_merges, without_merged};

/// Each crash leaves a run, which may have only one piece.
const CONCURRENT_RUNS: usize = 8;
/// In all runs together. A small piece waits mostly for the store's answers.
const CONCURRENT_PIECES: usize = 16;
/// A piece is held in memory, so one of more than this size counts as [`WEIGHT_OF_LARGE`] pieces.
const SMALL: u64 = 256 << 10;
const WEIGHT_OF_LARGE: u32 = 4;
/// No merge replaces a piece of this age any more, so it is locked.
const SETTLED: SignedDuration = SignedDuration::from_mins(25);

/// Why a piece was not copied.
enum Failure {
    /// The piece is bad; a later round would find the same.
    Skipped(String),
    Store(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Store(error)
    }
}

impl Failure {
    /// A piece that cannot be read must not stop the others.
    fn of_read(error: Error) -> Self {
        if Usability::of(&error).is_some_and(Usability::is_unread) {
            Self::Skipped(error.to_string())
        } else {
            Self::Store(error)
        }
    }
}

impl Copier {
    pub(super) async fn pieces(
        &mut self,
        first: &Inventory,
        copied: &Inventory,
        done: &mut Summary,
    ) -> Result<()> {
        let empty = Contents::default();
        let first = first.archives.get(&self.archive).unwrap_or(&empty);
        let copied = copied.archives.get(&self.archive).unwrap_or(&empty);
        let listed = first.signed_runs().flat_map(|stored| &stored.run.pieces);
        done.logged_until = listed.map(|piece| piece.name.time).max();
        let mut runs: BTreeMap<_, _> =
            copied.listed_runs().into_iter().map(|run| (run.id, run)).collect();
        let targets: BTreeMap<_, _> = copied.signed_runs().map(|it| (it.run.id, it)).collect();
        let (this, room, mut outcome) = (&*self, &Semaphore::new(CONCURRENT_PIECES), Ok(()));
        let all = first.signed_runs().map(|source| {
            let (id, mut part) = (source.run.id, Summary::default());
            let target = targets.get(&id).copied();
            let mut there = runs.remove(&id).unwrap_or(Run { id, info: None, pieces: Vec::new() });
            Box::pin(async move {
                let result = match this.begin_run(source, target, &mut part).await {
                    Ok(true) => this.run(first, source, &mut there, room, &mut part).await,
                    other => other.map(drop),
                };
                (there, part, result)
            })
        });
        let mut finished = stream::iter(all.collect::<Vec<_>>()).buffered(CONCURRENT_RUNS);
        while let Some((there, part, result)) = finished.next().await {
            runs.insert(there.id, there);
            done.add(part);
            match result {
                // The next run would wait just as long.
                Err(error @ Error::Timeout(_)) => return Err(error),
                // The run has expired meanwhile.
                Err(Error::NotFound(_)) => done.vanished.extend([0]),
                other => outcome = outcome.and(other),
            }
        }
        drop(finished);
        let Some(lock) = self.to.lock else { return outcome };
        let now = self.to.clock.now();
        let mut settled: Vec<_> = runs.into_values().map(|run| without_merged(run).0).collect();
        for run in &mut settled {
            run.pieces.retain(|piece| now.duration_since(piece.modified) > SETTLED);
        }
        outcome.and(self.locks.extend(&self.to.store, &self.archive, &settled, lock, now).await)
    }

    /// Copies a piece without changes, which overlaps no other piece and so needs no listing. Returns whether that
    /// worked; a round finds out why not.
    pub(crate) async fn empty_piece(&self, step: Step) -> bool {
        step.piece.is_empty() && self.piece(step.run, step.piece, &[]).await.is_ok()
    }

    /// Copies the `run.json` unless the copy has it. Returns whether the run's pieces can be copied.
    async fn begin_run(
        &self,
        source: &StoredRun,
        target: Option<&StoredRun>,
        done: &mut Summary,
    ) -> Result<bool> {
        let id = source.run.id;
        let end = source.run.pieces.iter().map(|it| it.name.last).max().unwrap_or_default();
        if let (Usability::Unreadable(Obstacle::KeyMissing), Some(key)) =
            (source.usability, source.key)
        {
            let error = Error::key_missing(format!("run {id} of the change log"), key);
            done.lacks(end, error.to_string());
            return Ok(false);
        }
        if target
            .is_some_and(|it| !it.run.pieces.is_empty() && it.is_encrypted != source.is_encrypted)
        {
            let why = "only one store has it encrypted";
            done.lacks(end, format!("run {id} of the change log was not copied: {why}"));
            return Ok(false);
        }
        let is_there =
            |it: &StoredRun| it.info_state == Usability::Usable || it.info_state.is_unread();
        if target.is_some_and(is_there) {
            return Ok(true);
        }
        match source.info_state {
            Usability::Usable => {
                let key = self.from.store.stored_key(&id.info(&self.archive)?)?;
                let reading = self.from.store.inner().get(&key, Span::ALL).await?;
                put(&self.to, &key, reading.bytes(MAX_PIECE_SIZE).await?, self.to.new_lock())
                    .await?;
            }
            Usability::Unreadable(_) | Usability::Unsigned | Usability::Damaged => {
                done.skipped.push(format!("{id}/run.json was not copied: it cannot be read"));
            }
            // The pieces repeat most of it.
            Usability::Incomplete => {}
        }
        Ok(true)
    }

    async fn run(
        &self,
        first: &Contents,
        stored: &StoredRun,
        there: &mut Run,
        room: &Semaphore,
        done: &mut Summary,
    ) -> Result<()> {
        let id = stored.run.id;
        // Without the key nothing shows that a merged piece holds its parts, so both are copied, and none is deleted.
        let is_readable = !stored.is_encrypted || !self.from.store.keys().is_empty();
        let mut source = stored.as_listed();
        if is_readable {
            // A round without the key may have copied a false merge.
            let (store, unread) = (&self.to.store, &mut BTreeSet::new());
            *there = without_false_merges(store, &self.archive, there.clone(), unread).await?;
            let mut whole = steps(there).collect();
            source = without_merged(
                without_false_merges(&self.from.store, &self.archive, source, &mut whole).await?,
            )
            .0;
        }
        let have: Vec<_> = there.pieces.iter().map(|piece| piece.name).collect();
        let (names, merged) = (have.iter().collect::<BTreeSet<_>>(), Merged::of(there));
        // Names do not show whether a piece has the marks of an empty one before it, so empty ones are always copied.
        let is_covered = |name: &PieceName| is_readable && !name.is_empty() && merged.covers(name);
        let mut new = source.pieces;
        new.retain(|piece| !names.contains(&piece.name) && !is_covered(&piece.name));
        let have = &have;
        let copies = stream::iter(new).map(|log::Listed { name, size, .. }| async move {
            let _room = room.acquire_many(if size > SMALL { WEIGHT_OF_LARGE } else { 1 }).await;
            (name, self.piece(id, name, have).await)
        });
        let mut copies = copies.buffered(CONCURRENT_PIECES).boxed();
        while let Some((name, outcome)) = copies.next().await {
            match outcome {
                Ok(size) => {
                    done.pieces += 1;
                    there.pieces.push(log::Listed { name, size, modified: self.to.clock.now() });
                    let step = Step { piece: name, run: id };
                    // It was copied unchecked, so it is as damaged as the original.
                    if !is_readable && first.damaged_pieces.contains(&step) {
                        log::damage::record(&self.to.store, &self.archive, &step).await?;
                    }
                }
                // It was merged or has expired meanwhile.
                Err(Failure::Store(Error::NotFound(_))) => done.vanished.extend([name.first]),
                Err(Failure::Store(error @ Error::Damaged { .. })) => {
                    done.lacks(name.last, error.to_string());
                }
                Err(Failure::Store(error)) => return Err(error),
                Err(Failure::Skipped(why)) => {
                    done.lacks(name.last, format!("{id}/{name} was not copied: {why}"));
                }
            }
        }
        if !is_readable {
            return Ok(());
        }
        let merged = Merged::of(there);
        let parts = steps(there).filter(|step| merged.covers(&step.piece) && !first.has(step));
        let pieces = parts.collect();
        there.pieces.retain(|piece| !merged.covers(&piece.name));
        Expired { pieces, runs: Vec::new() }.delete(&self.to.store, &self.archive).await
    }

    /// Returns the stored size. `have` are the run's pieces in the copy.
    async fn piece(
        &self,
        run: RunId,
        piece: PieceName,
        have: &[PieceName],
    ) -> Result<u64, Failure> {
        let key = self.from.store.stored_key(&run.piece(&self.archive, &piece)?)?;
        let reading = self.from.store.inner().get(&key, Span::ALL).await;
        let bytes = reading.map_err(Failure::of_read)?.bytes(MAX_PIECE_SIZE).await?;
        let overlaps =
            |it: &&PieceName| !it.is_empty() && it.first <= piece.last && it.last >= piece.first;
        let other =
            have.iter().filter(overlaps).max_by_key(|it| it.last).filter(|_| !piece.is_empty());
        match self.from.store.decode(&key, bytes.clone()).await {
            Ok(plain) => self.check(Step { piece, run }, plain, other.copied()).await?,
            Err(error) if !error.is_unread() => return Err(error.into()),
            Err(_) if self.from.store.keys().is_empty() => {}
            Err(error) => return Err(Failure::Skipped(error.to_string())),
        }
        let size = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        // As in the first store, small pieces are not locked, because most are merged soon.
        let lock = self.to.new_lock().filter(|_| size >= MERGED_SIZE || other.is_some());
        put(&self.to, &key, bytes, lock).await?;
        fault::point("copy-after-piece");
        Ok(size)
    }

    /// Reads a piece to its end, and compares it with the piece `other` in the copy.
    async fn check(
        &self,
        step: Step,
        plain: Bytes,
        other: Option<PieceName>,
    ) -> Result<(), Failure> {
        let common = other.map_or(step.piece.last, |other| other.last.min(step.piece.last));
        let own = position(step, plain, common)
            .await
            .map_err(|error| Failure::Skipped(error.to_string()))?;
        let Some(other) = other.map(|piece| Step { piece, ..step }) else { return Ok(()) };
        let bytes = log::read_piece(&self.to.store, &self.archive, &other).await;
        let bytes = bytes.map_err(Failure::of_read)?;
        // A damaged piece in the copy proves nothing.
        match position(other, bytes, common).await {
            Ok(copied) if copied != own => Err(Failure::Skipped(format!(
                "its changes differ from those of {} in the copy",
                other.piece
            ))),
            _ => Ok(()),
        }
    }
}

/// The pieces of a run that are not part of a larger one, in order.
struct Merged(Vec<PieceName>);

impl Merged {
    fn of(run: &Run) -> Self {
        let names = without_merged(run.clone()).0.pieces.into_iter().map(|piece| piece.name);
        Self(names.filter(|name| !name.is_empty()).collect())
    }

    /// Whether another piece has all changes and time marks of this one.
    fn covers(&self, part: &PieceName) -> bool {
        let before = self.0.get(..self.0.partition_point(|it| it.first <= part.first));
        before.and_then(<[_]>::last).is_some_and(|whole| {
            whole != part && whole.last >= part.last && whole.time >= part.time
        })
    }
}

/// Verifies a piece, and returns its position after a revision.
async fn position(step: Step, bytes: Bytes, revision: u64) -> log::Result<Option<Position>> {
    let read = move || {
        let (mut piece, mut found) = (PieceReader::open(step.run, step.piece, &bytes[..])?, None);
        while piece.next()?.is_some() {
            found = found.or(Some(piece.position()).filter(|at| at.revision == revision));
        }
        Ok(found)
    };
    let crashed = |error: tokio::task::JoinError| Error::Other {
        what: "checking a piece".into(),
        detail: error.to_string(),
    };
    tokio::task::spawn_blocking(read).await.map_err(crashed)?
}
