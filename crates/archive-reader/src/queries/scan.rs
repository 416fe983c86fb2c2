//! Reads the changes of some keys from the change log, in order and with their times.
//!
//! A piece is verified only at its end, and a change is dated by a later mark, which may be in a later piece. So the
//! selected changes of a piece wait in memory. If they are too many, the piece is read a second time instead.

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZero;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::mpsc;
use std::thread;

use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, Entry, Run, Step};
use archive::formats::manifest::EtcdId;
use archive::restoring::pieces::Pieces;
use jiff::Timestamp;
use snapshot::Record;

use crate::base::error::{Error, Result};
use crate::base::key::Selection;
use crate::listing::reader::Reader;
use crate::restoring::database::log_error;

/// The bytes of one piece's changes that may wait in memory.
const BUDGET: usize = 4 << 20;
/// Pieces whose changes may wait for a mark in memory. A log that catches up writes many pieces without marks.
const WAITING: usize = 2;
/// Cores that read pieces.
const MOST_CORES: usize = 3;

/// What a scan looks for.
#[derive(Clone, Debug)]
pub(super) struct Wanted {
    pub selection: Selection,
    /// Without it, the values of the records are empty.
    pub with_values: bool,
}

impl Wanted {
    pub fn below(prefix: Vec<u8>) -> Self {
        Self { selection: Selection::new(Vec::new(), vec![prefix]), with_values: false }
    }

    pub fn key(key: &[u8], with_values: bool) -> Self {
        Self { selection: Selection::new(vec![key.to_vec()], Vec::new()), with_values }
    }
}

/// A piece that cannot be read.
#[derive(Clone, Debug)]
pub(super) struct Damage {
    pub revisions: RangeInclusive<u64>,
    pub problem: String,
}

impl Reader {
    /// Downloads the pieces with these revisions, which `runs` have without a gap.
    pub(super) async fn scan(
        &self,
        archive: &ArchivePath,
        etcd: EtcdId,
        runs: &[Run],
        wanted: RangeInclusive<u64>,
        folder: &Path,
    ) -> Result<Scan> {
        let (steps, log) = (steps(runs, &wanted), self.source.log(archive));
        let pieces =
            Pieces::download(&*log, steps.clone(), folder, etcd).await.map_err(log_error)?;
        Ok(Scan { pieces, steps, wanted })
    }
}

/// The pieces with these revisions, and with the marks that date them.
pub(super) fn steps(runs: &[Run], wanted: &RangeInclusive<u64>) -> Vec<Step> {
    let (first, last) = (*wanted.start(), *wanted.end());
    let mut steps = log::path(runs, first.saturating_sub(1), last).unwrap_or_default();
    // The mark of a piece's last changes is in the next piece, which may have nothing else.
    let all = runs
        .iter()
        .flat_map(|run| run.pieces.iter().map(|it| Step { piece: it.name, run: run.id }));
    let mut following = BTreeMap::new();
    for step in all.filter(|step| step.piece.is_empty()) {
        following.entry((step.run, step.piece.last)).or_insert(step);
    }
    let marks: Vec<_> =
        steps.iter().filter_map(|it| following.get(&(it.run, it.piece.last))).collect();
    let end = steps.last().map(|step| step.piece.last);
    let next = end.and_then(|end| log::path(runs, end, end.saturating_add(1)).ok());
    steps.extend(marks.into_iter().copied().chain(next.into_iter().flatten()));
    steps.sort_by_key(|step| (step.piece.last, step.piece.is_empty()));
    steps
}

/// Downloaded pieces, in order.
pub(super) struct Scan {
    pub pieces: Pieces,
    pub steps: Vec<Step>,
    pub wanted: RangeInclusive<u64>,
}

/// The time of the first mark at each revision.
type Marks = BTreeMap<u64, Timestamp>;

/// A piece, and the revisions that are taken from it. Pieces may overlap.
#[derive(Clone)]
struct Share {
    step: Step,
    revisions: RangeInclusive<u64>,
}

/// The selected changes of a verified piece. `None` if they must be read again.
type Held = Option<Vec<Record>>;

