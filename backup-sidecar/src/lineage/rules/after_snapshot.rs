//! Is a new snapshot from the same history as the previous backup?

use super::{Evidence, Finding, Rule};
use crate::lineage::operator::Operator;

#[derive(Clone, Copy, Debug)]
pub(crate) struct AfterSnapshot {
    pub(crate) operator: Operator,
    /// Whether the member may have no quorum, as before a recovery or a deletion. It may then lag behind.
    pub(crate) may_lack_quorum: bool,
    pub(crate) can_read_linearizably: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    ClusterId,
    /// Most of the earlier voters are still members.
    Voters,
    /// The revision and the Raft index of the snapshot.
    Snapshot,
    /// Those of etcd now. Unknown if it refuses the read.
    Present,
    /// One hash of the first keys, which can be checked until etcd compacts the backup's revision.
    FirstKeys,
    /// The change log has not found another history since.
    LogRuns,
    /// Hashes of single keys, which outlast a compaction. Unknown if they cover too few keys.
    Fingerprints,
    /// The uncovered keys, in a download of the whole backup.
    Database,
    /// Single keys, in the change log after the backup.
    LoggedKeys,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Continues,
    OtherHistory,
    /// The member is behind, and only a linearizable read could tell it from an emptied etcd.
    MayLag,
}

impl Rule for AfterSnapshot {
    type Check = Check;
    type Verdict = Verdict;

    fn judge(&self, evidence: &Evidence<Check>) -> Result<Verdict, Check> {
        let is_managed = self.operator.manages_etcd();
        if evidence.differs(Check::ClusterId)? || !is_managed && evidence.differs(Check::Voters)? {
            return Ok(Verdict::OtherHistory);
        }
        let snapshot = evidence.of(Check::Snapshot)?;
        let has_lower_revision = snapshot == Finding::LowerRevision;
        // Without a quorum, a lower Raft index proves nothing. Nor does a lower revision of a managed member, because
        // the operator also backs up members that lag.
        let may_have_gone_back = if self.may_lack_quorum {
            has_lower_revision && !is_managed
        } else {
            snapshot.is_behind()
        };
        if may_have_gone_back {
            if self.may_lack_quorum && !self.can_read_linearizably {
                return Ok(Verdict::MayLag);
            }
            // Another process may have taken the previous backup after this snapshot.
            let present = evidence.of(Check::Present)?;
            if present.is_behind() || present == Finding::Unknown && has_lower_revision {
                return Ok(Verdict::OtherHistory);
            }
        }
        let has_other_keys = || match evidence.of(Check::Fingerprints)? {
            Finding::Unknown => evidence.differs(Check::Database),
            finding => Ok(finding == Finding::Differs),
        };
        let is_other_history = self.compares_first_keys() && evidence.differs(Check::FirstKeys)?
            || evidence.differs(Check::LogRuns)?
            // The keys of an older snapshot may have been deleted before the previous backup.
            || !is_managed && !has_lower_revision && has_other_keys()?
            || !is_managed && evidence.differs(Check::LoggedKeys)?;
        Ok(if is_other_history { Verdict::OtherHistory } else { Verdict::Continues })
    }
}

impl AfterSnapshot {
    /// Reading the first keys needs a quorum.
    pub(crate) fn compares_first_keys(self) -> bool {
        !self.operator.manages_etcd() && !self.may_lack_quorum
    }
}
