//! Reads one span of the change log, and counts its writes and deletes.

use std::collections::HashSet;

use jiff::Timestamp;
use snapshot::Record;

use crate::base::error::Result;
use crate::listing::reader::Reader;
use crate::queries::key_filter::{KeyFilter, hash};
use crate::queries::outline::{Outline, Span, revision_count};
use crate::queries::scan::{Damage, Wanted};
use crate::queries::scratch::Scratch;

/// The keys with leases that are remembered, in about 2 MB.
pub(super) const MOST_LEASED: usize = 200_000;

/// The counts of one span.
#[derive(Debug)]
pub struct Counted {
    pub(super) span: Span,
    grain: i64,
    /// In the order of the revisions. Grains without changes are left out.
    pub(super) grains: Vec<GrainCounts>,
    keys: KeyFilter,
    pub(super) damaged: Vec<Damage>,
    /// The hashes of the keys that were written with a lease.
    pub(super) leased: HashSet<u64>,
}

/// The changes in the grain that begins at `second`.
#[derive(Debug)]
pub(super) struct GrainCounts {
    pub second: i64,
    pub first_revision: u64,
    pub last_revision: u64,
    pub writes: u32,
    pub deletes: u32,
}

impl Reader {
    /// Reads a span for [`Activity::add`](crate::Activity::add). `grain` is
    /// [`Activity::grain`](crate::Activity::grain).
    pub async fn count(
        &self,
        outline: &Outline,
        span: &Span,
        grain: i64,
        scratch: &Scratch,
    ) -> Result<Counted> {
        let (all, empty) = (Wanted::below(Vec::new()), Counted::new(span.clone(), grain));
        let add = |counted: &mut Counted, record: Record, time| counted.add(&record, time);
        let (mut counted, damaged) = self.fold(outline, span, all, scratch, empty, add).await?;
        counted.grains.shrink_to_fit();
        // The piece after the span was read for its marks only.
        let is_own = |damage: &Damage| damage.revisions.start() <= span.revisions.end();
        Ok(Counted { damaged: damaged.into_iter().filter(is_own).collect(), ..counted })
    }
}

impl Counted {
    pub(super) fn new(span: Span, grain: i64) -> Self {
        let keys = KeyFilter::for_revisions(revision_count(&span.revisions));
        Self {
            span,
            grain: grain.max(1),
            grains: Vec::new(),
            keys,
            damaged: Vec::new(),
            leased: HashSet::new(),
        }
    }

    pub(super) fn add(&mut self, record: &Record, time: Timestamp) {
        self.keys.insert(&record.key);
        if record.lease != 0 && self.leased.len() < MOST_LEASED {
            self.leased.insert(hash(&record.key));
        }
        let second = time.as_second() - time.as_second().rem_euclid(self.grain);
        // If the clock was set back, the changes stay in their order.
        if self.grains.last().is_none_or(|grain| grain.second < second) {
            self.grains.push(GrainCounts {
                second,
                first_revision: record.mod_revision,
                last_revision: record.mod_revision,
                writes: 0,
                deletes: 0,
            });
        }
        if let Some(grain) = self.grains.last_mut() {
            grain.last_revision = record.mod_revision;
            let count = if record.is_deletion { &mut grain.deletes } else { &mut grain.writes };
            *count = count.saturating_add(1);
        }
    }

    pub(super) fn may_have_changed(&self, key: &[u8]) -> bool {
        !self.damaged.is_empty() || self.keys.may_contain(key)
    }
}
