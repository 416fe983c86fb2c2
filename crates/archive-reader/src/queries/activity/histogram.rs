//! Sums changes into the buckets of a chart.

use serde::Serialize;

use super::counted::GrainCounts;
use crate::queries::outline::{Piece, revision_count};

/// Counts in buckets of equal length.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Histogram {
    /// The keys that were created or changed.
    pub writes: Vec<u64>,
    /// The keys that were deleted.
    pub deletes: Vec<u64>,
    /// The revisions that are not counted yet, spread evenly over the time of their piece.
    pub uncounted: Vec<u64>,
}

/// `count` buckets of `width` seconds, starting at the second `from`.
pub(super) struct Buckets {
    from: i64,
    width: i64,
    count: u16,
    pub histogram: Histogram,
}

impl Buckets {
    pub fn new(from: i64, width: u32, count: u16) -> Self {
        let zeros = || vec![0; usize::from(count)];
        let histogram = Histogram { writes: zeros(), deletes: zeros(), uncounted: zeros() };
        Self { from, width: i64::from(width.max(1)), count, histogram }
    }

    pub fn add_counted(&mut self, grain: &GrainCounts) {
        let index = self.index_of(grain.second);
        add_at(&mut self.histogram.writes, index, grain.writes.into());
        add_at(&mut self.histogram.deletes, index, grain.deletes.into());
    }

    pub fn add_uncounted(&mut self, piece: &Piece) {
        let start = *piece.seconds.start();
        let end = (*piece.seconds.end()).max(start + 1);
        let (from, width) = (self.from, self.width);
        let revisions = revision_count(&piece.revisions);
        let revisions_before = |index: i64| {
            let second = from.saturating_add(index * width).clamp(start, end);
            revisions.saturating_mul(second.abs_diff(start)) / end.abs_diff(start)
        };
        let first = self.index_of(start).max(0);
        let last = self.index_of(end).min(i64::from(self.count));
        for index in first..=last {
            let share = revisions_before(index + 1) - revisions_before(index);
            add_at(&mut self.histogram.uncounted, index, share);
        }
    }

    /// The index may be outside the histogram.
    fn index_of(&self, second: i64) -> i64 {
        second.saturating_sub(self.from).div_euclid(self.width)
    }
}

fn add_at(counts: &mut [u64], index: i64, more: u64) {
    if let Some(count) = usize::try_from(index).ok().and_then(|index| counts.get_mut(index)) {
        *count += more;
    }
}
