//! Keeps the change log of an idle etcd from growing. Pure functions of listings.
//!
//! Everything after the log's first backup normally stays, and an idle etcd gets no new backup. But two marks of one
//! revision prove that nothing changed between them, so the empty pieces in between can go. Every time stays exact.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use super::retention::Expired;
use crate::formats::log::{Run, RunId, Step, origins};

/// A younger run may still have a writer, which would take the deletion of its `run.json` for a loss of data.
const SHORTEST_KEEP: SignedDuration = SignedDuration::from_hours(1);

/// Adds the empty pieces that are older than `keep` to `expired`, except the first and the last of each revision. Also
/// adds the runs that had nothing else. `now` is the store's current time.
///
/// A run stays if a remaining run continues it, or if it is in `named_by_backups`: a restore follows these links from
/// a backup to the later changes. Such a run keeps a piece, because every release deletes an old run without pieces.
pub fn expire_idle_parts(
    expired: &mut Expired,
    runs: &[Run],
    named_by_backups: &BTreeSet<RunId>,
    now: Timestamp,
    keep: SignedDuration,
) {
    let border = now.checked_sub(keep.max(SHORTEST_KEEP)).unwrap_or(Timestamp::MIN);
    let expired_pieces: BTreeSet<_> = expired.pieces.iter().copied().collect();
    let mut surplus = surplus_pieces(runs, &expired_pieces, border);
    let loses_all_pieces = |run: &&Run| {
        steps(run).all(|step| expired_pieces.contains(&step) || surplus.contains(&step))
    };
    let mut emptied: Vec<_> = runs.iter().filter(loses_all_pieces).collect();
    emptied.retain(|run| !expired.runs.contains(&run.id));
    // A run that continues no other may begin a history.
    let is_spare = |run: &&&Run| {
        run.id.start() < border
            && continued_run(run).is_some()
            && run.pieces.iter().all(|listed| listed.name.is_empty())
            && !named_by_backups.contains(&run.id)
            && runs.last().is_some_and(|last| last.id != run.id)
    };
    let mut spare: BTreeSet<_> = emptied.iter().filter(is_spare).map(|run| run.id).collect();
    let stays = |run: &&Run| !spare.contains(&run.id) && !expired.runs.contains(&run.id);
    let mut linked: Vec<_> = runs.iter().filter(stays).filter_map(continued_run).collect();
    while let Some(id) = linked.pop() {
        if spare.remove(&id) {
            linked.extend(find(runs, id).and_then(continued_run));
        }
    }
    for run in emptied.iter().filter(|run| !spare.contains(&run.id)) {
        if let Some(last) = steps(run).rfind(|step| surplus.contains(step)) {
            surplus.remove(&last);
        }
    }
    expired.pieces.extend(surplus);
    expired.runs.extend(spare);
}

/// The run that a new run should continue in place of `idle`, which has no changes: the earliest one that was at the
/// same position. A chain of runs without changes could never expire.
pub fn run_to_continue(runs: &[Run], idle: RunId) -> RunId {
    let start_of = |id: RunId| find(runs, id).and_then(|run| run.info.as_ref()?.continues.as_ref());
    let Some(start) = start_of(idle) else { return idle };
    let places = std::iter::successors(Some(start), |place| start_of(place.run));
    // The limit ends a cycle of runs that continue each other.
    let same = places.take(runs.len()).take_while(|place| place.position() == start.position());
    same.last().map_or(idle, |place| place.run)
}

/// The empty pieces from before `border` that lie between two others of their revision, which stay.
fn surplus_pieces(runs: &[Run], expired: &BTreeSet<Step>, border: Timestamp) -> BTreeSet<Step> {
    let mut by_revision: BTreeMap<_, Vec<Step>> = BTreeMap::new();
    let origin_of = origins(runs);
    for run in runs {
        let origin = origin_of(run.id);
        for listed in run.pieces.iter().filter(|it| it.name.is_empty() && it.modified < border) {
            let step = Step { piece: listed.name, run: run.id };
            if !expired.contains(&step) {
                by_revision.entry((origin, listed.name.last)).or_default().push(step);
            }
        }
    }
    let inner = |mut by_time: Vec<Step>| {
        by_time.sort_unstable();
        by_time.pop();
        by_time.into_iter().skip(1)
    };
    by_revision.into_values().flat_map(inner).collect()
}

fn steps(run: &Run) -> impl DoubleEndedIterator<Item = Step> {
    run.pieces.iter().map(|listed| Step { piece: listed.name, run: run.id })
}

fn continued_run(run: &Run) -> Option<RunId> {
    Some(run.info.as_ref()?.continues.as_ref()?.run)
}

fn find(runs: &[Run], id: RunId) -> Option<&Run> {
    runs.iter().find(|run| run.id == id)
}

#[cfg(test)]
mod tests;
