//! The counts of some changes whose keys have a common prefix.

use jiff::Timestamp;

use crate::base::key::show_key;
use crate::queries::changes::Kind;

/// A longer key counts as a prefix of this length.
const LONGEST_KEY: usize = 512;
/// A backup has no times, so its changes are spaced as if etcd had made this many a second.
const REVISIONS_PER_SECOND: u64 = 10;

/// Some changes whose keys have a common prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Burst {
    /// What all keys begin with.
    common: Vec<u8>,
    /// Whether all changes are of one key.
    pub is_key: bool,
    /// The keys that did not exist before.
    pub created: u64,
    /// The keys that were written again.
    pub changed: u64,
    /// The keys that were deleted.
    pub deleted: u64,
    /// The first and the last revision.
    pub revisions: [u64; 2],
    /// The time of the first change. `None` if only a backup has it.
    pub time: Option<Timestamp>,
    /// The first and the last second, if there is a time.
    pub seconds: [i64; 2],
}

impl Burst {
    pub(super) fn of(mut key: Vec<u8>, kind: Kind, revision: u64, time: Option<Timestamp>) -> Self {
        let is_key = key.len() <= LONGEST_KEY;
        if !is_key {
            key.truncate(LONGEST_KEY);
            key.shrink_to_fit();
        }
        let undated = (revision / REVISIONS_PER_SECOND).cast_signed();
        Self {
            common: key,
            is_key,
            created: (kind == Kind::Created).into(),
            changed: matches!(kind, Kind::Changed | Kind::Replaced).into(),
            deleted: (kind == Kind::Deleted).into(),
            revisions: [revision; 2],
            time,
            seconds: [time.map_or(undated, Timestamp::as_second); 2],
        }
    }

    /// All changes.
    pub fn count(&self) -> u64 {
        self.created + self.changed + self.deleted
    }

    /// The only key, or the longest prefix of all keys.
    pub fn start(&self) -> &[u8] {
        &self.common
    }

    /// For people: the only key, or the folder of all keys, as [`show_key`] gives it. Empty if they share nothing.
    pub fn prefix(&self) -> String {
        let is_whole = self.is_key || self.folder().iter().all(u8::is_ascii_alphabetic);
        show_key(if is_whole { &self.common } else { self.folder() }).into_owned()
    }

    pub(super) fn folder(&self) -> &[u8] {
        folder(&self.common)
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.is_key &= other.is_key && self.common == other.common;
        let same = self.common.iter().zip(&other.common).take_while(|(one, next)| one == next);
        self.common.truncate(same.count());
        self.created += other.created;
        self.changed += other.changed;
        self.deleted += other.deleted;
        if other.revisions[0] < self.revisions[0] {
            (self.revisions[0], self.time) = (other.revisions[0], other.time);
        }
        self.revisions[1] = self.revisions[1].max(other.revisions[1]);
        self.seconds =
            [self.seconds[0].min(other.seconds[0]), self.seconds[1].max(other.seconds[1])];
    }
}

/// Up to the last slash, or else to the last colon. Without either, the letters that the key begins with.
pub(super) fn folder(key: &[u8]) -> &[u8] {
    let after = |separator: u8| key.iter().rposition(|byte| *byte == separator).map(|at| at + 1);
    let letters = || key.iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
    key.get(..after(b'/').or_else(|| after(b':')).unwrap_or_else(letters)).unwrap_or_default()
}
