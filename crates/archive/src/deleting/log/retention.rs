//! Decides which pieces expire and which revisions can be restored. Pure functions of listings.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::formats::log::{Coverage, Listed, PieceName, Run, RunId, Step, lineage, origins, tip};

mod base;
mod stretches;

pub use base::{Base, LONGEST};
pub use stretches::Stretch;

/// How long a log is kept after its last write.
const DISCONTINUED: SignedDuration = SignedDuration::from_hours(24);

/// The objects that may be deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expired {
    /// Pieces.
    pub pieces: Vec<Step>,
    /// Runs that have no pieces left after the deletion.
    pub runs: Vec<RunId>,
}

/// The pieces that may be deleted: they are older than `keep`, and no remaining backup needs them to reach a time
/// within `keep`. `now` is the store's current time, see [`now`](crate::listing::log::now).
///
/// A restore to any moment since `now - keep` needs the newest sound backup before that time (see [`first`]) and the
/// whole log since that backup. The newest piece with changes always stays, because the next writer continues from it.
/// So does the last piece before that time if a backup has its revision, because it has the mark for the oldest times.
pub fn expired(runs: &[Run], bases: &[Base], now: Timestamp, keep: SignedDuration) -> Expired {
    let border = now.checked_sub(keep).unwrap_or(Timestamp::MIN);
    let (first, newest) = (first(bases, border), newest(runs));
    let current = current(runs, first.map_or(border, |base| base.committed));
    let is_backed_up =
        |step: &Step| bases.iter().any(|base| base.is_sound && base.revision == step.piece.last);
    let staying = [newest, last_before(runs, border).filter(is_backed_up)];
    let is_over = |listed: &Listed, has_ended: bool| {
        let piece = &listed.name;
        let is_in = |base: Base| piece.last <= base.revision && listed.modified < base.committed;
        // A piece that continues a young backup looks old only if the store's clock was wrong.
        let continues_none =
            || bases.iter().all(|base| !base.is_sound || piece.last <= base.revision);
        listed.modified < border
            && (has_ended || first.map_or_else(continues_none, is_in))
            && !bases.iter().any(|base| base.is_read && follows(piece, base, bases))
    };
    let (mut expired, origin) = (Expired::default(), origins(runs));
    for (earlier_runs, run) in runs.iter().enumerate() {
        let has_ended = !current.contains(&origin(run.id));
        let over = run.pieces.iter().filter(|listed| is_over(listed, has_ended));
        let over = over.map(|listed| Step { piece: listed.name, run: run.id });
        let over: Vec<_> = over.filter(|step| !staying.contains(&Some(*step))).collect();
        let is_last = runs.last().is_some_and(|last| last.id == run.id);
        // The run that begins another history is all that separates it from the earlier runs that stay.
        let separates_histories = run.info.as_ref().is_some_and(|info| info.is_other_history)
            && expired.runs.len() < earlier_runs;
        let is_needed = is_last || separates_histories;
        if over.len() == run.pieces.len() && run.id.start() < border && !is_needed {
            expired.runs.push(run.id);
        }
        expired.pieces.extend(over);
    }
    expired
}

/// The backup that the log starts from: the newest sound one before `border`. This backup must stay as long as the log.
pub fn first(bases: &[Base], border: Timestamp) -> Option<Base> {
    let before = bases.iter().filter(|base| base.is_sound && base.committed <= border);
    before.max_by_key(|base| (base.start, base.revision)).copied()
}

/// The backups that must stay as long as the log:
///
/// - the [`first`] backup, or the oldest one while all are younger than `keep`;
/// - one for every [`LONGEST`] revisions, so that no restore reads more;
/// - one for each quarter of `keep`, because otherwise old pieces could never be deleted and the log would grow;
/// - the first one with authentication, and the one that records when authentication was enabled.
pub fn needed(bases: &[Base], now: Timestamp, keep: SignedDuration) -> Vec<Base> {
    let border = now.checked_sub(keep).unwrap_or(Timestamp::MIN);
    let oldest =
        || bases.iter().filter(|base| base.is_sound).min_by_key(|base| base.start).copied();
    let Some(first) = first(bases, border).or_else(oldest) else { return Vec::new() };
    let mut later: Vec<_> =
        bases.iter().filter(|base| base.is_sound && base.start > first.start).collect();
    later.sort_unstable_by_key(|base| (base.start, base.revision));
    let (mut needed, mut last) = (vec![first], first);
    let mut awaits_order = false;
    for base in later {
        let is_too_far = needed.last().is_some_and(|kept| kept.is_too_far_from(base, keep));
        if is_too_far && needed.last() != Some(&last) {
            needed.push(last);
        }
        if last.predates_auth_in(base) || (awaits_order && base.users_changed.is_some()) {
            needed.push(*base);
            awaits_order = base.users_changed.is_none();
        }
        last = *base;
    }
    needed
}

