//! How many keys were written and deleted in each second.
//!
//! The listing gives the number of revisions in each piece, which is enough for a first picture. But one revision can
//! delete a million keys, so the exact numbers need every piece. The log is therefore cut into [`Span`]s, which are
//! counted one by one, newest first. Counts are kept for each [grain](Activity::grain) of time.

pub(crate) mod counted;
pub(crate) mod histogram;

use std::collections::HashSet;
use std::ops::Range;

use self::counted::{Counted, GrainCounts, MOST_LEASED};
use self::histogram::{Buckets, Histogram};
use super::gaps::{self, Gap, GapKind};
use super::key_filter::hash;
use super::outline::{History, Outline, Piece, Span, revision_count};
use super::scan::Damage;

/// A span ends at this stored size or this number of pieces. One span at a time is on the disk.
const SPAN_SIZE: u64 = 32 << 20;
const SPAN_PIECES: usize = 200;
/// A longer log gets a longer grain, so that the counts need about 10 MB at most.
const MOST_GRAINS: i64 = 300_000;
/// Each divides the next, so that a grain never lies in two buckets of a histogram.
const GRAIN_SECONDS: [i64; 6] = [1, 5, 10, 60, 300, 3600];
/// A change may be dated by a mark in the next piece, which is due this many seconds later at most.
const LATE_MARK: i64 = 120;

/// The counts of a change log. Times are whole seconds since 1970.
#[derive(Debug, Default)]
pub struct Activity {
    /// Oldest first.
    spans: Vec<ListedSpan>,
    gaps: Vec<Gap>,
    grain: i64,
    /// See [`Counted::leased`].
    leased: HashSet<u64>,
}

/// A span with its pieces, and with its counts once it was read.
#[derive(Debug)]
struct ListedSpan {
    span: Span,
    pieces: Vec<Piece>,
    counted: Option<Counted>,
}

impl Activity {
    /// Takes over a new listing. Counts of undamaged revisions that are still stored are kept.
    pub fn update(&mut self, outline: &Outline) {
        let mut reusable = std::mem::take(&mut self.spans);
        reusable.retain(ListedSpan::is_counted_without_damage);
        for (whole, pieces) in outline.histories.iter().flat_map(History::gapless_spans) {
            let kept = reusable.extract_if(.., |listed| whole.contains(&listed.span));
            self.spans.extend(cut_around(kept, &whole, pieces));
        }
        self.gaps = gaps::listed(outline);
        self.grain = self.grain.max(shortest_grain(outline));
    }

    /// The seconds that are counted together.
    pub fn grain(&self) -> i64 {
        self.grain
    }

    /// The newest span that is not counted yet.
    pub fn next_uncounted(&self) -> Option<&Span> {
        self.spans.iter().rfind(|listed| listed.counted.is_none()).map(|listed| &listed.span)
    }

    /// Ignores a span that an update has cut differently meanwhile.
    pub fn add(&mut self, mut counted: Counted) {
        let room = MOST_LEASED.saturating_sub(self.leased.len());
        self.leased.extend(std::mem::take(&mut counted.leased).into_iter().take(room));
        if let Some(listed) = self.spans.iter_mut().find(|listed| listed.span == counted.span) {
            listed.counted = Some(counted);
        }
    }

    /// The number of counted revisions, and that of all.
    pub fn progress(&self) -> [u64; 2] {
        let revisions = |listed: &ListedSpan| revision_count(&listed.span.revisions);
        let counted = self.spans.iter().filter(|listed| listed.counted.is_some());
        [counted.map(revisions).sum(), self.spans.iter().map(revisions).sum()]
    }

    /// The gaps in the listing and the damage that was found so far, oldest first.
    pub fn gaps(&self) -> Vec<Gap> {
        let mut gaps = self.gaps.clone();
        for (listed, counted) in self.counted_spans() {
            if let Some(first) = counted.grains.first() {
                end_gaps_at(first, &mut gaps);
            }
            gaps.extend(counted.damaged.iter().map(|damage| listed.gap_of(damage)));
        }
        gaps.sort_by_key(|gap| gap.from);
        gaps
    }

    /// `buckets` buckets of `width` seconds, starting at the second `from`.
    pub fn histogram(&self, from: i64, width: u32, buckets: u16) -> Histogram {
        let mut buckets = Buckets::new(from, width, buckets);
        for grain in self.counted_spans().flat_map(|(_, counted)| &counted.grains) {
            buckets.add_counted(grain);
        }
        for piece in self.uncounted_pieces() {
            buckets.add_uncounted(piece);
        }
        buckets.histogram
    }

