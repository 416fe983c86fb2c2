//! May a new watch continue the change log? Once the log has changes of two etcds, a restore would return a mix of both.

use super::{Evidence, Finding, Rule};
use crate::lineage::operator::Operator;

#[derive(Clone, Copy, Debug)]
pub(crate) struct LogStart {
    pub(crate) operator: Operator,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// etcd's first keys, in the newest backup.
    BackupKeys,
    /// etcd has the log's cluster ID, and is neither behind its end nor too far ahead.
    Position,
    /// etcd resends the log's last changes.
    Resent,
    /// The keys of the last changes that etcd could not resend.
    LoggedKeys,
    /// The newest run has no changes, and etcd is unchanged since its backup.
    IdleRun,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// After the log's last change.
    Continue,
    ContinueIdleRun,
    Restart,
}

impl Rule for LogStart {
    type Check = Check;
    /// With the finding about the keys. If that is unknown, the log continues, and a backup is taken.
    type Verdict = (Start, Finding);

    fn judge(&self, evidence: &Evidence<Check>) -> Result<(Start, Finding), Check> {
        let compare_keys = |check| {
            if self.operator.runs_process { Ok(Finding::Agrees) } else { evidence.of(check) }
        };
        let mut keys = compare_keys(Check::BackupKeys)?;
        if evidence.agrees(Check::Position)?
            && keys != Finding::Differs
            && evidence.agrees(Check::Resent)?
        {
            if keys == Finding::Agrees {
                keys = compare_keys(Check::LoggedKeys)?;
            }
            if keys != Finding::Differs {
                return Ok((Start::Continue, keys));
            }
        }
        let is_idle = evidence.agrees(Check::IdleRun)?;
        Ok((if is_idle { Start::ContinueIdleRun } else { Start::Restart }, keys))
    }
}
