//! Derives the problems in the status of `serve --standalone`.
//!
//! [`judge`] decides whether a recovery would work now, by the same rules as for the operator's Clusters. It returns
//! each obstacle as a [`Gap`]. This module prepares its input.

use std::time::Duration;

use api::decisions::recoverability::{Case, Facts, Gap, Rule, Writer, judge};
use api::resources::spec::BackupPolicy;
use api::sidecar_protocol::standalone::StandaloneStatus;
use api::sidecar_protocol::{ChangeLogReport, CheckResults, Checks, Report};
use jiff::{SignedDuration, Timestamp};

use crate::change_log::LogStatus;

/// How long the change log may fail unreported. An election or a slow read interrupts it for less than this.
const LOG_GRACE: Duration = Duration::from_secs(5);
/// How long a backup may be overdue before that is reported.
const BACKUP_GRACE: SignedDuration = SignedDuration::from_mins(2);

/// Fills in `status.problems`, and `status.pending` for what is unconfirmed but not yet a problem.
///
/// `checks` has the results of the sidecar's own checks. `log` is `None` if no change log is running.
pub(super) fn add(
    status: &mut StandaloneStatus,
    checks: Checks,
    log: Option<&LogStatus>,
    policy: &BackupPolicy,
    now: Timestamp,
) {
    let deadline = deadline(status, policy, checks.started);
    let mut report = Report::from(status.sidecar.clone());
    report.checks = CheckResults::Known(checks);
    // Of the log's state, pass on only `conflict`, which says that two processes have stored different changes. The log
    // measures its own lag and treats it as a problem, so the lag reaches `judge` through `failing(log)` below.
    let conflict = log.and_then(|log| log.conflict.clone());
    report.log = Some(ChangeLogReport { conflict, ..ChangeLogReport::default() });
    let mut facts = Facts::default();
    // `known` takes the gaps that the caller of `judge` has found itself.
    facts.known.extend(log.and_then(failing));
    let case = Case {
        report: &report,
        policy,
        facts,
        writer: Writer::Standalone,
        last_success: report.last_success,
        deadline,
        // `judge` skips the grace period for the problem that was reported last, so that a restart does not hide it.
        // The operator has that problem in the Cluster's status, but this status does not outlast the process.
        before: None,
    };
    let verdict = judge(case, now);
    status.pending = verdict.pending.into_iter().map(|gap| gap.problem.message).collect();
    for Gap { problem, .. } in verdict.problems {
        // Several checks may report the same problem.
        if !status.problems.contains(&problem) {
            status.problems.push(problem);
        }
    }
}

/// Returns the change log's problem once it has lasted longer than [`LOG_GRACE`].
///
/// A gap's [`Rule`] affects its rank among the problems. `judge` also treats a gap of [`Rule::Reported`] as the cause
/// of those that have a grace period, such as changed users, and keeps them pending.
fn failing(log: &LogStatus) -> Option<Gap> {
    let mut message = format!("the change log is failing: {}", log.problem.as_ref()?);
    if log.waiting > 0 {
        message.push_str(
            "; a restart, as for new credentials, drops the queued changes that etcd can no longer resend",
        );
    }
    (log.failing_since?.elapsed() > LOG_GRACE)
        .then(|| Gap::new(Rule::Reported, "LogFailing", message))
}

/// Returns when the last backup becomes too old. This catches backups that are too slow without failing, as under a low
/// rate limit. `None` before the first success, and while backups fail, which is reported anyway.
///
/// `began` is when the scheduler was last started.
fn deadline(
    status: &StandaloneStatus,
    policy: &BackupPolicy,
    began: Timestamp,
) -> Option<Timestamp> {
    // `last_success` is the last backup, or the last attempt that found etcd unchanged and so stored nothing.
    let last = status.sidecar.last_success.filter(|_| status.sidecar.failing.is_none())?;
    // A new scheduler does not know of earlier attempts that found etcd unchanged. So if the backup still has etcd's
    // revision, its age counts from `began` at the earliest.
    let both = status.etcd.as_ref().zip(status.sidecar.recent_backup.as_ref());
    let is_current = both.is_some_and(|(etcd, backup)| etcd.revision == backup.revision);
    let since = if is_current { last.max(began) } else { last };
    // The policy gives an age limit or a cron schedule, or else there is no deadline. `--standalone` excludes
    // `--spread`, which delays scheduled runs, so the deadline allows for no delay.
    let schedule_delay = SignedDuration::ZERO;
    schedule::deadline(policy, since, schedule_delay)?.checked_add(BACKUP_GRACE).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::change_log::{Stage, State};

    fn minute(number: i64) -> Timestamp {
        Timestamp::from_second(number * 60).unwrap()
    }

    /// The backup is from minute 59, and has revision 7.
    fn reasons(
        policy: &Value,
        revision: i64,
        log: Option<&LogStatus>,
        began: i64,
        now: i64,
    ) -> Vec<String> {
        let sidecar = json!({"lastSuccess": minute(59), "next": minute(began), "running": "scheduled", "recentBackup": {"revision": 7}});
        let mut status =
            from_value(json!({"sidecar": sidecar, "etcd": {"revision": revision}})).unwrap();
        let checks = Checks { started: minute(began), all: Vec::new(), needs_backup: false };
        add(&mut status, checks, log, &from_value(policy.clone()).unwrap(), minute(now));
        status.problems.into_iter().map(|problem| problem.reason).collect()
    }

    #[test]
    fn no_restart_moves_the_deadline_of_a_backup_unless_it_still_equals_etcd() {
        for (policy, last_minute) in
            [(json!({"backupIntervalInSecond": 600}), 91), (json!({"schedule": "0 * * * *"}), 122)]
        {
            for began in [0, last_minute] {
                assert!(reasons(&policy, 8, None, began, last_minute).is_empty());
                assert_eq!(reasons(&policy, 8, None, began, last_minute + 1), ["BackupTooOld"]);
            }
            assert!(reasons(&policy, 7, None, 900, 930).is_empty());
            assert_eq!(reasons(&policy, 7, None, 900, 1100), ["BackupTooOld"]);
        }
    }

    #[test]
    fn a_lag_of_the_copy_says_if_its_start_is_unknown() {
        for is_unknown in [false, true] {
            let copy = json!({"behindSince": minute(1), "isStartUnknown": is_unknown});
            let mut status =
                from_value(json!({"sidecar": {"protection": {"copy": copy}}})).unwrap();
            let checks = Checks { started: minute(1), all: Vec::new(), needs_backup: false };
            add(&mut status, checks, None, &from_value(json!({})).unwrap(), minute(1));
            let problem = status.problems.iter().find(|it| it.reason == "CopyBehind").unwrap();
            assert_eq!(
                problem.message.contains("before and after"),
                is_unknown,
                "{}",
                problem.message
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_lasting_failure_of_the_log_is_a_problem() {
        let log = State::default();
        let count = || reasons(&json!({}), 7, Some(&log.status()), 0, 0).len();
        for expected in [0, 1] {
            log.fails(Stage::Watch, "no leader".into());
            tokio::time::sleep(Duration::from_secs(3)).await;
            assert_eq!(count(), expected);
        }
        log.works(Stage::Watch);
        log.fails(Stage::Watch, "no leader".into());
        assert_eq!(count(), 0);
    }
}