impl Scan {
    /// Calls `emit` with each wanted change and its time, and returns the damaged pieces. Blocks.
    pub fn run(
        &self,
        wanted: &Wanted,
        mut emit: impl FnMut(Record, Timestamp) -> Result<()>,
    ) -> Result<Vec<Damage>> {
        let (mut marks, mut damaged) = (Marks::new(), Vec::new());
        let mut waiting = VecDeque::<(Share, Held)>::new();
        self.verify_all(wanted, |share, verified| {
            let last = share.step.piece.last;
            match verified {
                Err(error @ Error::Store(_)) => {
                    let revisions = share.step.piece.first..=last;
                    damaged.push(Damage { revisions, problem: error.to_string() });
                }
                verified => {
                    let (mut own, held) = verified?;
                    // Earlier pieces have the earlier marks.
                    own.append(&mut marks);
                    marks = own;
                    if held.as_ref().is_none_or(|records| !records.is_empty()) {
                        let has_room = waiting.len() < WAITING;
                        waiting.push_back((share, held.filter(|_| has_room)));
                    }
                }
            }
            let is_marked = |share: &Share| marks.range(share.step.piece.last..).next().is_some();
            while let Some((share, held)) = waiting.pop_front_if(|(share, _)| is_marked(share)) {
                self.emit(&share, held, wanted, &marks, &mut emit)?;
            }
            let oldest = waiting.front().map(|(share, _)| *share.revisions.start());
            marks = marks.split_off(&oldest.unwrap_or(last.saturating_add(1)));
            Ok(())
        })?;
        for (share, held) in waiting {
            self.emit(&share, held, wanted, &marks, &mut emit)?;
        }
        Ok(damaged)
    }

    /// Verifies several pieces at a time, and calls `take` with each in order.
    fn verify_all(
        &self,
        wanted: &Wanted,
        mut take: impl FnMut(Share, Result<(Marks, Held)>) -> Result<()>,
    ) -> Result<()> {
        // One more than there are cores, so that none is idle while the oldest piece is awaited.
        let threads = thread::available_parallelism().map_or(1, NonZero::get).min(MOST_CORES) + 1;
        let mut first = *self.wanted.start();
        let share = |&step: &Step| {
            let revisions = first..=*self.wanted.end();
            first = first.max(step.piece.last.saturating_add(1));
            Share { step, revisions }
        };
        let shares: Vec<_> = self.steps.iter().map(share).collect();
        thread::scope(|scope| {
            // The threads take turns, so their results arrive in order. Each holds one piece's changes.
            let mut results = Vec::new();
            for turn in 0..threads.min(shares.len()) {
                let (send, result) = mpsc::sync_channel(0);
                let mut own = shares.iter().skip(turn).step_by(threads);
                thread::Builder::new()
                    .spawn_scoped(scope, move || {
                        own.all(|share| send.send(self.verify(share, wanted)).is_ok())
                    })
                    .map_err(|error| Error::Stopped(format!("cannot start a thread: {error}")))?;
                results.push(result);
            }
            for (share, result) in shares.iter().zip(results.iter().cycle()) {
                let crashed = |_| Error::Stopped("reading the change log has crashed".to_owned());
                take(share.clone(), result.recv().map_err(crashed)?)?;
            }
            Ok(())
        })
    }

    fn verify(&self, share: &Share, wanted: &Wanted) -> Result<(Marks, Held)> {
        let (mut marks, mut records, mut size) = (Marks::new(), Vec::new(), 0_usize);
        let note = |mark: log::Mark| _ = marks.entry(mark.revision).or_insert(mark.answered);
        self.read(share, wanted, note, |record| {
            size += size_of::<Record>() + record.key.len() + record.value.len();
            records.extend((size <= BUDGET).then_some(record));
            Ok(())
        })?;
        Ok((marks, (size <= BUDGET).then_some(records)))
    }

    fn emit(
        &self,
        share: &Share,
        held: Held,
        wanted: &Wanted,
        marks: &Marks,
        emit: &mut impl FnMut(Record, Timestamp) -> Result<()>,
    ) -> Result<()> {
        let dated = |record: Record| {
            let mark = marks.range(record.mod_revision..).next();
            emit(record, mark.map_or(share.step.piece.time, |(_, time)| *time))
        };
        match held {
            Some(records) => records.into_iter().try_for_each(dated),
            None => self.read(share, wanted, drop, dated),
        }
    }

    fn read(
        &self,
        Share { step, revisions }: &Share,
        wanted: &Wanted,
        mut on_mark: impl FnMut(log::Mark),
        mut on_record: impl FnMut(Record) -> Result<()>,
    ) -> Result<()> {
        let Step { piece, run } = step;
        let damaged = |problem: &dyn ToString| {
            let what = format!(
                "the change log from revision {} to {} (run {run})",
                piece.first, piece.last
            );
            Error::from(archive::Error::damaged(what, problem.to_string()))
        };
        let mut reader = self.pieces.open(step).map_err(|error| damaged(&error))?;
        while let Some(entry) = reader.next().map_err(|error| damaged(&error))? {
            match entry {
                Entry::Mark(mark) => on_mark(mark),
                Entry::Change(log::Change { revision, rows, .. })
                    if revisions.contains(&revision) =>
                {
                    for log::Row { deletes, value } in rows {
                        let row = snapshot::build::Change { revision, sub: 0, deletes, value };
                        let unreadable = || damaged(&"a row cannot be read");
                        let record = row.record_without_value().ok_or_else(unreadable)?;
                        match (wanted.selection.contains(&record.key), wanted.with_values) {
                            (true, true) => on_record(row.record().ok_or_else(unreadable)?)?,
                            (true, false) => on_record(record)?,
                            (false, _) => {}
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
