//! The order of a backup that is taken because etcd's users have changed. Its ID says since when, so that a restore chooses
//! the backup with the right users from manifests alone.

use jiff::Timestamp;

const PREFIX: &str = "log-users-";

/// Users, roles, or whether authentication is on were changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsersChanged {
    /// The revision of the keys from which the change counts.
    pub revision: u64,
}

impl UsersChanged {
    /// The ID of the order.
    pub fn order(self, time: Timestamp) -> String {
        format!("{PREFIX}{}-{:x}", self.revision, time.as_second())
    }

    /// `None` for the ID of another order.
    pub fn of_order(id: &str) -> Option<Self> {
        let (revision, _time) = id.strip_prefix(PREFIX)?.split_once('-')?;
        Some(Self { revision: revision.parse().ok()? })
    }
}
