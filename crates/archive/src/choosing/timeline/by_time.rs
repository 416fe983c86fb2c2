//! Chooses the data for a time: the last mark or the last backup before that time, whichever is newer.
//!
//! The timeline was read for the requested time, so each `Log::mark` is that log's last mark up to then.

use jiff::{SignedDuration, Timestamp};

use super::history::missing_revision;
use super::values::{Choice, Snapshot, Timeline, steps};
use crate::choosing::refusal::Refusal;
use crate::formats::log::Run;

/// A log whose last mark is this old has stopped.
/// An active log gets a mark at least once a minute, even while no client writes to etcd.
pub(crate) const LONGEST_PAUSE: SignedDuration = SignedDuration::from_mins(2);
/// Marks are normally half a second apart. If the last mark is this old, the log may have stopped, and a backup may
/// know more.
const MAX_FRESH_MARK_AGE: SignedDuration = SignedDuration::from_secs(1);
/// A backup's ID has whole seconds, so the backup began up to this much later.
const START_PRECISION: SignedDuration = SignedDuration::from_secs(1);

impl Timeline {
    /// Chooses the data for `time`. The newest sound backup that started by then decides which archive is used.
    /// `sound_backups` is newest first, which within an archive means by revision and then by start. `alone` chooses a
    /// backup without any of the change log.
    pub(super) fn at_time(&self, time: Timestamp) -> Result<Choice<'_>, Refusal> {
        let oldest =
            self.sound_backups().min_by_key(|backup| backup.id.start()).ok_or(Refusal::Nothing)?;
        if let Some(before) = self.sound_backups().find(|backup| backup.id.start() <= time) {
            // A backup from the same second as `time` may have begun after it, and then holds later changes. So it does
            // not override the mark, and is used alone only if the log knows no more than the backup.
            let had_surely_begun = time.duration_since(before.id.start()) >= START_PRECISION;
            if had_surely_begun && self.has_unlogged_changes(before, time) {
                return Ok(before.alone());
            }
            return Ok(self.by_mark(before, time)?.unwrap_or_else(|| before.alone()));
        }
        // All backups are later than `time`. A backup also holds earlier revisions, so a mark may still lead to data.
        // The oldest backup is the closest to `time`, so its archive is searched.
        let too_early = Refusal::Time { wanted: time, first: oldest.id.start() };
        self.by_mark(oldest, time).ok().flatten().ok_or(too_early)
    }

    /// Chooses the revision of the mark for `time` in the archive of `snapshot`. Returns `None` if the log knows no
    /// more than `snapshot`: there is no mark, or it is stale and no newer than the backup. Otherwise refuses if the
    /// log had stopped long before `time`, or if the mark's revision cannot be restored.
    fn by_mark(&self, snapshot: &Snapshot, time: Timestamp) -> Result<Option<Choice<'_>>, Refusal> {
        let Some(log) = self.logs.iter().find(|log| log.uid == snapshot.uid) else {
            return Ok(None);
        };
        let Some((cluster, mark)) = log.mark else { return Ok(None) };
        let mark_age = time.duration_since(mark.answered);
        let backup_start = snapshot.id.start();
        // A backup from after `time` is no alternative to the mark, so an older mark is accepted then.
        let stale_age = if backup_start <= time { MAX_FRESH_MARK_AGE } else { LONGEST_PAUSE };
        let is_stale = mark_age >= stale_age;
        let is_newer_than_backup = mark.answered > backup_start;
        if is_stale && !is_newer_than_backup {
            return Ok(None);
        }
        // `cluster` is etcd's cluster ID. A restore may keep it, so the run that wrote the mark is needed too.
        let run = log.run_with_mark(cluster, &mark);
        let history_id = self.history(&snapshot.uid, Some(cluster), run, mark.answered);
        match self.histories().into_iter().find(|(id, _)| *id == history_id) {
            Some((_, history)) if mark_age < LONGEST_PAUSE => history
                .choose(mark.revision)
                .map(Some)
                .ok_or_else(|| missing_revision([&history], mark.revision)),
            // The log had stopped, or the mark's history has no sound backup.
            _ => Err(Refusal::NoMark { wanted: time, last: mark.answered }),
        }
    }

    /// Whether `snapshot` shows that the mark for `time` is outdated: the log may have stopped by `time`, the backup
    /// may have begun between the mark and `time`, and it has a higher revision in the same history. The timeline must
    /// have been read for `time`.
    pub fn has_unlogged_changes(&self, snapshot: &Snapshot, time: Timestamp) -> bool {
        let Some(log) = self.logs.iter().find(|log| log.uid == snapshot.uid) else { return false };
        let Some((cluster, mark)) = log.mark else { return false };
        let mark_run = log.run_with_mark(cluster, &mark);
        let ends_at_mark = |run: &Run| {
            Some(run.id) == mark_run && steps(run).all(|step| step.piece.last <= mark.revision)
        };
        let mark_age = time.duration_since(mark.answered);
        // Even with a fresh mark, the log may have stopped if the mark's run stored no later change. A mark from
        // exactly `time` cannot be outdated.
        let may_have_stopped = mark_age >= MAX_FRESH_MARK_AGE
            || mark_age.is_positive() && log.runs.iter().any(ends_at_mark);
        let start = snapshot.id.start();
        let may_have_begun_after_mark = mark.answered.duration_since(start) < START_PRECISION;
        let is_between = may_have_begun_after_mark && start <= time;
        let history = self.history(&log.uid, Some(cluster), mark_run, mark.answered);
        let is_ahead =
            self.history_of(snapshot) == history && snapshot.id.revision() > mark.revision;
        may_have_stopped && is_between && is_ahead
    }
}
