//! Chooses the backup and the part of the change log that restore a revision or a time.
//!
//! The candidates for a revision are, in this order:
//!
//! 1. the newest backup at or before the revision, plus the log pieces from that backup to the revision;
//! 2. the next later backup that was compacted at or before the revision. etcd keeps all revisions since its last
//!    compaction, so the backup has them too. The restore leaves out the later revisions.
//!
//! The second candidate is preferred if etcd's users changed between the earlier backup and the revision.
//!
//! A time resolves to the last mark in the log or the last backup before that time, whichever is newer.
//!
//! Revisions are comparable only within one *history*. A restore starts another history: usually with another etcd
//! cluster ID, and otherwise with a run that says so.

use super::{moment::Moment, refusal::Refusal};
use crate::formats::log::{self, Step};

mod by_time;
mod history;
mod values;

pub(super) use by_time::LONGEST_PAUSE;
use history::{History, missing};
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

    fn latest(&self) -> Result<Choice<'_>, Refusal> {
        let newest = self.sound().next().ok_or(Refusal::Nothing)?;
        let runs = newest.going_on(&self.runs(newest));
        let end = match log::path(&runs, newest.id.revision(), u64::MAX) {
            Err(log::Error::Gap { first, .. }) => first.saturating_sub(1),
            _ => newest.id.revision(),
        };
        let history = History { snapshots: vec![newest], runs };
        history.lead(end).ok_or(Refusal::Nothing)
    }

    /// The log's last revision, if a hole separates it from the end of this choice. `None` if the choice has the whole
    /// log.
    pub fn behind_hole(&self, choice: &Choice<'_>) -> Option<u64> {
        let ends = self.since(choice.snapshot).into_iter().map(|step| step.piece.last);
        ends.max().filter(|last| *last > choice.revision)
    }

    /// The pieces of a backup's history that were written since the backup started. Includes empty pieces and pieces
    /// after a hole.
    pub fn since(&self, snapshot: &Snapshot) -> Vec<Step> {
        let runs = snapshot.going_on(&self.runs(snapshot));
        let origin = snapshot.run.map(|run| log::origin(&runs, run));
        // The clocks of the backup and the log may differ.
        let has_later_changes = |step: &Step| {
            origin.is_some_and(|origin| step.run >= origin)
                && step.piece.last > snapshot.id.revision()
        };
        let is_later =
            |step: &Step| step.piece.time >= snapshot.id.start() || has_later_changes(step);
        runs.iter().flat_map(steps).filter(is_later).collect()
    }

    /// The ways to the last revision of this backup that were stored before it, oldest first: the backup before that
    /// revision with the log, and the earlier backups of the same revision.
    pub fn earlier_ways(&self, to: &Snapshot) -> Vec<Choice<'_>> {
        let revision = to.id.revision();
        let own = self.history_of(to);
        let history = self.histories().into_iter().find(|(id, _)| *id == own);
        let Some((_, history)) = history else { return Vec::new() };
        let before = history.before(revision.saturating_sub(1));
        let mut ways = Vec::from_iter(before.and_then(|before| history.follow(before, revision)));
        let same = history.snapshots.iter().filter(|one| one.id.revision() == revision);
        ways.extend(same.filter(|one| one.id < to.id).map(|one| one.alone()));
        ways.sort_by_key(|way| way.snapshot.id);
        ways
    }

    fn at_revision(&self, revision: u64) -> Result<Choice<'_>, Refusal> {
        let histories = self.histories();
        let mut found = histories.values().filter_map(|history| history.lead(revision));
        match (found.next(), found.next()) {
            (Some(choice), None) => Ok(choice),
            (Some(one), Some(other)) => {
                let [one, other] = [one.snapshot.id, other.snapshot.id];
                Err(Refusal::Histories { wanted: revision, one, other })
            }
            (None, _) => Err(missing(histories.values(), revision)),
        }
    }
}

#[cfg(test)]
mod tests;
