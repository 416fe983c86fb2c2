//! How many keys were written and deleted in each second.
//!
//! The listing gives the number of revisions in each piece, which is enough for a first picture. But one revision can
//! delete a million keys, so the exact numbers need every piece. The log is therefore cut into spans, which are counted
//! one by one, newest first.

use std::ops::{Range, RangeInclusive};
use std::path::Path;

use jiff::Timestamp;
use serde::Serialize;
use snapshot::Record;

use super::gaps::{self, Gap, GapKind};
use super::key_filter::KeyFilter;
use super::outline::{Outline, Piece, Span};
use super::scan::{Damage, Wanted};
use crate::base::error::Result;
use crate::listing::reader::Reader;

/// A span ends at this stored size or this number of pieces. One span at a time is on the disk.
const SPAN_SIZE: u64 = 32 << 20;
const SPAN_PIECES: usize = 200;
/// A longer log is counted in steps of several seconds, so that the counts need about 10 MB at most.
const MOST_TICKS: i64 = 300_000;
/// Each divides the next, so that a step never lies in two buckets.
const GRAINS: [i64; 6] = [1, 5, 10, 60, 300, 3600];
/// A change may be dated by a mark in the next piece, which is due this many seconds later at most.
const LATE_MARK: i64 = 120;

/// The counts of a change log. Times are whole seconds since 1970.
#[derive(Debug, Default)]
pub struct Activity {
    /// Oldest first.
    parts: Vec<Part>,
    gaps: Vec<Gap>,
    grain: i64,
}

#[derive(Debug)]
struct Part {
    span: Span,
    pieces: Vec<Piece>,
    counted: Option<Counted>,
}

/// The counts of one span.
#[derive(Debug)]
pub struct Counted {
    span: Span,
    grain: i64,
    /// In the order of the revisions.
    ticks: Vec<Tick>,
    keys: KeyFilter,
    damaged: Vec<Damage>,
}

#[derive(Debug)]
struct Tick {
    second: i64,
    first: u64,
    last: u64,
    writes: u32,
    deletes: u32,
}

/// Counts in buckets of equal length.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Histogram {
    /// The keys that were created or changed.
    pub writes: Vec<u64>,
    /// The keys that were deleted.
    pub deletes: Vec<u64>,
    /// The revisions that are not counted yet, spread evenly over the time of their piece.
    pub uncounted: Vec<u64>,
}

impl Reader {
    /// Reads a span for [`Activity::add`]. `grain` is [`Activity::grain`], and `scratch` a folder for temporary files.
    pub async fn count(
        &self,
        outline: &Outline,
        span: &Span,
        grain: i64,
        scratch: &Path,
    ) -> Result<Counted> {
        let (all, empty) = (Wanted::below(Vec::new()), Counted::new(span.clone(), grain));
        let add = |counted: &mut Counted, record: Record, time| counted.add(&record, time);
        let (mut counted, damaged) = self.fold(outline, span, all, scratch, empty, add).await?;
        counted.ticks.shrink_to_fit();
        // The piece after the span was read for its marks only.
        let is_own = |damage: &Damage| damage.revisions.start() <= span.revisions.end();
        Ok(Counted { damaged: damaged.into_iter().filter(is_own).collect(), ..counted })
    }
}

impl Counted {
    fn new(span: Span, grain: i64) -> Self {
        let keys = KeyFilter::for_revisions(length(&span.revisions));
        Self { span, grain: grain.max(1), ticks: Vec::new(), keys, damaged: Vec::new() }
    }

    fn add(&mut self, record: &Record, time: Timestamp) {
        self.keys.insert(&record.key);
        let second = time.as_second() - time.as_second().rem_euclid(self.grain);
        let (first, last) = (record.mod_revision, record.mod_revision);
        // If the clock was set back, the changes stay in their order.
        if self.ticks.last().is_none_or(|tick| tick.second < second) {
            self.ticks.push(Tick { second, first, last, writes: 0, deletes: 0 });
        }
        if let Some(tick) = self.ticks.last_mut() {
            let count = if record.is_deletion { &mut tick.deletes } else { &mut tick.writes };
            (*count, tick.last) = (count.saturating_add(1), last);
        }
    }
}

