//! A broken rule of the proof.

use jiff::{SignedDuration, Timestamp};

use crate::names::reason::Reason;
use crate::sidecar_protocol::error::ApiError;

/// The reason of a gap that has none of its own.
pub(super) const NOT_RECOVERABLE: &str = Reason::NotRecoverable.name();

/// What must hold for the data that a recovery would use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// It belongs to the history that etcd serves.
    History,
    /// It keeps up with etcd, within the limits of the policy.
    Current,
    /// It is not behind anything that was reported as stored.
    Reported,
    /// Its objects exist, and none is known to be damaged.
    Objects,
    /// It opens with the keys that a restarted process would have.
    Keys,
    /// It accepts the credentials with which a recovery and the clients log in.
    Credentials,
    /// It has each attached file and Secret as it is now.
    Attachments,
    /// It covers all the data that etcd serves.
    Coverage,
    /// It is in every store that the policy names.
    Stores,
}

/// Why a recovery would fail, or lose data: a broken [`Rule`]. It is unrelated to a gap in the change log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The rule that is broken.
    pub rule: Rule,
    /// The reason and the message for the status.
    pub problem: ApiError,
    /// Whether a backup would close the gap, and may be taken.
    pub needs_backup: bool,
    /// Whether it makes backups unhealthy now.
    pub is_reported: bool,
    /// It is not reported before this time. `None` if it is reported at once.
    pub due: Option<Timestamp>,
}

impl Gap {
    /// A gap that is reported at once, and that causes no backup.
    pub fn new(rule: Rule, reason: &str, message: String) -> Self {
        let problem = ApiError { reason: reason.to_owned(), message };
        Self { rule, problem, needs_backup: false, is_reported: true, due: None }
    }

    /// The same gap, reported only once it has lasted for longer than `delay`.
    pub(crate) fn after(self, since: Timestamp, delay: SignedDuration, now: Timestamp) -> Self {
        Self {
            is_reported: now.duration_since(since) > delay,
            due: since.checked_add(delay).ok(),
            ..self
        }
    }
}
