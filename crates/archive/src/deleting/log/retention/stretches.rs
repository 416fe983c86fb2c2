//! The revision ranges that a log can restore, and the backups that each range starts from.

use jiff::{SignedDuration, Timestamp};

use super::base::Base;
use crate::formats::log::{Coverage, PieceName, Run};

/// A range of revisions without a gap. The log can restore each of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// The first revision, which is a backup's revision.
    pub first: u64,
    /// The last revision.
    pub last: u64,
    /// When the first backup was begun.
    pub from: Timestamp,
    /// The time of the last mark.
    pub to: Timestamp,
    /// The backups that retention must keep for this range, oldest first: those that its restores begin with, and some
    /// that stay so that older pieces can be deleted later.
    pub begins: Vec<Base>,
    /// The newest backup in the range, whether or not it is kept.
    newest: Base,
}

/// Which backup must stay when the next one joins a stretch.
enum Keep {
    /// The joining backup. The earlier backups and the log cannot restore the revisions after it.
    Joining,
    /// The one before it. The joining backup is the first that is too far from the last kept one.
    Previous,
    Neither,
}

/// Groups the sound backups that the log continues into stretches, oldest first.
///
/// Uses only the stored objects, so the caller need not know the retention time. The time between the oldest and the
/// newest of these backups stands in for it.
pub(super) fn find(runs: &[Run], coverage: &Coverage, bases: &[Base]) -> Vec<Stretch> {
    let mut continued: Vec<_> =
        bases.iter().filter(|base| base.is_sound && log_continues(runs, base)).collect();
    continued.sort_unstable_by_key(|base| (base.start, base.revision));
    let (Some(oldest), Some(newest)) = (continued.first(), continued.last()) else {
        return Vec::new();
    };
    let retention = newest.start.duration_since(oldest.start);
    let mut stretches: Vec<Stretch> = Vec::new();
    for base in continued {
        let next = Stretch::starting_at(runs, coverage, base);
        match stretches.last_mut() {
            Some(current) if current.leads_to(base) => current.join(&next, retention),
            _ => stretches.push(next),
        }
    }
    stretches
}

/// Whether the log has anything after the backup, even if only a later mark.
fn log_continues(runs: &[Run], base: &Base) -> bool {
    let next_revision = base.revision.saturating_add(1);
    piece_names(runs).any(|piece| {
        let touches_backup = piece.first <= next_revision && piece.last >= base.revision;
        // A backup's start may be a few seconds late, because no two backups share a second.
        let is_later = piece.last > base.revision || piece.time > base.start;
        touches_backup && is_later
    })
}

fn piece_names(runs: &[Run]) -> impl Iterator<Item = PieceName> {
    runs.iter().flat_map(|run| &run.pieces).map(|listed| listed.name)
}

impl Stretch {
    /// What this backup and the log can restore without any other backup.
    fn starting_at(runs: &[Run], coverage: &Coverage, base: &Base) -> Self {
        let (last, _) = coverage.reach(base.revision);
        // Unlike the time from `reach`, this includes empty pieces.
        let last_mark =
            piece_names(runs).filter(|piece| piece.last == last).map(|piece| piece.time).max();
        Self {
            first: base.revision,
            last,
            from: base.start,
            to: last_mark.unwrap_or(base.start).max(base.start),
            begins: vec![*base],
            newest: *base,
        }
    }

    /// Whether no revision is missing up to the backup, which itself has all since its compaction.
    fn leads_to(&self, base: &Base) -> bool {
        self.first <= base.revision && base.compacted <= self.last.saturating_add(1)
    }

    /// Extends the range by `next`, which is the stretch of a single backup.
    fn join(&mut self, next: &Self, retention: SignedDuration) {
        match self.backup_to_keep(next, retention) {
            Keep::Joining => self.begins.push(next.newest),
            Keep::Previous => self.begins.push(self.newest),
            Keep::Neither => {}
        }
        self.last = self.last.max(next.last);
        self.to = self.to.max(next.to);
        self.newest = next.newest;
    }

    fn backup_to_keep(&self, next: &Self, retention: SignedDuration) -> Keep {
        let previous = &self.newest;
        let joining = &next.newest;
        let reaches_further = next.last > self.last;
        if reaches_further || previous.predates_auth_in(joining) {
            return Keep::Joining;
        }
        match self.begins.last() {
            Some(kept) if kept != previous && kept.is_too_far_from(joining, retention) => {
                Keep::Previous
            }
            _ => Keep::Neither,
        }
    }
}
