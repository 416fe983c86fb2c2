//! Chooses the data for a time.

use jiff::{SignedDuration, Timestamp};

use super::history::missing;
use super::values::{Choice, Snapshot, Timeline, steps};
use crate::choosing::refusal::Refusal;
use crate::formats::log::{Mark, Run};

/// An active log gets a mark at least once a minute, even while no client writes to etcd.
pub(crate) const LONGEST_PAUSE: SignedDuration = SignedDuration::from_mins(2);
/// Marks are half a second apart, so a backup with no mark this long after it was taken while no log was written.
const FRESH: SignedDuration = SignedDuration::from_secs(1);
/// A backup's ID has whole seconds, so the backup began up to this much later.
const START_PRECISION: SignedDuration = SignedDuration::from_secs(1);

impl Timeline {
    pub(super) fn at_time(&self, time: Timestamp) -> Result<Choice<'_>, Refusal> {
        let oldest = self.sound().min_by_key(|one| one.id.start()).ok_or(Refusal::Nothing)?;
        if let Some(before) = self.sound().find(|one| one.id.start() <= time) {
            let has_begun = time.duration_since(before.id.start()) >= START_PRECISION;
            if has_begun && self.has_unlogged_changes(before, time) {
                return Ok(before.alone());
            }
            return Ok(self.by_mark(before, time)?.unwrap_or_else(|| before.alone()));
        }
        let too_early = Refusal::Time { wanted: time, first: oldest.id.start() };
        self.by_mark(oldest, time).ok().flatten().ok_or(too_early)
    }

    /// The choice for the mark at `time` in the backup's archive. `None` if no log was being written at that time.
    fn by_mark(&self, snapshot: &Snapshot, time: Timestamp) -> Result<Option<Choice<'_>>, Refusal> {
        let log = self.logs.iter().find(|log| log.uid == snapshot.uid);
        let is_marked = |mark: &Mark| time.duration_since(mark.answered) < LONGEST_PAUSE;
        let start = snapshot.id.start();
        let oldest = if start <= time { FRESH } else { LONGEST_PAUSE };
        let Some((cluster, mark)) = log.and_then(|log| log.mark).filter(|(_, mark)| {
            // Otherwise the backup is newer than the mark.
            time.duration_since(mark.answered) < oldest || mark.answered > start
        }) else {
            return Ok(None);
        };
        let run = log.and_then(|log| log.run_of(cluster, &mark));
        let of = self.history(&snapshot.uid, Some(cluster), run, mark.answered);
        match self.histories().into_iter().find(|(history, _)| *history == of) {
            Some((_, history)) if is_marked(&mark) => history
                .lead(mark.revision)
                .map(Some)
                .ok_or_else(|| missing([&history], mark.revision)),
            _ => Err(Refusal::NoMark { wanted: time, last: mark.answered }),
        }
    }

    /// Whether the log had stopped by `time`, and this backup, which may have begun since then, has later changes. The
    /// timeline must have been read for that time.
    pub fn has_unlogged_changes(&self, snapshot: &Snapshot, time: Timestamp) -> bool {
        let Some(log) = self.logs.iter().find(|log| log.uid == snapshot.uid) else { return false };
        let Some((cluster, mark)) = log.mark else { return false };
        let run = log.run_of(cluster, &mark);
        let ends_at_mark =
            |it: &Run| Some(it.id) == run && steps(it).all(|step| step.piece.last <= mark.revision);
        let silence = time.duration_since(mark.answered);
        let has_stopped =
            silence >= FRESH || silence.is_positive() && log.runs.iter().any(ends_at_mark);
        let start = snapshot.id.start();
        let is_between = mark.answered.duration_since(start) < START_PRECISION && start <= time;
        let history = self.history(&log.uid, Some(cluster), run, mark.answered);
        let is_ahead =
            self.history_of(snapshot) == history && snapshot.id.revision() > mark.revision;
        has_stopped && is_between && is_ahead
    }
}
