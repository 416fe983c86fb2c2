//! Since when a quota has no room for the PVC of a new member.

use jiff::Timestamp;

/// The number of the members' PVCs, and since when there is no room beside them.
#[derive(Default)]
pub struct NoRoom(Option<(usize, Timestamp)>);

impl NoRoom {
    /// Notes whether the quota is full, and returns since when it is so with this number of PVCs.
    pub fn note(&mut self, is_full: bool, claims: usize, now: Timestamp) -> Option<Timestamp> {
        let since = self.0.filter(|(before, _)| *before == claims).map_or(now, |(_, since)| since);
        self.0 = is_full.then_some((claims, since));
        is_full.then_some(since)
    }
}
