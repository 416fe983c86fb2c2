//! Would a new backup add nothing to the newest one? In doubt it would add something, which only costs a backup.
//!
//! With a change log, a restart leaves such doubt if etcd has users while authentication is off, or if it has no
//! operator and its encrypted log has no changes yet.

use super::{Evidence, Rule};
use crate::lineage::operator::Operator;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Unchanged {
    pub(crate) occasion: Occasion,
    pub(crate) operator: Operator,
    pub(crate) has_derived_uid: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    Scheduled,
    /// A scheduled backup right after the change log has started.
    BesideNewLog,
    /// The change log starts, and its last run has no changes to compare.
    LogStart,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// The backup has the current encryption keys, and its lineage is complete.
    Records,
    /// The cluster ID, the members, the revision and the Raft index.
    RaftIndex,
    /// Each member has the backup's revision and etcd version.
    Revision,
    MemberCount,
    /// The change log can notice a change of users since the backup.
    Users,
    /// The caller's own check of the stored objects.
    Objects,
    FirstKeys,
    /// The hash of all keys. etcd blocks writes while it computes that.
    AllKeys,
}

impl Rule for Unchanged {
    type Check = Check;
    type Verdict = bool;

    fn judge(&self, evidence: &Evidence<Check>) -> Result<bool, Check> {
        // A change of users raises only the Raft index. But so do the logins of a change log that starts, so the log
        // must compare the users itself.
        let has_stayed = || Ok(evidence.agrees(Check::Revision)? && evidence.agrees(Check::Users)?);
        let has_same_position = || match self.occasion {
            Occasion::Scheduled => evidence.agrees(Check::RaftIndex),
            Occasion::BesideNewLog => Ok(evidence.agrees(Check::RaftIndex)?
                || evidence.agrees(Check::MemberCount)? && has_stayed()?),
            Occasion::LogStart => has_stayed(),
        };
        // Another etcd with the same ID can have the same position.
        let has_same_keys = || match self.occasion {
            Occasion::LogStart if self.operator.owns_archive => Ok(true),
            Occasion::LogStart => evidence.agrees(Check::AllKeys),
            _ if self.has_derived_uid => evidence.agrees(Check::AllKeys),
            _ => evidence.agrees(Check::FirstKeys),
        };
        Ok(evidence.agrees(Check::Records)?
            && has_same_position()?
            && evidence.agrees(Check::Objects)?
            && has_same_keys()?)
    }
}
