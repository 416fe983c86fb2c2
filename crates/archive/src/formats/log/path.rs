//! Finds the pieces that lead from one revision to another. Pure functions of the pieces' names.
//!
//! `runs` must be sorted by ID, as in a listing. Each restart of the writer adds one, so there may be thousands.

use std::collections::{BTreeMap, BTreeSet};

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
    for run in branches(runs) {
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

/// The ranges of revisions that one lineage has without a gap: the first, the last, and the time of the last mark at that.
pub(crate) struct Coverage(Vec<(u64, u64, Timestamp)>);

impl Coverage {
    pub(crate) fn of(runs: &[Run]) -> Self {
        let mut all = Vec::new();
        for run in branches(runs) {
            let mut steps = lineage(runs, run);
            steps.sort_unstable();
            let mut ranges: Vec<(u64, u64, Timestamp)> = Vec::new();
            for PieceName { first, last, time, .. } in steps.into_iter().map(|step| step.piece) {
                match ranges.last_mut().filter(|(_, end, _)| first <= end.saturating_add(1)) {
                    Some((_, end, latest)) => (*end, *latest) = (*end, *latest).max((last, time)),
                    None => ranges.push((first, last, time)),
                }
            }
            all.append(&mut ranges);
        }
        Self(all)
    }

    /// The last revision that the log reaches from `after` without a gap, and the time of the last mark at that revision.
    pub(crate) fn reach(&self, after: u64) -> (u64, Option<Timestamp>) {
        let touching = self
            .0
            .iter()
            .filter(|(first, last, _)| *first <= after.saturating_add(1) && *last >= after);
        touching.map(|(_, last, time)| (*last, Some(*time))).max().unwrap_or((after, None))
    }
}

/// The runs, newest first, without those whose whole lineage is part of a newer one's.
fn branches(runs: &[Run]) -> impl Iterator<Item = &Run> {
    // For each run, the highest revision at which a newer one continues it.
    let mut continued: BTreeMap<RunId, u64> = BTreeMap::new();
    runs.iter().rev().filter(move |run| {
        let before = run.info.as_ref().and_then(|info| info.continues.as_ref());
        let last_start = own(run).map(|step| step.piece.first).max();
        let reaches =
            |run: RunId, revision| continued.get(&run).is_some_and(|end| Some(*end) >= revision);
        let is_included = reaches(run.id, last_start.max(before.map(|place| place.revision)))
            || last_start.is_none()
                && before.is_some_and(|place| reaches(place.run, Some(place.revision)));
        if let Some(place) = before {
            let end = continued.entry(place.run).or_default();
            *end = place.revision.max(*end);
        }
        !is_included
    })
}

fn find(runs: &[Run], id: RunId) -> Option<&Run> {
    runs.get(runs.binary_search_by_key(&id, |run| run.id).ok()?)
}

/// The non-empty pieces of a run and of the runs that it continues.
pub(crate) fn lineage(runs: &[Run], run: &Run) -> Vec<Step> {
    let (mut steps, mut seen, mut next, mut end) =
        (Vec::new(), BTreeSet::new(), Some(run), u64::MAX);
    while let Some(run) = next.filter(|run| seen.insert(run.id)) {
        steps.extend(own(run).filter(|step| step.piece.first <= end));
        let before = run.info.as_ref().and_then(|info| info.continues.as_ref());
        end = before.map_or(end, |place| place.revision.min(end));
        next = before.and_then(|place| find(runs, place.run));
    }
    steps
}

/// The earliest known run in the chain of `run`. Runs with the same origin share one history.
pub fn origin(runs: &[Run], run: RunId) -> RunId {
    let before = |id: &RunId| Some(find(runs, *id)?.info.as_ref()?.continues.as_ref()?.run);
    // The limit ends a cycle of runs that continue each other.
    std::iter::successors(Some(run), before).take(runs.len() + 1).last().unwrap_or(run)
}

/// [`origin`] for many runs. It follows each chain only once.
pub fn origins(runs: &[Run]) -> impl Fn(RunId) -> RunId + use<> {
    let mut known = BTreeMap::new();
    for run in runs {
        let before = run.info.as_ref().and_then(|info| known.get(&info.continues.as_ref()?.run));
        known.insert(run.id, before.copied().unwrap_or_else(|| origin(runs, run.id)));
    }
    move |run| known.get(&run).copied().unwrap_or(run)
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

#[cfg(test)]
mod tests;