impl Activity {
    /// Takes over a new listing. Counts of undamaged revisions that are still stored are kept.
    pub fn update(&mut self, outline: &Outline) {
        let mut known = std::mem::take(&mut self.parts);
        known.retain(|part| part.counted.as_ref().is_some_and(|it| it.damaged.is_empty()));
        for history in &outline.histories {
            for pieces in &history.stretches {
                let Some((first, last)) = pieces.first().zip(pieces.last()) else { continue };
                let (since, end) = (*first.revisions.start(), *last.revisions.end());
                let span = |revisions| Span { history: history.name.clone(), revisions, since };
                let is_inside = |Part { span, .. }: &mut Part| {
                    span.history == history.name
                        && since <= *span.revisions.start()
                        && *span.revisions.end() <= end
                };
                let mut next = since;
                for mut part in known.extract_if(.., is_inside) {
                    let before = next..=part.span.revisions.start().saturating_sub(1);
                    self.parts.extend(cut(pieces, &span(before)));
                    (next, part.span.since) = (part.span.revisions.end().saturating_add(1), since);
                    self.parts.push(part);
                }
                self.parts.extend(cut(pieces, &span(next..=end)));
            }
        }
        self.gaps = gaps::listed(outline);
        let seconds = outline.logged().map_or(0, |[from, to]| to - from);
        let is_coarse = |grain: &i64| seconds / grain <= MOST_TICKS;
        self.grain = GRAINS.into_iter().find(is_coarse).unwrap_or(86_400).max(self.grain);
    }

    /// The seconds that are counted together.
    pub fn grain(&self) -> i64 {
        self.grain
    }

    /// The newest span that is not counted yet.
    pub fn next_uncounted(&self) -> Option<&Span> {
        self.parts.iter().rfind(|part| part.counted.is_none()).map(|part| &part.span)
    }

    /// Ignores a span that an update has cut differently meanwhile.
    pub fn add(&mut self, counted: Counted) {
        if let Some(part) = self.parts.iter_mut().find(|part| part.span == counted.span) {
            part.counted = Some(counted);
        }
    }

    /// The number of counted revisions, and that of all.
    pub fn progress(&self) -> [u64; 2] {
        let revisions = |part: &Part| length(&part.span.revisions);
        let counted = self.parts.iter().filter(|part| part.counted.is_some());
        [counted.map(revisions).sum(), self.parts.iter().map(revisions).sum()]
    }

    /// The gaps in the listing and the damage that was found so far, oldest first.
    pub fn gaps(&self) -> Vec<Gap> {
        let mut gaps = self.gaps.clone();
        for (part, counted) in self.counted() {
            if let Some(tick) = counted.ticks.first() {
                let precedes = |gap: &&mut Gap| {
                    gap.revisions.is_some_and(|[_, last]| last.saturating_add(1) == tick.first)
                        && (gap.from..gap.to).contains(&tick.second)
                };
                gaps.iter_mut().filter(precedes).for_each(|gap| gap.to = tick.second);
            }
            gaps.extend(counted.damaged.iter().map(|damage| part.gap(damage)));
        }
        gaps.sort_by_key(|gap| gap.from);
        gaps
    }

