//! What can be had through a log, and the backups that it begins with there.

use jiff::Timestamp;

use super::Base;
use crate::log::{list::Run, name::PieceName, path::reach};

/// Revisions without a gap, each of which can be had through the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// The first revision: that of a backup.
    pub first: u64,
    /// The last.
    pub last: u64,
    /// When the first backup was begun.
    pub from: Timestamp,
    /// The time of the last mark.
    pub to: Timestamp,
    /// The backups without which not all of it could be had. Besides those that must stay, some are among them so that the
    /// log can begin later one day.
    pub begins: Vec<Base>,
    newest: Base,
}

/// Uses only what is stored, so the time for which the log is kept need not be known.
pub(super) fn find(runs: &[Run], bases: &[Base]) -> Vec<Stretch> {
    let mut going: Vec<_> =
        bases.iter().filter(|base| base.is_sound && goes_on(runs, base)).collect();
    going.sort_unstable_by_key(|base| (base.start, base.revision));
    let (Some(first), Some(last)) = (going.first(), going.last()) else { return Vec::new() };
    let time = last.start.duration_since(first.start);
    let mut all: Vec<Stretch> = Vec::new();
    for base in going {
        let next = Stretch::of(runs, base);
        let Some(before) = all.last_mut().filter(|before| before.leads_to(base)) else {
            all.push(next);
            continue;
        };
        if next.last > before.last || before.newest.is_closed_by(base) {
            // The log before it does not lead there.
            before.begins.push(*base);
        } else if before.begins.last().is_some_and(|from| from.is_far(base, time))
            && before.begins.last() != Some(&before.newest)
        {
            before.begins.push(before.newest);
        }
        (before.last, before.newest) = (before.last.max(next.last), *base);
        before.to = before.to.max(next.to);
    }
    all
}

/// Whether the log has anything after the backup, be it only the time.
fn goes_on(runs: &[Run], base: &Base) -> bool {
    let after = base.revision.saturating_add(1);
    let mut names = runs.iter().flat_map(|run| &run.pieces).map(|listed| listed.name);
    // The start of a backup may be some seconds late: each has a second of its own.
    let is_later = |it: &PieceName| it.last > base.revision || it.time > base.start;
    names.any(|it| it.first <= after && it.last >= base.revision && is_later(&it))
}

impl Stretch {
    fn of(runs: &[Run], base: &Base) -> Self {
        let (last, _) = reach(runs, base.revision);
        let names = runs.iter().flat_map(|run| &run.pieces).map(|listed| listed.name);
        // Pieces without changes, too.
        let to = names.filter(|it| it.last == last).map(|it| it.time).max();
        let (first, from) = (base.revision, base.start);
        let to = to.unwrap_or(from).max(from);
        Self { first, last, from, to, begins: vec![*base], newest: *base }
    }

    /// Whether nothing is missing between: what etcd had not compacted, the backup has.
    fn leads_to(&self, base: &Base) -> bool {
        self.first <= base.revision && base.compacted <= self.last.saturating_add(1)
    }
}
