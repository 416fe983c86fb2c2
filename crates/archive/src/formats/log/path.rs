//! Finds the pieces that lead from one revision to another. Pure functions of the pieces' names.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{
    error::{Error, Result},
    listed::Run,
    name::{PieceName, RunId},
};

/// A piece to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Step {
    /// The piece.
    pub piece: PieceName,
    /// Its run.
    pub run: RunId,
}

/// The pieces that cover the revisions after `after` up to `until` without a gap, in the order in which
/// [`Reader`](super::Reader) reads them. The pieces come from one run and the runs that it continues. Unrelated runs
/// are never mixed. The newest run that covers the whole range is chosen.
pub fn path(runs: &[Run], after: u64, until: u64) -> Result<Vec<Step>> {
    let (mut furthest, mut last) = (after, until);
    for run in runs.iter().rev() {
        let sequence = Sequence::find(lineage(runs, run), after, until);
        if sequence.end >= until {
            return Ok(sequence.steps);
        }
        if sequence.end > furthest {
            (furthest, last) = (sequence.end, sequence.next.map_or(until, |next| next.min(until)));
        }
    }
    let first = furthest.saturating_add(1);
    if after >= until { Ok(Vec::new()) } else { Err(Error::Gap { first, last }) }
}

/// The piece that a new writer may continue from: the newest run's last piece with changes before any gap.
pub fn tip(runs: &[Run]) -> Option<Step> {
    runs.iter().rev().find_map(|run| {
        let steps: Vec<_> = own(run).collect();
        let after = steps.iter().map(|step| step.piece.first).min()?.saturating_sub(1);
        Sequence::find(steps, after, u64::MAX).steps.pop()
    })
}

/// The last revision that the log reaches from `after` without a gap, and the time of the last mark at that revision.
pub(crate) fn reach(runs: &[Run], after: u64) -> (u64, Option<Timestamp>) {
    let ends = runs.iter().map(|run| {
        let steps = lineage(runs, run);
        let end = Sequence::find(steps.clone(), after, u64::MAX).end;
        let at_end = steps.iter().filter(|step| step.piece.last == end);
        (end, at_end.map(|step| step.piece.time).max())
    });
    ends.max().unwrap_or((after, None))
}

/// The non-empty pieces of a run and of the runs that it continues.
pub(crate) fn lineage(runs: &[Run], run: &Run) -> Vec<Step> {
    let (mut steps, mut seen, mut next, mut end) =
        (Vec::new(), BTreeSet::new(), Some(run), u64::MAX);
    while let Some(run) = next.filter(|run| seen.insert(run.id)) {
        steps.extend(own(run).filter(|step| step.piece.first <= end));
        let before = run.info.as_ref().and_then(|info| info.continues.as_ref());
        end = before.map_or(end, |place| place.revision.min(end));
        next = before.and_then(|place| runs.iter().find(|run| run.id == place.run));
    }
    steps
}

/// The earliest known run in the chain of `run`. Runs with the same origin share one history. `runs` must be sorted by
/// ID, as in a listing.
pub fn origin(runs: &[Run], run: RunId) -> RunId {
    let before = |id: &RunId| {
        let run = runs.get(runs.binary_search_by_key(id, |run| run.id).ok()?)?;
        Some(run.info.as_ref()?.continues.as_ref()?.run)
    };
    // The limit ends a cycle of runs that continue each other.
    std::iter::successors(Some(run), before).take(runs.len() + 1).last().unwrap_or(run)
}

fn own(run: &Run) -> impl Iterator<Item = Step> {
    let steps = run.pieces.iter().map(|listed| Step { piece: listed.name, run: run.id });
    steps.filter(|step| !step.piece.is_empty())
}

/// A sequence of pieces without gaps.
struct Sequence {
    steps: Vec<Step>,
    /// The last revision that the pieces reach.
    end: u64,
    /// The last revision of the gap after `end`, if more pieces follow.
    next: Option<u64>,
}

impl Sequence {
    /// Where pieces overlap, the one that reaches furthest is taken.
    fn find(mut all: Vec<Step>, after: u64, until: u64) -> Self {
        all.sort_unstable();
        let (mut steps, mut all, mut end) = (Vec::new(), all.into_iter().peekable(), after);
        while end < until {
            let first = end.saturating_add(1);
            let mut best: Option<Step> = None;
            while let Some(step) = all.next_if(|step| step.piece.first <= first) {
                if best.is_none_or(|best| best.piece.last < step.piece.last) {
                    best = Some(step);
                }
            }
            let Some(best) = best.filter(|best| best.piece.last >= first) else { break };
            end = best.piece.last;
            steps.push(best);
        }
        Self { steps, end, next: all.peek().map(|step| step.piece.first.saturating_sub(1)) }
    }
}
