//! Remembers a failure and its start, because a restarted sidecar has forgotten both. Pure.

use api::decisions::recoverability::{ATTEMPTS, Recoverability};
use api::resources::status::{BackupFailure, ClusterStatus};
use api::sidecar_protocol::{Check, CheckResults, Failing, Finding, Report};

use crate::k8s::seconds;

/// Records the sidecar's failure once it is reported.
pub(super) fn remember(after: &mut ClusterStatus, report: &Report, verdict: &Recoverability) {
    let (Some(failing), CheckResults::Known(checks)) = (&report.failing, &report.checks) else {
        return;
    };
    if verdict.problems.iter().all(|gap| gap.problem.reason != failing.reason) {
        return;
    }
    let record = after.records_mut().backup_failure.get_or_insert_default();
    record.since.get_or_insert(seconds(failing.since));
    if checks.needs_backup || !needs_backup(record) {
        record.reason.clone_from(&failing.reason);
    }
    if checks.needs_backup {
        record.process = checks.started.to_string();
    }
}

/// Whether only a backup can show a new process that the failure has ended.
fn needs_backup(record: &BackupFailure) -> bool {
    !record.process.is_empty()
}

/// A success ends the failure, and so does the word of the process that had it.
pub fn forget_refuted(after: &mut ClusterStatus, report: &Report) {
    if report.unlisted {
        return;
    }
    after.records_mut().backup_failure.take_if(|record| {
        match &report.checks {
            CheckResults::Known(checks) if !needs_backup(record) => {
                let has_run = |check: &Check| {
                    check.needs_etcd || !matches!(check.finding, Finding::Unknown { .. })
                };
                report.failing.is_none() && checks.all.iter().all(has_run)
            }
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

/// What the sidecar would report if it had never restarted.
pub(super) fn across_restarts(
    status: &ClusterStatus,
    reported: Option<Failing>,
) -> Option<Failing> {
    let Some(failing) = reported else { return unrefuted(status) };
    let recorded = status.records().backup_failure.and_then(|record| record.since);
    Some(Failing {
        since: recorded.map_or(failing.since, |time| time.0.min(failing.since)),
        ..failing
    })
}

/// The recorded failure, if only a backup can end it.
pub fn unrefuted(status: &ClusterStatus) -> Option<Failing> {
    let BackupFailure { reason, since, .. } =
        status.records().backup_failure.filter(needs_backup)?;
    let message = "the sidecar has restarted, and no backup has succeeded since; create a Backup object to try one now";
    Some(Failing { since: since?.0, attempts: ATTEMPTS, reason, message: message.to_owned() })
}
