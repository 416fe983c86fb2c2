//! Groups changes into bursts, so that a mass deletion stands out among routine writes.
//!
//! A burst is the changes below one folder until they pause. Writes, single deletions and range deletions are counted
//! apart, and so are the seconds in which a folder has far more changes than usual.

pub(crate) mod burst;
pub(crate) mod by_folder;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use snapshot::Record;

use self::burst::Burst;
use self::by_folder::{ByFolder, MANY, without_smaller};
use super::changes::Kind;
use super::outline::{Outline, Span};
use super::scan::Wanted;
use crate::base::error::Result;
use crate::listing::reader::Reader;
use crate::queries::scratch::Scratch;

/// A second stands out if it has this many times the usual changes.
const SPIKE: u64 = 4;
/// The seconds after which a folder's rate of changes counts as usual.
const ESTABLISHED: u64 = 5;
/// The bursts that are returned of each of the six kinds.
const SHOWN: usize = 10;

/// Takes the changes of one history in their order. Memory does not grow with their number.
#[derive(Debug, Default)]
pub struct Bursts {
    writes: Lane,
    deletions: Lane,
    range_deletions: Lane,
    /// The deletions of the latest revision. They become one entry as soon as they are [`MANY`].
    held: Vec<Burst>,
}

#[derive(Debug, Default)]
struct Lane {
    second: i64,
    /// The changes of that second.
    recent: ByFolder,
    usual: ByFolder,
    spikes: ByFolder,
}

impl Reader {
    /// The bursts of deletions in `spans`, which are in order.
    pub async fn deletions(
        &self,
        outline: &Outline,
        spans: &[Span],
        scratch: &Scratch,
    ) -> Result<Vec<Burst>> {
        let mut bursts = Bursts::default();
        for span in spans {
            let add = |bursts: &mut Bursts, record: Record, time| {
                if record.is_deletion {
                    bursts.add(record, Some(time));
                }
            };
            (bursts, _) =
                self.fold(outline, span, Wanted::below(Vec::new()), scratch, bursts, add).await?;
        }
        Ok(bursts.finish())
    }
}

impl Bursts {
    /// `time` is `None` for a change that only a backup has.
    pub fn add(&mut self, record: Record, time: Option<Timestamp>) {
        let (kind, revision) = (Kind::of(&record), record.mod_revision);
        let change = Burst::of(record.key, kind, revision, time);
        if self.held.first().is_some_and(|held| held.revisions[0] != revision) {
            self.end_revision();
        }
        match self.held.as_mut_slice() {
            _ if kind != Kind::Deleted => self.writes.add(change),
            [all] if all.count() >= MANY => all.merge(&change),
            [all, others @ ..] if u64::try_from(others.len() + 2) == Ok(MANY) => {
                others.iter().chain([&change]).for_each(|other| all.merge(other));
                self.held.truncate(1);
            }
            _ => self.held.push(change),
        }
    }

    /// In the order of their first revisions.
    pub fn finish(mut self) -> Vec<Burst> {
        self.end_revision();
        let mut all = Vec::new();
        for mut lane in [self.writes, self.deletions, self.range_deletions] {
            lane.end_second();
            all.extend([lane.usual, lane.spikes].into_iter().flat_map(|it| it.finish(SHOWN)));
        }
        all.sort_by(|one, other| {
            (one.revisions, one.start()).cmp(&(other.revisions, other.start()))
        });
        all
    }

    fn end_revision(&mut self) {
        for burst in self.held.drain(..) {
            let is_range = burst.count() >= MANY;
            if is_range { &mut self.range_deletions } else { &mut self.deletions }.add(burst);
        }
    }
}

impl Lane {
    fn add(&mut self, change: Burst) {
        if self.second != change.seconds[0] {
            self.end_second();
            self.second = change.seconds[0];
        }
        self.recent.add(change);
    }

    fn end_second(&mut self) {
        let recent: Vec<_> = self.recent.drain().collect();
        let is_busy = recent.iter().map(Burst::count).sum::<u64>() >= MANY;
        // Each key may have a folder of its own.
        let mut spikes = if is_busy { without_smaller(recent.clone(), MANY) } else { Vec::new() };
        spikes.retain(|group| {
            let usual =
                self.usual.rate(group.folder(), self.second).filter(|_| group.count() >= MANY);
            usual.is_some_and(|(count, seconds)| {
                seconds >= ESTABLISHED && group.count() * seconds > SPIKE * count
            })
        });
        for burst in recent {
            let is_part = |spike: &Burst| {
                burst.folder() == spike.folder()
                    || burst.count() < MANY && burst.start().starts_with(spike.start())
            };
            if spikes.iter().any(is_part) { &mut self.spikes } else { &mut self.usual }.add(burst);
        }
    }
}
