//! Finds the periods in which no writer of the change log was running, but whose changes the next writer got from etcd.
//! Those revisions can be restored, but all have the time of the restart.

use std::fmt;

use archive::choosing::{marks::first_mark, moment::Moment, timeline::Timeline};
use archive::formats::layout::ArchivePath;
use archive::formats::log::{Run, Step};
use jiff::{SignedDuration, Timestamp};

use crate::base::time::seconds;
use crate::inventory::Inventory;
use crate::listing::reader::Reader;
use crate::planning::restore_plan::RestorePlan;

/// A restore by time bridges a shorter pause.
const SHORTEST: SignedDuration = SignedDuration::from_secs(3);
/// A writer records its first mark within this time.
const FIRST_MARK_DELAY: SignedDuration = SignedDuration::from_mins(1);
/// Each period costs a download, so only the newest ones of an archive are described.
const MAX_PERIODS: usize = 10;
/// The most pieces that are searched for a run's first mark.
const MAX_PIECES: usize = 8;

/// A period without a writer, in which etcd had changes.
#[derive(Clone, Copy, Debug)]
pub struct UnloggedPeriod {
    from: Timestamp,
    to: Timestamp,
    first: u64,
    last: u64,
}

impl fmt::Display for UnloggedPeriod {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, first, last } = *self;
        let revisions = if first == last {
            format!("revision {first}")
        } else {
            format!("revisions {first} to {last}")
        };
        write!(
            out,
            "the log was not running from {} to {}; it has the changes of that period ({revisions}), but not their \
             times, so select them by revision",
            seconds(from),
            seconds(to)
        )
    }
}

/// A run that continues the log after a pause.
struct Resumption {
    /// The log's last time before the pause.
    from: Timestamp,
    /// When the run began.
    start: Timestamp,
    /// The run's first revision.
    first: u64,
    /// Its first pieces.
    steps: Vec<Step>,
}

/// Newest first.
fn resumptions(runs: &[Run]) -> Vec<Resumption> {
    let resumption = |run: &Run| {
        let info = run.info.as_ref().filter(|info| info.continues.is_some())?;
        let (start, first) = (run.id.start(), info.after?.checked_add(1)?);
        let earlier = runs.iter().filter(|other| other.id < run.id);
        let from = earlier.flat_map(|other| &other.pieces).map(|piece| piece.name.time).max()?;
        let has_beginning = run.pieces.first()?.name.first == first;
        let pieces = run.pieces.iter().take(MAX_PIECES);
        let steps = pieces.map(|piece| Step { run: run.id, piece: piece.name }).collect();
        let is_pause = has_beginning && start.duration_since(from) >= SHORTEST;
        is_pause.then_some(Resumption { from, start, first, steps })
    };
    runs.iter().rev().filter_map(resumption).collect()
}

/// `None` if etcd was idle, or if the pieces cannot be read. A restore reports any damage that affects its data.
async fn read(
    reader: &Reader,
    archive: &ArchivePath,
    resumption: Resumption,
) -> Option<UnloggedPeriod> {
    let Resumption { from, first, steps, .. } = resumption;
    let log = reader.source.log(archive);
    for step in steps {
        if let Some(mark) = first_mark(&*log, step).await.ok()? {
            let period = UnloggedPeriod { from, to: mark.answered, first, last: mark.revision };
            return (first <= mark.revision).then_some(period);
        }
    }
    None
}

/// The newest periods of each archive whose revisions can be restored.
pub async fn unlogged_periods(
    reader: &Reader,
    inventory: &Inventory,
) -> Vec<(ArchivePath, UnloggedPeriod)> {
    let (ranges, mut found) = (inventory.restorable(), Vec::new());
    for archive in inventory.archives.keys() {
        let runs: Vec<_> = inventory.runs_of(archive).iter().map(|it| it.run.clone()).collect();
        for resumption in resumptions(&runs).into_iter().take(MAX_PERIODS) {
            let Some(period) = read(reader, archive, resumption).await else { continue };
            let is_restorable = ranges.iter().any(|range| {
                range.archive == *archive
                    && range.first <= period.first
                    && period.last <= range.last
            });
            if is_restorable {
                found.push((archive.clone(), period));
            }
        }
    }
    found
}

/// The archive's period that includes `time`, if its revisions can be restored.
pub(super) async fn period_at(
    reader: &Reader,
    archive: &ArchivePath,
    timeline: &Timeline,
    time: Timestamp,
) -> Option<UnloggedPeriod> {
    let log = timeline.logs.iter().find(|log| log.uid == archive.uid())?;
    let resumption = resumptions(&log.runs).into_iter().find(|it| it.from <= time)?;
    if time.duration_since(resumption.start) > FIRST_MARK_DELAY {
        return None;
    }
    let period = read(reader, archive, resumption).await?;
    let is_restorable = [period.first, period.last]
        .into_iter()
        .all(|revision| timeline.choose(Moment::Revision(revision)).is_ok());
    (time <= period.to && is_restorable).then_some(period)
}

/// If the plan is inexact because its time is in such a period, names the revisions that the user can choose from.
pub(super) async fn note(reader: &Reader, plan: &mut RestorePlan, timeline: &Timeline) {
    let Some(Moment::Time(time)) = plan.target.moment else { return };
    // A clock that went back is the more important problem.
    if plan.inexact.is_none() || timeline.logs.iter().any(|log| log.clock_jump.is_some()) {
        return;
    }
    let Some(period) = period_at(reader, &plan.archive, timeline, time).await else { return };
    if plan.revision < period.last {
        plan.inexact = Some(format!("no change log covers {}: {period}", seconds(time)));
    }
}
