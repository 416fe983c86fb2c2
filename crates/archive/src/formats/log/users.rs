//! The request ID of a backup that is taken because etcd's users changed. The ID contains the revision of the change,
//! so a restore needs only the manifests to choose the backup with the right users.

use jiff::{SignedDuration, Timestamp};

const PREFIX: &str = "log-users-";

/// A change of users or roles, or of whether authentication is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsersChanged {
    /// The key revision from which the change applies.
    pub revision: u64,
}

impl UsersChanged {
    /// How the ID begins if the backup is for a change of the declared users or their Secret, which has no revision.
    pub const DECLARED: &str = "users-";

    /// Whether a change of users, in etcd or in Kubernetes, has caused this request.
    pub fn has_caused(request: Option<&str>) -> bool {
        request.is_some_and(|id| id.starts_with(PREFIX) || id.starts_with(Self::DECLARED))
    }

    /// Whether another backup for users may start after this one. They take at most a tenth of the time.
    pub fn may_follow(
        request: Option<&str>,
        (started, finished): (Timestamp, Timestamp),
        now: Timestamp,
    ) -> bool {
        let period = finished.duration_since(started).saturating_mul(10);
        // A backup from the future says nothing about the load.
        !Self::has_caused(request)
            || !(SignedDuration::ZERO..period).contains(&now.duration_since(started))
    }

    /// The ID of the backup request.
    pub fn order(self, time: Timestamp) -> String {
        format!("{PREFIX}{}-{:x}", self.revision, time.as_second())
    }

    /// Parses a request ID. `None` for any other kind of request.
    pub fn of_order(id: &str) -> Option<Self> {
        let (revision, _time) = id.strip_prefix(PREFIX)?.split_once('-')?;
        Some(Self { revision: revision.parse().ok()? })
    }
}
