//! A backup as the starting point of a change log, and how far apart such backups may be.

use jiff::{SignedDuration, Timestamp};

use crate::formats::log::UsersChanged;

/// The maximum number of log revisions that a restore should have to read.
pub const LONGEST: u64 = 5_000_000;

/// The retention time is divided into this many parts. One backup stays for each part, so that older pieces can be
/// deleted.
const PARTS: i32 = 4;
/// Shorter parts are not worth a backup.
const SHORTEST_PART: SignedDuration = SignedDuration::from_hours(1);

/// A backup as the starting point of a change log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Base {
    /// Its last revision.
    pub revision: u64,
    /// The oldest revision that can be read from it.
    pub compacted: u64,
    /// When it was begun.
    pub start: Timestamp,
    /// When it was complete, by the clock of the store.
    pub committed: Timestamp,
    /// False if the backup is known to be damaged and cannot be restored.
    pub is_sound: bool,
    /// Whether etcd's authentication is enabled in the backup.
    pub auth_enabled: bool,
    /// The change of users that triggered the backup.
    pub users_changed: Option<UsersChanged>,
    /// Whether a client is reading the backup, for instance to restore it with the log.
    pub is_read: bool,
}

impl Base {
    /// Whether authentication is off in this backup and on in `later`. A restore from this backup is refused for
    /// revisions after authentication was enabled.
    pub(super) fn predates_auth_in(&self, later: &Self) -> bool {
        later.auth_enabled && !self.auth_enabled
    }

    /// Whether a backup must stay between these two. `retention` is how long the log is kept.
    pub(super) fn is_too_far_from(&self, later: &Self, retention: SignedDuration) -> bool {
        let part = (retention / PARTS).max(SHORTEST_PART);
        later.revision.saturating_sub(self.revision) > LONGEST
            || later.start.duration_since(self.start) > part
    }
}