/// Expires the whole log if nothing was written for a day, no restore is reading the log, and a sound backup has its
/// last revision. Otherwise expires nothing. `now` is the store's current time.
pub fn discontinued(runs: &[Run], bases: &[Base], now: Timestamp) -> Expired {
    let all = || runs.iter().flat_map(|run| run.pieces.iter().map(|listed| (run.id, listed)));
    let written =
        |run: &Run| run.pieces.iter().map(|it| it.modified).max().unwrap_or(run.id.start());
    let is_old = runs.iter().map(written).all(|time| now.duration_since(time) > DISCONTINUED);
    // The last run may have no changes at all.
    let end = newest(runs).or_else(|| tip(runs)).map_or(0, |step| step.piece.last);
    let is_backed_up = bases.iter().any(|base| base.is_sound && base.revision >= end);
    if !is_old || !is_backed_up || bases.iter().any(|base| base.is_read && base.revision < end) {
        return Expired::default();
    }
    let pieces = all().map(|(run, listed)| Step { piece: listed.name, run }).collect();
    Expired { pieces, runs: runs.iter().map(|run| run.id).collect() }
}

/// The origins of the runs that may continue a backup from this time. The other runs ended before it by the store's
/// clock, and may have higher revisions from an earlier history.
fn current(runs: &[Run], since: Timestamp) -> BTreeSet<RunId> {
    let later = runs.iter().filter(|run| run.pieces.iter().any(|it| it.modified >= since));
    later.chain(runs.last()).map(|run| run.id).map(origins(runs)).collect()
}

/// Whether the piece leads from this backup to the next sound one.
fn follows(piece: &PieceName, base: &Base, bases: &[Base]) -> bool {
    let later = bases.iter().filter(|one| one.is_sound && one.start > base.start);
    let next = later.min_by_key(|one| one.start);
    piece.last > base.revision && next.is_none_or(|next| piece.first <= next.revision)
}

/// Of the pieces that were stored before `border`, the one with the latest mark.
fn last_before(runs: &[Run], border: Timestamp) -> Option<Step> {
    let all = runs.iter().flat_map(|run| run.pieces.iter().map(|listed| (run.id, listed)));
    let old = all.filter(|(_, listed)| listed.modified < border);
    let steps = old.map(|(run, listed)| Step { piece: listed.name, run });
    steps.max_by_key(|step| (step.piece.time, step.piece.last))
}

fn newest(runs: &[Run]) -> Option<Step> {
    let last = runs.last()?;
    lineage(runs, last).into_iter().max_by_key(|step| (step.piece.last, step.piece.time))
}

/// Revisions that cannot be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The first missing revision.
    pub first: u64,
    /// The last missing revision.
    pub last: u64,
    /// When the log ended before the hole.
    pub from: Timestamp,
    /// When the backup after the hole started.
    pub to: Timestamp,
}

/// The revisions that can be restored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// Every revision from this time to the end of the log can be restored.
    pub since: Option<Timestamp>,
    /// The revision at `since`.
    pub first: u64,
    /// The holes before `since`, newest first.
    pub holes: Vec<Hole>,
    /// The ranges that can be restored with the log, oldest first.
    pub stretches: Vec<Stretch>,
}

/// Finds the holes. A backup fills a preceding hole back to the backup's compacted revision.
pub fn holes(runs: &[Run], bases: &[Base]) -> Reach {
    let mut sound: Vec<_> = bases.iter().filter(|base| base.is_sound).collect();
    sound.sort_unstable_by_key(|base| std::cmp::Reverse((base.start, base.revision)));
    let coverage = Coverage::of(runs);
    let mut found =
        Reach { stretches: stretches::find(runs, &coverage, bases), ..Reach::default() };
    // The oldest restorable revision after `base`, and the start time of the backup that follows `base`.
    let mut later: Option<(u64, Timestamp)> = None;
    for base in sound {
        let (end, time) = coverage.reach(base.revision);
        match later.filter(|(oldest, _)| end.saturating_add(1) < *oldest) {
            Some((oldest, to)) => {
                let (first, last) = (end.saturating_add(1), oldest.saturating_sub(1));
                found.holes.push(Hole { first, last, from: time.unwrap_or(base.start), to });
                later = None;
            }
            None if found.holes.is_empty() => {
                (found.since, found.first) = (Some(base.start), base.revision);
            }
            None => {}
        }
        let oldest = later.map_or(base.compacted, |(oldest, _)| oldest.min(base.compacted));
        later = Some((oldest, base.start));
    }
    found
}

#[cfg(test)]
mod tests;
