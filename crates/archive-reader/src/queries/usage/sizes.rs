//! The room that some keys take.

use std::ops::AddAssign;

use serde::Serialize;

/// The room that some keys take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Sizes {
    /// The keys that are not deleted.
    pub keys: u64,
    /// Their last revisions.
    pub live_bytes: u64,
    /// All other revisions, including deletions. A compaction removes them.
    pub old_revisions: u64,
    /// Their size.
    pub old_bytes: u64,
}

impl Sizes {
    /// Of all revisions.
    pub fn bytes(&self) -> u64 {
        self.live_bytes + self.old_bytes
    }
}

impl AddAssign for Sizes {
    fn add_assign(&mut self, other: Self) {
        self.keys += other.keys;
        self.live_bytes += other.live_bytes;
        self.old_revisions += other.old_revisions;
        self.old_bytes += other.old_bytes;
    }
}
