//! Finds the revision that etcd had at a time, and the time of a revision.
//!
//! The writer's clock may have jumped. So the log is searched by [`Stretch`], a part of a run whose times never
//! decrease, and the resulting [mark](crate#terms) is compared with other marks: a higher revision never has an earlier
//! time unless a clock was wrong. A [`Sample`] collects the marks that were read.

use std::cmp::Reverse;

use jiff::{SignedDuration, Timestamp};

use super::timeline::LONGEST_PAUSE;
use crate::{
    error::Result,
    formats::{
        cluster::EtcdId,
        log::{CLOCK_TOLERANCE, Listed, Mark, Run, RunId, Step},
    },
    listing::log::source::Source,
};

mod piece;
mod sample;
mod stretch;

use piece::read_marks;
use sample::{Sample, SampledMark};
use stretch::Stretch;

/// The most pieces, and their stored bytes, that are searched for a jump of the clock that their names hide. A day of
/// merged pieces fits unless etcd is busy.
const MAX_SEARCHED_PIECES: usize = 200;
const MAX_SEARCHED_BYTES: u64 = 32 << 20;

/// The last mark that was answered by a time.
pub(super) struct Found {
    pub(super) cluster: EtcdId,
    pub(super) mark: Mark,
    /// How far the clock went back around the mark.
    pub(super) clock_jump: Option<SignedDuration>,
}

/// Finds the last mark that was answered by `time`.
///
/// If the next mark shows that nothing changed until `time`, and no other mark casts doubt on either of them, `answered`
/// is set to `time`. Callers take a mark's age from `answered`, so they then treat it as current.
pub(super) async fn at_time(
    source: &dyn Source,
    runs: &[Run],
    time: Timestamp,
) -> Result<Option<Found>> {
    let mut stretches = stretch::all(runs);
    // Stretches may overlap. The first one that begins after `time` may have the next mark.
    stretches.truncate(stretches.partition_point(|stretch| stretch.begin <= time) + 1);
    let mut sample = Sample::new(source, runs, time);
    for stretch in stretches.iter().rev() {
        let end = stretch.pieces.last().map(|listed| listed.name.time.as_second());
        // Skip a stretch that ends before the best mark so far. Without a mark yet (`None`), every stretch is read.
        if end >= sample.last_until_time().map(|last| last.mark.answered.as_second()) {
            read_around(&mut sample, stretch, time).await?;
        }
    }
    // These pieces only serve to check the clock, so an unreadable one is skipped. A failing store is still an error.
    for (run, listed) in pieces_that_may_hide_jump(&stretches, time) {
        sample.add_if_readable(run, listed).await?;
    }
    let Some(last) = sample.last_until_time() else { return Ok(None) };
    // The clock may have jumped ahead over `time`, and later back. Marks from in between are dated after `time`, but
    // may have been written before `last`. So after such a jump, the next mark counts only if it is within
    // `LONGEST_PAUSE` of `last`, as consecutive marks of an active log are.
    let has_jumped_over_time = sample.clock_skipped_time(&last);
    let follows_last = |next: &SampledMark| {
        !has_jumped_over_time
            || next.mark.answered.duration_since(last.mark.answered) < LONGEST_PAUSE
    };
    let next =
        sample.first_after_time().filter(|next| follows_last(next) && is_idle(&last, next, time));
    let mut mark = last.mark;
    let jump = sample.find_backward_jump(&last).await?;
    if jump.is_none()
        && let Some(next) = next
        && sample.find_backward_jump(&next).await?.is_none()
    {
        mark.answered = time;
    }
    // The clock may also have gone back between the question and the answer.
    let during_read = Some(mark.asked.duration_since(mark.answered));
    let clock_jump = jump.or(during_read.filter(|jump| *jump > CLOCK_TOLERANCE));
    Ok(Some(Found { cluster: last.cluster, mark, clock_jump }))
}

