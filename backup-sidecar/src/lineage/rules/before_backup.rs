//! May a backup of this etcd go into the archive?

use archive::formats::manifest::Reason;

use super::{Evidence, Finding, Rule};
use crate::lineage::operator::Operator;

#[derive(Clone, Copy, Debug)]
pub(crate) struct BeforeBackup {
    pub(crate) operator: Operator,
    pub(crate) reason: Reason,
    pub(crate) has_derived_uid: bool,
    /// Whether the job names the member to back up.
    pub(crate) names_member: bool,
    /// Whether the change log has ordered the backup. It has then compared its end with etcd.
    pub(crate) is_for_log: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// The revision and the Raft index of the newest backup. Unknown if none is readable.
    NewestBackup,
    /// The last revision of the change log, and its last changes if the newest backup lacks them.
    LogEnd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nothing was compared, or a check has failed. The backup is taken.
    Unknown,
    /// etcd is not behind the archive, so a scheduled backup may be skipped.
    Continues,
    /// etcd has passed the end of the change log with other changes. The backup begins another history.
    OtherChanges,
    /// etcd is behind, but a UID ties it to the archive, or its data must be stored before a recovery.
    Behind,
    /// Refused: under the UID that the user has chosen, the backup would count as an older one.
    NeedsNewUid,
    /// Refused: etcd is behind, and only its cluster ID ties it to the archive.
    MaybeOtherCluster,
}

impl Rule for BeforeBackup {
    type Check = Check;
    type Verdict = Verdict;

    fn judge(&self, evidence: &Evidence<Check>) -> Result<Verdict, Check> {
        // Otherwise etcd is whichever answers at the endpoints.
        let is_identified = self.operator.runs_process || self.names_member;
        // Such a backup can be neither skipped nor refused.
        if self.reason != Reason::Scheduled && is_identified && !self.has_derived_uid {
            return Ok(Verdict::Unknown);
        }
        let finding = match evidence.of(Check::NewestBackup)? {
            Finding::LowerRevision if !is_identified && !self.has_derived_uid => {
                return Ok(Verdict::NeedsNewUid);
            }
            Finding::Agrees if !is_identified && !self.is_for_log => evidence.of(Check::LogEnd)?,
            finding => finding,
        };
        let may_refuse = self.has_derived_uid && self.reason != Reason::BeforeRecovery;
        Ok(match finding {
            Finding::Agrees => Verdict::Continues,
            Finding::Differs => Verdict::OtherChanges,
            Finding::Unknown => Verdict::Unknown,
            _ if may_refuse => Verdict::MaybeOtherCluster,
            _ => Verdict::Behind,
        })
    }
}

impl BeforeBackup {
    /// Whether [`super::unchanged`] can later ask for this backup's hash of all keys.
    pub(crate) fn can_use_hash(self, is_encrypted: bool, logs_in: bool) -> bool {
        if self.is_for_log {
            // The hash is not encrypted, and could confirm a guess of a small database.
            return !self.operator.manages_etcd() && !is_encrypted;
        }
        // Also if it is encrypted, or the next scheduled backup would never be skipped. With a password it never is
        // anyway, because each login raises the Raft index.
        self.has_derived_uid && self.reason == Reason::Scheduled && !logs_in
    }

    /// Whether the change log must still be checked for a boundary before the backup is written. A Cluster's log needs
    /// none, because the changes of another cluster ID are never applied.
    pub(crate) fn needs_log_check(self, verdict: Verdict) -> bool {
        let is_checked =
            verdict == Verdict::OtherChanges || verdict == Verdict::Continues && !self.names_member;
        !is_checked && !self.operator.runs_process && !self.is_for_log
    }
}