    /// `buckets` buckets of `width` seconds, starting at the second `from`.
    pub fn histogram(&self, from: i64, width: u32, buckets: u16) -> Histogram {
        let (width, zeros) = (i64::from(width.max(1)), || vec![0; buckets.into()]);
        let mut all = Histogram { writes: zeros(), deletes: zeros(), uncounted: zeros() };
        let bucket = |second: i64| second.saturating_sub(from).div_euclid(width);
        let add = |counts: &mut [u64], bucket: i64, more: u64| {
            if let Some(count) = usize::try_from(bucket).ok().and_then(|it| counts.get_mut(it)) {
                *count += more;
            }
        };
        for tick in self.counted().flat_map(|(_, counted)| &counted.ticks) {
            add(&mut all.writes, bucket(tick.second), tick.writes.into());
            add(&mut all.deletes, bucket(tick.second), tick.deletes.into());
        }
        let uncounted = self.parts.iter().filter(|part| part.counted.is_none());
        for Piece { revisions, seconds, .. } in uncounted.flat_map(|part| &part.pieces) {
            let (start, end) = (*seconds.start(), (*seconds.end()).max(seconds.start() + 1));
            let before = |bucket: i64| {
                let second = from.saturating_add(bucket * width).clamp(start, end);
                length(revisions).saturating_mul(second.abs_diff(start)) / end.abs_diff(start)
            };
            for index in bucket(start).max(0)..=bucket(end).min(buckets.into()) {
                add(&mut all.uncounted, index, before(index + 1) - before(index));
            }
        }
        all
    }

    /// The spans with the changes in these seconds, oldest first. `None` until they are counted.
    pub fn spans_between(&self, seconds: &Range<i64>) -> Option<Vec<Span>> {
        let may_overlap = |Piece { seconds: own, .. }: &Piece| {
            *own.start() < seconds.end && seconds.start <= own.end() + LATE_MARK
        };
        let mut uncounted = self.parts.iter().filter(|part| part.counted.is_none());
        if uncounted.any(|part| part.pieces.iter().any(may_overlap)) {
            return None;
        }
        let span = |(part, counted): (&Part, &Counted)| {
            let is_inside = |tick: &&Tick| seconds.contains(&tick.second);
            let first = counted.ticks.iter().find(is_inside)?.first;
            let last = counted.ticks.iter().rfind(is_inside)?.last;
            Some(Span { revisions: first..=last, ..part.span.clone() })
        };
        Some(self.counted().filter_map(span).collect())
    }

    /// The spans that may have changes of a key, oldest first.
    pub fn spans_with(&self, key: &[u8]) -> Vec<Span> {
        let may_have = |it: &Counted| !it.damaged.is_empty() || it.keys.may_contain(key);
        let parts = self.parts.iter().filter(|part| part.counted.as_ref().is_none_or(may_have));
        parts.map(|part| part.span.clone()).collect()
    }

    fn counted(&self) -> impl Iterator<Item = (&Part, &Counted)> {
        self.parts.iter().filter_map(|part| Some((part, part.counted.as_ref()?)))
    }
}

impl Part {
    fn gap(&self, Damage { revisions, .. }: &Damage) -> Gap {
        // A piece without changes ends before its first revision.
        let (first, last) = (*revisions.start(), *revisions.end());
        let piece = self.pieces.iter().find(|piece| *piece.revisions.end() >= last);
        let seconds = piece.or(self.pieces.last()).map_or(0..=0, |piece| piece.seconds.clone());
        let (start, to) = seconds.into_inner();
        let (from, revisions) =
            if first <= last { (start, Some([first, last])) } else { (to, None) };
        Gap { kind: GapKind::Damaged, from, to, revisions }
    }
}

/// Cuts a span between its pieces into parts of a limited size.
fn cut(pieces: &[Piece], span: &Span) -> Vec<Part> {
    let (mut parts, mut size) = (Vec::<Part>::new(), 0);
    for piece in pieces {
        let first = *piece.revisions.start().max(span.revisions.start());
        let last = *piece.revisions.end().min(span.revisions.end());
        if first > last {
            continue;
        }
        let piece = Piece { revisions: first..=last, ..piece.clone() };
        size += piece.size;
        match parts.last_mut() {
            Some(part) if size <= SPAN_SIZE && part.pieces.len() < SPAN_PIECES => {
                part.span.revisions = *part.span.revisions.start()..=last;
                part.pieces.push(piece);
            }
            _ => {
                size = piece.size;
                let span = Span { revisions: first..=last, ..span.clone() };
                parts.push(Part { span, pieces: vec![piece], counted: None });
            }
        }
    }
    parts
}

fn length(revisions: &RangeInclusive<u64>) -> u64 {
    revisions.end().saturating_add(1).saturating_sub(*revisions.start())
}

#[cfg(test)]
mod tests;
