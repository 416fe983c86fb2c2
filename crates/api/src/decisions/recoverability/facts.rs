//! What the caller of the proof knows, and the sidecar's status does not show.

use jiff::Timestamp;

use super::gap::Gap;

/// The default knows nothing, and excuses nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// The gaps that the caller has found itself.
    pub known: Vec<Gap>,
    /// The hexadecimal ID of the etcd cluster that a majority serves, and a time since which it does.
    pub serving: Option<(String, Timestamp)>,
    /// The highest state that was reported as stored since the last restore, in any store.
    pub reported: Option<Reported>,
    /// When etcd last got new credentials for the user as which a recovery logs in.
    pub credentials_changed: Option<Timestamp>,
    /// etcd has no quorum, or is hibernated.
    pub is_down: bool,
    /// The policy has `suspend`.
    pub is_suspended: bool,
}

/// A state that was reported as stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reported {
    /// Its revision.
    pub revision: i64,
    /// When it was stored.
    pub time: Timestamp,
}
