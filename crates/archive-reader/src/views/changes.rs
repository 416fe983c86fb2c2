//! The changes in the change log, with their times and without values.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::path::Path;

use archive::{
    layout::ArchivePath,
    log::{self, Entry, Run, Step},
    manifest::EtcdId,
    timeline::{Log, Moment, Pieces, Snapshot, Timeline},
};
use jiff::Timestamp;
use serde::Serialize;
use snapshot::Record;

use crate::database::log_error;
use crate::error::{Error, Result, blocking};
use crate::key::{KeyName, Selection};
use crate::plan::RestorePlan;
use crate::reader::Reader;

/// The most keys that [`Around`] shows. One revision can delete a million keys.
const SHOWN_KEYS: usize = 10;

/// What happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Kind {
    /// It did not exist before.
    Created,
    /// It was written again.
    Changed,
    /// It was deleted.
    Deleted,
    /// It was deleted and created again. Only in a comparison of two moments.
    Replaced,
}

impl Kind {
    /// As in JSON.
    pub fn word(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Changed => "changed",
            Self::Deleted => "deleted",
            Self::Replaced => "replaced",
        }
    }
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Change {
    /// What happened.
    pub change: Kind,
    /// The key.
    #[serde(flatten)]
    pub key: KeyName,
    /// Its revision.
    pub revision: u64,
    /// When the log's writer first saw etcd at this revision or later. `None` for a change that only a backup has.
    pub time: Option<Timestamp>,
}

impl Change {
    pub(super) fn of(record: &Record, time: Option<Timestamp>) -> Self {
        let change = match record.version {
            _ if record.is_deletion => Kind::Deleted,
            1 => Kind::Created,
            _ => Kind::Changed,
        };
        Self { change, key: record.key.as_slice().into(), revision: record.mod_revision, time }
    }
}

/// A revision near a moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Around {
    /// Its first changes.
    pub changes: Vec<Change>,
    /// The number of changes that are left out.
    pub more: u64,
    /// The revision.
    pub revision: u64,
    /// See [`Change::time`].
    pub time: Option<Timestamp>,
}

impl Reader {
    /// Up to `count` revisions that end with the plan's, and as many after it, as far as the log has them without a
    /// gap. No backup is downloaded. `folder` is an empty folder for the pieces.
    pub async fn around(
        &self,
        plan: &RestorePlan,
        count: u64,
        folder: &Path,
    ) -> Result<Vec<Around>> {
        let (snapshot, revision) = (Snapshot::from(&plan.manifest), plan.revision);
        let source = self.source.log(&plan.archive);
        let logs = vec![Log::read(&*source, snapshot.uid.clone(), Moment::Latest).await?];
        let mut runs = Timeline { snapshots: Vec::new(), logs }.runs(&snapshot);
        if let Some(known) = plan.pieces.last().map(|step| step.run).or(snapshot.run) {
            let all = runs.clone();
            runs.retain(|run| log::origin(&all, run.id) == log::origin(&all, known));
        }
        let has = |after, until| log::path(&runs, after, until).is_ok();
        let after = (revision.saturating_sub(count)..revision).find(|it| has(*it, revision));
        let after = after.unwrap_or(revision);
        let until = (revision..=revision.saturating_add(count)).rfind(|it| has(after, *it));
        let wanted = after.saturating_add(1)..=until.unwrap_or(revision);
        let etcd = plan.manifest.cluster.etcd_cluster_id;
        let scan = self.scan(&plan.archive, etcd, &runs, wanted, folder).await?;
        blocking(move || {
            let mut all = BTreeMap::new();
            let add = |change: Change| {
                let Change { revision, time, .. } = change;
                let new = || Around { changes: Vec::new(), more: 0, revision, time };
                let one = all.entry(revision).or_insert_with(new);
                if one.changes.len() < SHOWN_KEYS {
                    one.changes.push(change);
                } else {
                    one.more += 1;
                }
                Ok(())
            };
            let damaged = scan.run(&Selection::new(Vec::new(), vec![Vec::new()]), add)?;
            match damaged.into_iter().next() {
                Some(problem) => Err(Error::Stopped(problem)),
                None => Ok(all.into_values().collect()),
            }
        })
        .await?
    }

    /// Downloads the pieces with these revisions, which `runs` have without a gap.
    pub(super) async fn scan(
        &self,
        archive: &ArchivePath,
        etcd: EtcdId,
        runs: &[Run],
        wanted: RangeInclusive<u64>,
        folder: &Path,
    ) -> Result<Scan> {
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
        let log = self.source.log(archive);
        let pieces =
            Pieces::download(&*log, steps.clone(), folder, etcd).await.map_err(log_error)?;
        Ok(Scan { pieces, steps, wanted })
    }
}

/// Downloaded pieces, in order.
pub(super) struct Scan {
    pieces: Pieces,
    steps: Vec<Step>,
    wanted: RangeInclusive<u64>,
}

impl Scan {
    /// Calls `emit` with each change of the selected keys, and returns the problem of each damaged piece.
    ///
    /// A change is dated by a later mark, and may be one of a million in its revision. So a piece is first read for its
    /// marks, which also verifies it, and then once more if it has selected keys.
    pub(super) fn run(
        &self,
        selection: &Selection,
        mut emit: impl FnMut(Change) -> Result<()>,
    ) -> Result<Vec<String>> {
        let (mut marks, mut waiting, mut damaged) = (BTreeMap::new(), VecDeque::new(), Vec::new());
        let mut first = *self.wanted.start();
        for (index, step) in self.steps.iter().enumerate() {
            // Pieces may overlap.
            let (range, mut has_keys) = (first..=*self.wanted.end(), false);
            first = first.max(step.piece.last.saturating_add(1));
            let mut own = BTreeMap::new();
            let note = |mark: log::Mark| _ = own.entry(mark.revision).or_insert(mark.answered);
            let found = |_: &Record| {
                has_keys = true;
                Ok(())
            };
            match self.read(step, &range, selection, note, found) {
                Err(error @ Error::Store(_)) => damaged.push(error.to_string()),
                read => {
                    read?;
                    // Earlier pieces have the earlier marks.
                    own.append(&mut marks);
                    marks = own;
                    waiting.extend(has_keys.then_some((step, range)));
                }
            }
            let is_last = index + 1 == self.steps.len();
            let is_marked = |step: &Step| marks.range(step.piece.last..).next().is_some();
            while let Some((step, range)) =
                waiting.pop_front_if(|(step, _)| is_last || is_marked(step))
            {
                self.read(step, &range, selection, drop, |record| {
                    let mark = marks.range(record.mod_revision..).next();
                    emit(Change::of(record, Some(mark.map_or(step.piece.time, |(_, time)| *time))))
                })?;
            }
            marks = marks.split_off(&waiting.front().map_or(first, |(_, range)| *range.start()));
        }
        Ok(damaged)
    }

    fn read(
        &self,
        step: &Step,
        range: &RangeInclusive<u64>,
        selection: &Selection,
        mut on_mark: impl FnMut(log::Mark),
        mut on_record: impl FnMut(&Record) -> Result<()>,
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
                Entry::Change(log::Change { revision, rows, .. }) if range.contains(&revision) => {
                    for log::Row { deletes, value } in rows {
                        let row = snapshot::build::Change {
                            revision,
                            sub: 0,
                            deletes,
                            value: value.into(),
                        };
                        let record =
                            row.record().ok_or_else(|| damaged(&"a row cannot be read"))?;
                        if selection.contains(&record.key) {
                            on_record(&Record { mod_revision: revision, ..record })?;
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
