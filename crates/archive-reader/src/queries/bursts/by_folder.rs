//! Counts changes by folder in bounded memory. If the folders are too many, the small ones are merged into those above.

use std::collections::{BTreeMap, HashMap};

use super::burst::{Burst, folder};
use crate::queries::changes::Kind;

/// Fewer changes than this are never out of the ordinary.
pub(super) const MANY: u64 = 10;
/// The seconds without a change that end a burst.
const PAUSE: i64 = 10;
/// With this many bursts in memory, they are merged until a quarter is left. Each has about a kilobyte at most.
const MOST: usize = 4000;

/// Counts of changes, by the folders of their keys.
#[derive(Debug, Default)]
pub struct ByFolder {
    /// The latest burst of each folder.
    latest: HashMap<Vec<u8>, Burst>,
    earlier: Vec<Burst>,
    /// Whether small bursts were merged already. The rest are then merged too.
    is_reduced: bool,
}

impl ByFolder {
    /// Counts a change whose time does not matter.
    pub fn count(&mut self, key: Vec<u8>, kind: Kind) {
        self.add(Burst::of(key, kind, 0, None));
    }

    /// At most `limit` bursts that cover all changes, the largest first.
    pub fn finish(mut self, limit: usize) -> Vec<Burst> {
        let mut all = self.reduced(limit);
        all.sort_by(|one, other| {
            other.count().cmp(&one.count()).then(one.start().cmp(other.start()))
        });
        all
    }

    pub(super) fn add(&mut self, next: Burst) {
        match self.latest.get_mut(next.folder()) {
            Some(latest) if (next.seconds[0] - latest.seconds[1]).abs() <= PAUSE => {
                latest.merge(&next);
            }
            Some(latest) => self.earlier.push(std::mem::replace(latest, next)),
            None => drop(self.latest.insert(next.folder().to_vec(), next)),
        }
        if self.latest.len() + self.earlier.len() >= MOST {
            self.earlier = self.reduced(MOST / 4);
            self.is_reduced = true;
        }
    }

    /// The changes below a folder that have gone on until this second, and the seconds that they span.
    pub(super) fn rate(&self, folder: &[u8], second: i64) -> Option<(u64, u64)> {
        let all = self.latest.values().chain(&self.earlier);
        let ongoing =
            all.filter(|it| second - it.seconds[1] <= PAUSE && it.start().starts_with(folder));
        let each = ongoing.map(|it| (it.count(), second.abs_diff(it.seconds[0])));
        each.reduce(|(count, seconds), (more, other)| (count + more, seconds.max(other)))
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = Burst> {
        self.earlier.drain(..).chain(self.latest.drain().map(|(_, burst)| burst))
    }

    /// Takes all bursts, and merges ever larger ones until they are few enough.
    fn reduced(&mut self, limit: usize) -> Vec<Burst> {
        let mut minimum = if self.is_reduced { MANY } else { 1 };
        let mut all = self.drain().collect();
        loop {
            all = without_smaller(all, minimum);
            if all.len() <= limit.max(1) {
                return all;
            }
            minimum = minimum.saturating_mul(2).max(MANY);
        }
    }
}

/// Moves each burst with fewer than `minimum` changes up the folders, until it has that many together with others.
pub(super) fn without_smaller(all: Vec<Burst>, minimum: u64) -> Vec<Burst> {
    // A folder sorts before those below it.
    let mut folders = BTreeMap::<_, Vec<_>>::new();
    for burst in all {
        folders.entry(burst.folder().to_vec()).or_default().push(burst);
    }
    let mut kept = Vec::new();
    while let Some((name, bursts)) = folders.pop_last() {
        for burst in joined(bursts, minimum) {
            match name.split_last().filter(|_| burst.count() < minimum) {
                Some((_, above)) => folders.entry(folder(above).to_vec()).or_default().push(burst),
                None => kept.push(burst),
            }
        }
    }
    kept
}

/// Joins the bursts of one folder that follow each other. Those that are still small then join over longer pauses. The
/// result of that is sparse, and never lengthens a real burst, whose revisions somebody may revert.
fn joined(mut bursts: Vec<Burst>, minimum: u64) -> Vec<Burst> {
    bursts.sort_by_key(|burst| (burst.seconds[0], burst.revisions));
    let is_dense =
        |it: &Burst| it.seconds[0].abs_diff(it.seconds[1]) < it.count() * PAUSE.unsigned_abs();
    let long_pause = PAUSE.saturating_mul(i64::try_from(minimum).unwrap_or(i64::MAX));
    chained(chained(bursts, PAUSE, is_dense), long_pause, |it| it.count() < minimum)
}

/// Merges the neighbors that may join, and are at most `pause` seconds apart.
fn chained(bursts: Vec<Burst>, pause: i64, may_join: impl Fn(&Burst) -> bool) -> Vec<Burst> {
    let (mut all, mut is_open) = (Vec::<Burst>::new(), false);
    for next in bursts {
        let joins = may_join(&next);
        match all
            .last_mut()
            .filter(|last| is_open && joins && next.seconds[0] - last.seconds[1] <= pause)
        {
            Some(last) => last.merge(&next),
            None => all.push(next),
        }
        is_open = joins;
    }
    all
}
