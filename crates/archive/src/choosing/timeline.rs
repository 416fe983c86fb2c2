//! Chooses the backup and the part of the change log that restore a revision or a time.
//!
//! The candidates for a revision are, in this order:
//!
//! 1. the newest backup at or before the revision, plus the log pieces from that backup to the revision;
//! 2. the next later backup that was compacted at or before the revision. etcd keeps all revisions since its last
//!    compaction, so the backup has them too. The restore leaves out the later revisions.
//!
//! The second candidate is preferred if etcd's users changed between the earlier backup and the revision, because only
//! backups contain users.
//!
//! A time is first resolved to a revision, in [`by_time`]. Revisions are comparable only within one [`history`], which
//! a restore of etcd ends.
//!
//! The crate defines the [terms](crate#terms).

use super::{moment::Moment, refusal::Refusal};
use crate::formats::log::{self, Step};

mod by_time;
mod history;
mod values;

pub(super) use by_time::LONGEST_PAUSE;
use history::{History, missing_revision};
use values::steps;
pub use values::{Choice, Log, Snapshot, Timeline};

impl Timeline {
    /// Chooses the backup and the pieces that restore exactly this moment.
    pub fn choose(&self, moment: Moment) -> Result<Choice<'_>, Refusal> {
        match moment {
            Moment::Revision(revision) => self.at_revision(revision),
            Moment::Time(time) => self.at_time(time),
            Moment::Latest => self.latest(),
        }
    }

    /// Chooses the newest sound backup, and follows the change log from there to its first gap or its end.
    fn latest(&self) -> Result<Choice<'_>, Refusal> {
        let newest = self.sound_backups().next().ok_or(Refusal::Nothing)?;
        let runs = newest.continuing_runs(&self.runs(newest));
        // No log reaches `u64::MAX`, so `path` always returns a `Gap`, with the first revision that the log lacks.
        let end = match log::path(&runs, newest.id.revision(), u64::MAX) {
            Err(log::Error::Gap { first, .. }) => first.saturating_sub(1),
            _ => newest.id.revision(),
        };
        let history = History { snapshots: vec![newest], runs };
        history.choose(end).ok_or(Refusal::Nothing)
    }

    /// Returns the last revision of the change log if it is beyond `choice`. For the choice of [`Moment::Latest`], that
    /// means that the log continues after a gap.
    pub fn behind_hole(&self, choice: &Choice<'_>) -> Option<u64> {
        let ends = self.since(choice.snapshot).into_iter().map(|step| step.piece.last);
        ends.max().filter(|last| *last > choice.revision)
    }

    /// The pieces of a backup's history that were written since the backup started, or have later changes. Includes
    /// empty pieces and pieces after a hole.
    pub fn since(&self, snapshot: &Snapshot) -> Vec<Step> {
        let runs = snapshot.continuing_runs(&self.runs(snapshot));
        let origin = snapshot.run.map(|run| log::origin(&runs, run));
        // The log's clock may be behind the backup's. So a piece with higher revisions counts whatever its time, unless
        // its run is older than the origin of the backup's run: a restore may have undone such changes. If the backup
        // names no run, that cannot be ruled out for any piece, so only the time decides.
        let has_later_changes = |step: &Step| {
            origin.is_some_and(|origin| step.run >= origin)
                && step.piece.last > snapshot.id.revision()
        };
        let is_later =
            |step: &Step| step.piece.time >= snapshot.id.start() || has_later_changes(step);
        runs.iter().flat_map(steps).filter(is_later).collect()
    }

    /// Lists the ways to restore the last revision of `to` from older backups, oldest first: the last backup with a
    /// lower revision plus the change log, and each older backup of the same revision.
    ///
    /// Members that are restored separately must start from the same backup, because two backups of one revision may
    /// have different leases. A newer backup may arrive between their restores, so `Reader::settle_backup` takes the
    /// first usable way instead of `to`, even if `to` is sound.
    pub fn earlier_ways(&self, to: &Snapshot) -> Vec<Choice<'_>> {
        let revision = to.id.revision();
        let history_id = self.history_of(to);
        let history = self.histories().into_iter().find(|(id, _)| *id == history_id);
        let Some((_, history)) = history else { return Vec::new() };
        let before = history.newest_backup_until(revision.saturating_sub(1));
        let mut ways = Vec::from_iter(before.and_then(|before| history.with_log(before, revision)));
        let same_revision =
            history.snapshots.iter().filter(|backup| backup.id.revision() == revision);
        ways.extend(same_revision.filter(|backup| backup.id < to.id).map(|backup| backup.alone()));
        ways.sort_by_key(|way| way.snapshot.id);
        ways
    }

    /// Chooses from the only history that can restore `revision`. If several can, the number is ambiguous and is
    /// refused.
    fn at_revision(&self, revision: u64) -> Result<Choice<'_>, Refusal> {
        let histories = self.histories();
        let mut choices = histories.values().filter_map(|history| history.choose(revision));
        match (choices.next(), choices.next()) {
            (Some(choice), None) => Ok(choice),
            (Some(one), Some(other)) => {
                let [one, other] = [one.snapshot.id, other.snapshot.id];
                Err(Refusal::Histories { wanted: revision, one, other })
            }
            (None, _) => Err(missing_revision(histories.values(), revision)),
        }
    }
}

#[cfg(test)]
mod tests;
