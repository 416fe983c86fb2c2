//! Collects the marks that are read to resolve one requested time, and finds jumps of the writer's clock in them.
//!
//! Two marks contradict each other if the higher revision has the earlier time.

use std::collections::{BTreeMap, btree_map::Entry};

use jiff::{SignedDuration, Timestamp};

use super::piece::read_marks;
use crate::{
    error::{Error, Result},
    formats::{
        cluster::EtcdId,
        log::{self, CLOCK_TOLERANCE, Listed, Mark, Run, RunId, Step},
    },
    listing::log::source::Source,
};

/// How many pieces are read in search of a contradiction that their names suggest.
const MAX_SUSPECTS: usize = 8;
/// A clock that passed through a time, and did not jump over it, has left marks this close to that time.
const NEAR: SignedDuration = SignedDuration::from_secs(10);

/// A mark and where it was found.
#[derive(Clone, Copy, Debug)]
pub(super) struct SampledMark {
    pub(super) cluster: EtcdId,
    pub(super) mark: Mark,
    /// The first of the runs that lead to the mark's run without a gap. Only marks of one origin have comparable
    /// revisions.
    origin: RunId,
    /// When its piece was written, by the clock of the store.
    stored: Timestamp,
}

impl SampledMark {
    /// Whether the writer's clock was ahead of the store's. A mark is answered before it is stored, so an earlier time
    /// is normal, and does not show a clock that was behind.
    pub(super) fn is_ahead_of_store(&self) -> bool {
        self.mark.answered.duration_since(self.stored) > CLOCK_TOLERANCE
    }
}

/// The marks of some pieces. No piece is read twice.
pub(super) struct Sample<'a> {
    source: &'a dyn Source,
    runs: &'a [Run],
    /// The requested time.
    time: Timestamp,
    /// The marks of each piece that was read. A `Step` identifies a piece by its name and its run.
    pieces: BTreeMap<Step, Vec<SampledMark>>,
}

impl<'a> Sample<'a> {
    pub(super) fn new(source: &'a dyn Source, runs: &'a [Run], time: Timestamp) -> Self {
        Self { source, runs, time, pieces: BTreeMap::new() }
    }

    /// Adds the marks of a piece, and returns them.
    pub(super) async fn add(&mut self, run: RunId, listed: &Listed) -> Result<&[SampledMark]> {
        let step = Step { piece: listed.name, run };
        match self.pieces.entry(step) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(new) => {
                let origin = log::origin(self.runs, run);
                let to_sampled = |(cluster, mark)| SampledMark {
                    cluster,
                    mark,
                    origin,
                    stored: listed.modified,
                };
                Ok(new.insert(
                    read_marks(self.source, step).await?.into_iter().map(to_sampled).collect(),
                ))
            }
        }
    }

    /// Like [`Self::add`], but ignores a missing, damaged or unreadable piece. Use it for pieces that only serve to
    /// check the clock, which must not make a restore fail.
    pub(super) async fn add_if_readable(&mut self, run: RunId, listed: &Listed) -> Result<()> {
        match self.add(run, listed).await {
            Err(Error::NotFound(_) | Error::Damaged { .. }) => Ok(()),
            // The piece may be intact but cannot be used, for example because its key is missing.
            Err(error) if error.is_unread() => Ok(()),
            added => added.map(drop),
        }
    }

    fn all(&self) -> impl Iterator<Item = &SampledMark> {
        self.pieces.values().flatten()
    }

    /// The last mark that was answered by the requested time. Only the answer proves that etcd had the revision by
    /// then.
    pub(super) fn last_until_time(&self) -> Option<SampledMark> {
        let before = self.all().filter(|sampled| sampled.mark.answered <= self.time);
        before.max_by_key(|sampled| (sampled.mark.answered, sampled.mark.revision)).copied()
    }

    /// The first mark that was answered after the requested time.
    pub(super) fn first_after_time(&self) -> Option<SampledMark> {
        let after = self.all().filter(|sampled| sampled.mark.answered > self.time);
        after.min_by_key(|sampled| (sampled.mark.answered, sampled.mark.revision)).copied()
    }

    /// Whether the clock jumped ahead over the requested time, in the runs of `subject`'s origin. The writer records
    /// such a jump as a mark that was asked by the old clock and answered by the new one. A read that took longer than
    /// [`CLOCK_TOLERANCE`] looks the same, and counts as a jump too.
    pub(super) fn clock_skipped_time(&self, subject: &SampledMark) -> bool {
        self.all().filter(|sampled| sampled.origin == subject.origin).any(
            |SampledMark { mark, .. }| {
                mark.answered.duration_since(mark.asked) > CLOCK_TOLERANCE
                    && (mark.asked..mark.answered).contains(&self.time)
            },
        )
    }

    /// Searches for marks that contradict `subject`, the last mark until the requested time or the first one after it.
    /// Returns the largest jump back of the clock that they show. It is unknown which of two such marks has the wrong
    /// time.
    pub(super) async fn find_backward_jump(
        &mut self,
        subject: &SampledMark,
    ) -> Result<Option<SignedDuration>> {
        for (run, listed) in suspects(self.runs, subject) {
            self.add_if_readable(run, listed).await?;
        }
        let related = || {
            self.all()
                .filter(|sampled| sampled.origin == subject.origin)
                .map(|sampled| sampled.mark)
        };
        // If the clock jumped ahead over the requested time and later back, it has shown that time only once. The marks
        // from while it was ahead then cause no ambiguity. Only a mark near `subject`, and so near that time, shows
        // that the clock passed through it again.
        let clock_skipped_time = self.clock_skipped_time(subject);
        let is_relevant = |mark: &Mark| {
            !clock_skipped_time || mark.answered.duration_since(subject.mark.answered).abs() <= NEAR
        };
        let jump = |mark: Mark| went_back(&mark, &subject.mark).or(went_back(&subject.mark, &mark));
        Ok(related().filter(is_relevant).filter_map(jump).max())
    }
}

/// Returns how far the clock went back if `lower` has the lower revision, yet was asked after `higher` was answered.
/// With a correct clock, linearizable reads make that impossible.
fn went_back(lower: &Mark, higher: &Mark) -> Option<SignedDuration> {
    let jump = lower.asked.duration_since(higher.answered);
    (lower.revision < higher.revision && jump > CLOCK_TOLERANCE).then_some(jump)
}

/// Selects the pieces whose names contradict `subject` most. They must be read to be sure, because a piece without
/// marks repeats the time of the piece before it.
fn suspects<'a>(runs: &'a [Run], subject: &SampledMark) -> Vec<(RunId, &'a Listed)> {
    let mut suspects = Vec::new();
    let origin = log::origins(runs);
    for run in runs.iter().filter(|run| origin(run.id) == subject.origin) {
        for listed in &run.pieces {
            let time = listed.name.time;
            let mark_from_name = Mark { asked: time, answered: time, revision: listed.name.last };
            let jump = went_back(&mark_from_name, &subject.mark)
                .or(went_back(&subject.mark, &mark_from_name));
            suspects.extend(jump.map(|jump| (jump, run.id, listed)));
        }
    }
    suspects.sort_unstable();
    suspects.into_iter().rev().take(MAX_SUSPECTS).map(|(_, run, listed)| (run, listed)).collect()
}
