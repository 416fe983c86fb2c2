//! Where the change log has holes, as far as the listing shows them.

use serde::Serialize;

use super::outline::{History, Outline, Piece};
use crate::base::revision_jump::never_existed;

/// An active log gets a mark at least once a minute, even while no client writes to etcd.
const LONGEST_PAUSE: i64 = 120;

/// A time in which the change log is incomplete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// What is wrong.
    pub kind: GapKind,
    /// Its first second.
    pub from: i64,
    /// Its last second.
    pub to: i64,
    /// The first and the last revision that cannot be read, if any are known.
    pub revisions: Option<[u64; 2]>,
}

/// Why the change log is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum GapKind {
    /// No piece has these revisions.
    Missing,
    /// A piece cannot be read.
    Damaged,
    /// No log was written. If it caught up later, the changes of this time are dated then.
    Stopped,
}

/// The gaps between the start of the log and the newest backup.
pub(super) fn listed(outline: &Outline) -> Vec<Gap> {
    let mut gaps: Vec<_> = outline.histories.iter().flat_map(missing).collect();
    let mut written: Vec<_> = outline.histories.iter().flat_map(History::written).collect();
    written.sort_unstable();
    let Some(&[mut reached, _]) = written.first() else { return gaps };
    let backups = outline.histories.iter().flat_map(|history| &history.timeline.snapshots);
    let newest = backups.map(|it| [it.id.start().as_second(); 2]).max();
    for [start, end] in written.into_iter().chain(newest) {
        let is_known = gaps.iter().any(|gap| gap.from < start && reached < gap.to);
        if start - reached > LONGEST_PAUSE && !is_known {
            gaps.push(Gap { kind: GapKind::Stopped, from: reached, to: start, revisions: None });
        }
        reached = reached.max(end);
    }
    gaps
}

fn missing(history: &History) -> impl Iterator<Item = Gap> {
    let between = |before: &Piece, after: &Piece| {
        let (first, last) = (before.revisions.end() + 1, after.revisions.start() - 1);
        let names = history.runs().iter().flat_map(|run| &run.pieces).map(|listed| listed.name);
        // Pieces without changes show how long the log went on.
        let idle = names.filter(|name| name.last + 1 == first).map(|name| name.time.as_second());
        let from = idle.fold(*before.seconds.end(), i64::max);
        // If only a piece is lost, the start of the next one is unknown.
        let to = Some(*after.seconds.start()).filter(|start| *start > from);
        let to = to.unwrap_or(*after.seconds.end()).max(from);
        let revisions = Some([first, last]);
        let is_missing = first <= last && !never_existed(&(first..=last));
        is_missing.then_some(Gap { kind: GapKind::Missing, from, to, revisions })
    };
    let pairs = history.stretches.iter().zip(history.stretches.iter().skip(1));
    pairs.filter_map(move |(before, after)| between(before.last()?, after.first()?))
}

#[cfg(test)]
mod tests {
    use super::super::outline::fixture::outline;
    use super::*;

    fn gap(kind: GapKind, [from, to]: [i64; 2], revisions: Option<[u64; 2]>) -> Gap {
        Gap { kind, from, to, revisions }
    }

    #[test]
    fn lost_revisions_are_a_gap_from_the_last_sign_of_life_to_the_next_run() {
        let runs = [(0, &[(2, 10, 600), (11, 10, 900)][..]), (5000, &[(31, 40, 5600)])];
        let outline = outline(&[(1, 0), (30, 5000)], &runs);
        assert_eq!(listed(&outline), [gap(GapKind::Missing, [900, 5000], Some([11, 30]))]);
    }

    #[test]
    fn a_log_that_ends_before_the_newest_backup_has_stopped() {
        let stopped = outline(&[(1, 0), (30, 5000)], &[(0, &[(2, 10, 600)])]);
        assert_eq!(listed(&stopped), [gap(GapKind::Stopped, [600, 5000], None)]);
        assert_eq!(listed(&outline(&[(1, 0), (11, 630)], &[(0, &[(2, 10, 600)])])), []);
        assert_eq!(listed(&outline(&[(1, 0), (30, 5000)], &[])), []);
    }

    #[test]
    fn expired_runs_of_an_idle_etcd_are_no_gap_but_a_pause_with_changes_is() {
        let gaps = |later: &[(u64, u64, i64)]| {
            listed(&outline(&[(1, 0)], &[(0, &[(2, 10, 600)][..]), (5000, later)]))
        };
        assert_eq!(gaps(&[(11, 10, 5600)]), []);
        assert_eq!(gaps(&[(11, 12, 5600)]), [gap(GapKind::Stopped, [600, 5000], None)]);
    }

    #[test]
    fn a_log_whose_first_pieces_have_expired_begins_with_its_backup() {
        let outline = outline(&[(1, 0), (30, 5000)], &[(0, &[(31, 40, 5600)])]);
        assert_eq!((outline.logged(), listed(&outline)), (Some([5000, 5600]), Vec::new()));
    }
}
