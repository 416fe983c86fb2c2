//! Copies the change log.
//!
//! Small pieces are copied at once, and deleted from the copy when their merged piece has arrived. A piece must agree
//! with the one in the copy that it overlaps, so a forged merge cannot replace genuine pieces.

use std::collections::{BTreeMap, BTreeSet};

use archive::{
    Error, Result,
    log::{self, Expired, PieceName, PieceReader, Position, Run, RunId, Step},
    store::{Span, Store},
};
use archive_reader::Catalog;
use bytes::Bytes;
use futures::{StreamExt, stream};
use jiff::{SignedDuration, Timestamp};

use super::{Copier, Summary, backup::put};
use crate::change_log::MERGED_SIZE;
use crate::clock::now;
use crate::cluster_archive::merged::{steps, without_false_merges, without_merged};
use crate::retention::bases;

const CONCURRENT_PIECES: usize = 4;
/// A piece is closed at 16 MiB, and its last revision has at most 32 MiB.
const LARGEST: u64 = 64 << 20;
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

impl Copier {
    pub(super) async fn pieces(
        &mut self,
        runs: &[Run],
        copied: Vec<Run>,
        done: &mut Summary,
    ) -> Result<()> {
        let mut copied: BTreeMap<_, _> = copied.into_iter().map(|run| (run.id, run)).collect();
        let mut outcome = Ok(());
        for run in runs {
            let there =
                copied.entry(run.id).or_insert(Run { id: run.id, info: None, pieces: Vec::new() });
            match self.run(run, there, done).await {
                // The next run would wait just as long.
                Err(error @ Error::Timeout(_)) => return Err(error),
                other => outcome = outcome.and(other),
            }
        }
        let Some(lock) = self.to.lock else { return outcome };
        let (mut settled, now): (Vec<_>, _) =
            (copied.into_values().map(|run| without_merged(run).0).collect(), now());
        for run in &mut settled {
            run.pieces.retain(|piece| now.duration_since(piece.modified) > SETTLED);
        }
        outcome.and(self.locks.extend(&self.to.store, &self.archive, &settled, lock, now).await)
    }

    async fn run(&self, run: &Run, there: &mut Run, done: &mut Summary) -> Result<()> {
        let (id, end) =
            (run.id, run.pieces.iter().map(|it| it.name.last).max().unwrap_or_default());
        let keys = self.from.store.keys();
        let key = self.from.store.key_of_run(&self.archive, id);
        if let Some(key) = key.filter(|key| !keys.is_empty() && !keys.contains(*key)) {
            done.lacks(
                end,
                Error::key_missing(format!("run {id} of the change log"), key).to_string(),
            );
            return Ok(());
        }
        let is_encrypted = self.from.store.is_encrypted(&self.archive, id);
        if !there.pieces.is_empty() && is_encrypted != self.to.store.is_encrypted(&self.archive, id)
        {
            done.lacks(
                end,
                format!(
                    "run {id} of the change log was not copied: only one store has it encrypted"
                ),
            );
            return Ok(());
        }
        if run.info.is_some() && there.info.is_none() {
            let key = self.from.store.stored_key(&id.info(&self.archive)?)?;
            let bytes = self.from.store.inner().get(&key, Span::ALL).await?.bytes(LARGEST).await?;
            put(&self.to, &key, bytes, self.to.lock_until(now())).await?;
        }
        // Without the key nothing shows that a merged piece holds its parts, so both are copied, and none is deleted.
        let is_readable = !is_encrypted || !keys.is_empty();
        let mut source = run.clone();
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
        let new = source.pieces.into_iter().map(|piece| piece.name);
        let new: Vec<_> = new
            .filter(|name| !(names.contains(name) || is_readable && merged.covers(name)))
            .collect();
        let have = &have;
        let copies = stream::iter(new)
            .map(|piece| async move { (piece, self.piece(id, piece, have).await) });
        let mut copies = copies.buffered(CONCURRENT_PIECES).boxed();
        while let Some((name, outcome)) = copies.next().await {
            match outcome {
                Ok(size) => {
                    done.pieces += 1;
                    there.pieces.push(log::Listed { name, size, modified: now() });
                }
                // It was merged meanwhile.
                Err(Failure::Store(Error::NotFound(_))) => {}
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
        let parts = there.pieces.iter().filter(|piece| merged.covers(&piece.name));
        let pieces: Vec<_> = parts.map(|piece| Step { piece: piece.name, run: id }).collect();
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
        let bytes = self.from.store.inner().get(&key, Span::ALL).await?.bytes(LARGEST).await?;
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
        let lock = self.to.lock_until(now()).filter(|_| size >= MERGED_SIZE || other.is_some());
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
        let bytes = log::read_piece(&self.to.store, &self.archive, &other).await?;
        // A damaged piece in the copy proves nothing.
        match position(other, bytes, common).await {
            Ok(copied) if copied != own => Err(Failure::Skipped(format!(
                "its changes differ from those of {} in the copy",
                other.piece
            ))),
            _ => Ok(()),
        }
    }

    /// Deletes expired pieces, except those that the next round would copy again.
    pub(super) async fn expire_pieces(
        &self,
        copied: &Catalog,
        runs: &[Run],
        first_runs: &[Run],
    ) -> Result<()> {
        let Some(keep) = self.keep_log else { return Ok(()) };
        let in_first: BTreeSet<_> = first_runs.iter().flat_map(steps).collect();
        let expired = |now: Timestamp| {
            let mut expired = log::expired(runs, &bases(copied, now), now, keep);
            expired.pieces.retain(|step| !in_first.contains(step));
            expired.runs.retain(|id| first_runs.iter().all(|run| run.id != *id));
            expired
        };
        // Reading the store's clock may need a write, so it is asked only if something seems to have expired.
        if expired(now()) == Expired::default() {
            return Ok(());
        }
        let present = log::now(&self.to.store, &self.archive, now()).await?;
        expired(present).delete(&self.to.store, &self.archive).await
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