    /// The spans with the changes in these seconds, oldest first. `None` until they are counted.
    pub fn spans_between(&self, seconds: &Range<i64>) -> Option<Vec<Span>> {
        let may_overlap = |Piece { seconds: own, .. }: &Piece| {
            *own.start() < seconds.end && seconds.start <= own.end() + LATE_MARK
        };
        if self.uncounted_pieces().any(may_overlap) {
            return None;
        }
        let narrow = |(listed, counted): (&ListedSpan, &Counted)| {
            let is_inside = |grain: &&GrainCounts| seconds.contains(&grain.second);
            let first = counted.grains.iter().find(is_inside)?.first_revision;
            let last = counted.grains.iter().rfind(is_inside)?.last_revision;
            Some(listed.span.with_revisions(first..=last))
        };
        Some(self.counted_spans().filter_map(narrow).collect())
    }

    /// The spans that may have changes of a key, oldest first.
    pub fn spans_with(&self, key: &[u8]) -> Vec<Span> {
        let may_have_key = |listed: &&ListedSpan| {
            listed.counted.as_ref().is_none_or(|counted| counted.may_have_changed(key))
        };
        self.spans.iter().filter(may_have_key).map(|listed| listed.span.clone()).collect()
    }

    /// Whether a counted change has given the key a lease. The log does not say so for a deletion.
    pub fn had_lease(&self, key: &[u8]) -> bool {
        self.leased.contains(&hash(key))
    }

    fn counted_spans(&self) -> impl Iterator<Item = (&ListedSpan, &Counted)> {
        self.spans.iter().filter_map(|listed| Some((listed, listed.counted.as_ref()?)))
    }

    fn uncounted_pieces(&self) -> impl Iterator<Item = &Piece> {
        let uncounted = self.spans.iter().filter(|listed| listed.counted.is_none());
        uncounted.flat_map(|listed| &listed.pieces)
    }
}

impl ListedSpan {
    fn is_counted_without_damage(&self) -> bool {
        self.counted.as_ref().is_some_and(|counted| counted.damaged.is_empty())
    }

    fn gap_of(&self, Damage { revisions, .. }: &Damage) -> Gap {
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

fn shortest_grain(outline: &Outline) -> i64 {
    let seconds = outline.logged().map_or(0, |[from, to]| to - from);
    let is_long_enough = |grain: &i64| seconds / grain <= MOST_GRAINS;
    GRAIN_SECONDS.into_iter().find(is_long_enough).unwrap_or(86_400)
}

/// Shortens the gaps whose revisions end just before `next`. The listing only knows by when they had ended.
fn end_gaps_at(next: &GrainCounts, gaps: &mut [Gap]) {
    for gap in gaps {
        let precedes =
            gap.revisions.is_some_and(|[_, last]| last.saturating_add(1) == next.first_revision);
        if precedes && (gap.from..gap.to).contains(&next.second) {
            gap.to = next.second;
        }
    }
}

/// Covers `whole` with the `kept` spans, and with new ones for the revisions around them.
fn cut_around(
    kept: impl Iterator<Item = ListedSpan>,
    whole: &Span,
    pieces: &[Piece],
) -> Vec<ListedSpan> {
    let mut spans = Vec::new();
    let mut next = *whole.revisions.start();
    for mut listed in kept {
        let before = next..=listed.span.revisions.start().saturating_sub(1);
        spans.extend(cut(&whole.with_revisions(before), pieces));
        next = listed.span.revisions.end().saturating_add(1);
        listed.span.since = whole.since;
        spans.push(listed);
    }
    let rest = next..=*whole.revisions.end();
    spans.extend(cut(&whole.with_revisions(rest), pieces));
    spans
}

/// Cuts `whole` between its pieces into spans of a limited size.
fn cut(whole: &Span, pieces: &[Piece]) -> Vec<ListedSpan> {
    let (mut spans, mut size) = (Vec::<ListedSpan>::new(), 0);
    for piece in pieces {
        let first = *piece.revisions.start().max(whole.revisions.start());
        let last = *piece.revisions.end().min(whole.revisions.end());
        if first > last {
            continue;
        }
        let piece = Piece { revisions: first..=last, ..piece.clone() };
        size += piece.size;
        match spans.last_mut() {
            Some(listed) if size <= SPAN_SIZE && listed.pieces.len() < SPAN_PIECES => {
                listed.span.revisions = *listed.span.revisions.start()..=last;
                listed.pieces.push(piece);
            }
            _ => {
                size = piece.size;
                let span = whole.with_revisions(first..=last);
                spans.push(ListedSpan { span, pieces: vec![piece], counted: None });
            }
        }
    }
    spans
}

#[cfg(test)]
mod tests;