/// Whether the marks before and after `time` show that nothing changed from `last` until `time`.
fn is_idle(last: &SampledMark, next: &SampledMark, time: Timestamp) -> bool {
    // If the writer's clock jumped ahead between the marks, `next` may really be from before `time`. The log does not
    // record a jump during a restart of the writer, and a run without `is_clock_checked` records none, so only the store's clock shows
    // it. A mark is ahead of the store if it is dated clearly later than the store dates its piece. If `last` is ahead
    // too, the two clocks already differed, which is no sign of a jump.
    let has_jumped = next.is_ahead_of_store() && !last.is_ahead_of_store();
    // A read may return the revision of any moment since it was asked, so `next` must not be asked before `time`.
    (next.cluster, next.mark.revision) == (last.cluster, last.mark.revision)
        && next.mark.asked >= time
        && !has_jumped
}

/// Adds pieces of `stretch` to the sample until it has a mark on each side of `time`, if there is one. That may take
/// several pieces, because names have whole seconds and a piece may have no mark.
async fn read_around(
    sample: &mut Sample<'_>,
    stretch: &Stretch<'_>,
    time: Timestamp,
) -> Result<()> {
    let (earlier, later) = stretch.pieces.split_at(first_piece_reaching(stretch, time));
    let mut has_earlier = false;
    for listed in later {
        let marks = sample.add(stretch.run.id, listed).await?;
        has_earlier |= marks.iter().any(|sampled| sampled.mark.answered <= time);
        if marks.iter().any(|sampled| sampled.mark.answered > time) {
            break;
        }
    }
    for listed in earlier.iter().rev() {
        if has_earlier {
            break;
        }
        has_earlier = !sample.add(stretch.run.id, listed).await?.is_empty();
    }
    Ok(())
}

/// The index of the first piece that ends in the second of `time` or later.
fn first_piece_reaching(stretch: &Stretch<'_>, time: Timestamp) -> usize {
    stretch.pieces.partition_point(|listed| listed.name.time.as_second() < time.as_second())
}

/// Selects the pieces after `time` in which the clock may have gone back although their names do not show it. The most
/// likely come first, up to the limits of the search.
///
/// This only concerns older runs, which lack `is_clock_checked`. After a jump back, they repeat the
/// highest time in the names until the clock reaches it again. So pieces are grouped by that time, and larger groups
/// rank higher. The last group of a stretch ranks highest whatever its size, because the stretch may have ended before
/// the clock caught up.
fn pieces_that_may_hide_jump<'a>(
    stretches: &[Stretch<'a>],
    time: Timestamp,
) -> Vec<(RunId, &'a Listed)> {
    let mut ranked = Vec::new();
    for stretch in stretches {
        if stretch.run.info.as_ref().is_some_and(|info| info.is_clock_checked) {
            continue;
        }
        let (_, later) = stretch.pieces.split_at(first_piece_reaching(stretch, time));
        let mut groups = later.chunk_by(|one, next| one.name.time == next.name.time).peekable();
        while let Some(group) = groups.next() {
            let rank = if groups.peek().is_some() { group.len() } else { usize::MAX };
            ranked.extend(group.iter().map(|listed| (rank, stretch.run.id, *listed)));
        }
    }
    ranked.sort_by_key(|(rank, ..)| Reverse(*rank));
    let mut bytes = 0_u64;
    let affordable = ranked.into_iter().take(MAX_SEARCHED_PIECES).take_while(|(.., listed)| {
        bytes = bytes.saturating_add(listed.size);
        bytes <= MAX_SEARCHED_BYTES
    });
    affordable.map(|(_, run, listed)| (run, listed)).collect()
}

/// When etcd was first seen at `revision` or later. `step` names the piece that has this revision. Returns the time of
/// the piece's last mark if none of its marks reaches `revision`.
pub async fn time_of(source: &dyn Source, step: Step, revision: u64) -> Result<Timestamp> {
    let mut marks = read_marks(source, step).await?.into_iter().map(|(_, mark)| mark);
    Ok(marks.find(|mark| mark.revision >= revision).map_or(step.piece.time, |mark| mark.answered))
}

/// The first mark of a piece, if it has one.
pub async fn first_mark(source: &dyn Source, step: Step) -> Result<Option<Mark>> {
    Ok(read_marks(source, step).await?.first().map(|(_, mark)| *mark))
}

/// Reads a piece to its end, and fails if it is damaged.
pub async fn check_piece(source: &dyn Source, step: Step) -> Result<()> {
    read_marks(source, step).await.map(drop)
}
