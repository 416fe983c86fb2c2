//! Remembers a failure whose end only a backup can show, because a restarted sidecar has forgotten it. Pure.

use api::current::{BackupFailure, ClusterStatus};
use api::internal::{ATTEMPTS, CheckResults, Report, Verdict};
use api::sidecar::Failing;

use crate::k8s::seconds;

/// Records the sidecar's failure once it is reported.
pub(super) fn remember(after: &mut ClusterStatus, report: &Report, verdict: &Verdict) {
    let (Some(failing), CheckResults::Known(checks)) = (&report.failing, &report.checks) else {
        return;
    };
    if checks.needs_backup
        && verdict.problems.iter().any(|gap| gap.problem.reason == failing.reason)
    {
        let mut record = BackupFailure::default();
        record.reason.clone_from(&failing.reason);
        record.since = Some(seconds(failing.since));
        record.process = checks.started.to_string();
        after.records_mut().backup_failure = Some(record);
    }
}

/// A success ends the failure, and so does the word of the process that had it.
pub fn forget_refuted(after: &mut ClusterStatus, report: &Report) {
    if report.unlisted {
        return;
    }
    after.records_mut().backup_failure.take_if(|record| {
        match &report.checks {
            CheckResults::Known(checks) => {
                report.failing.is_none() && checks.started.to_string() == record.process
                    || report.last_success > Some(checks.started)
            }
            CheckResults::NotKnownYet => false,
            // Such a sidecar could never refute the failure.
            CheckResults::NotReported => true,
        }
    });
}

/// The recorded failure, as the sidecar would report it.
pub fn unrefuted(status: &ClusterStatus) -> Option<Failing> {
    let BackupFailure { reason, since, .. } = status.records().backup_failure?;
    let message = "the sidecar has restarted, and no backup has succeeded since; `kubectl etcd backup` tries one";
    Some(Failing { since: since?.0, attempts: ATTEMPTS, reason, message: message.to_owned() })
}
