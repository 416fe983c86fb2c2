//! Asks the proof for the gaps. Without the operator, whatever fails is reported within seconds.

use std::time::Duration;

use api::condition::reason;
use api::proof::{Facts, Gap, Rule, backup_age, prove};
use api::sidecar::{ChangeLogReport, CopyReport, LostBackups, SidecarStatus};
use api::v1beta1::BackupPolicy;
use jiff::{SignedDuration, Timestamp};
use schedule::Schedule;

use crate::change_log::LogStatus;

/// How long a loss is reported after the store has a current backup again.
const LOSS_SHOWN: SignedDuration = SignedDuration::from_hours(24);

/// An election or a slow read interrupts the change log for less than this.
const LOG_GRACE: Duration = Duration::from_secs(5);

/// The time that an overdue backup gets.
const BACKUP_GRACE: SignedDuration = SignedDuration::from_mins(2);

/// `began` is the start of the session.
pub(super) fn of(
    mut status: SidecarStatus,
    log: Option<&LogStatus>,
    policy: &BackupPolicy,
    began: Timestamp,
    now: Timestamp,
) -> Vec<Gap> {
    let conflict = log.and_then(|log| log.conflict.clone());
    status.log = Some(ChangeLogReport { conflict, ..ChangeLogReport::default() });
    let protection = status.protection.clone().unwrap_or_default();
    let failing = status.failing.clone().map(|it| Gap::new(Rule::Current, &it.reason, it.message));
    let of_backups = failing.or_else(|| of_age(&status, policy, began, now));
    let is_lasting =
        |log: &&LogStatus| log.failing_since.is_some_and(|it| it.elapsed() > LOG_GRACE);
    let of_log = log.filter(is_lasting).and_then(|log| log.problem.as_ref()).map(|why| {
        Gap::new(Rule::Current, "LogFailing", format!("the change log is failing: {why}"))
    });
    let mut facts = Facts::default();
    facts.known.extend(
        [of_backups, of_log, protection.copy.as_ref().and_then(of_copy)].into_iter().flatten(),
    );
    let mut gaps = prove(&status, &facts, now).err().unwrap_or_default();
    // A past loss is not passed to the proof, because it explains no new gap.
    gaps.extend(protection.lost.and_then(|lost| of_loss(&lost, now)));
    gaps
}

/// A backup can be too slow without failing, as under a low rate limit.
fn of_age(
    status: &SidecarStatus,
    policy: &BackupPolicy,
    began: Timestamp,
    now: Timestamp,
) -> Option<Gap> {
    let last = status.last_success?;
    // A new session does not know of the checks that found etcd unchanged.
    let since = last.max(began);
    let deadline = match Schedule::from_policy(policy) {
        // The usual estimate is too near if the last backup was taken just before this run.
        Ok(Schedule::Cron(cron)) if status.running.is_some() && policy.rpo.is_none() => {
            cron.next_after(cron.next_after(since).max(status.next)?)?
        }
        _ => backup_age::deadline(policy, since, status.next)?,
    };
    let message = format!(
        "the last backup succeeded at {last:.0}, which is too long ago; check the rate limit and the \
         connection to the store"
    );
    let is_overdue = now.duration_since(deadline) > BACKUP_GRACE;
    is_overdue.then(|| Gap::new(Rule::Current, reason::BACKUP_TOO_OLD, message))
}

fn of_loss(lost: &LostBackups, now: Timestamp) -> Option<Gap> {
    let message = format!(
        "backups have disappeared from the store at {:.0}; check what deletes them",
        lost.noticed
    );
    let is_shown = !lost.is_replaced || now.duration_since(lost.noticed) < LOSS_SHOWN;
    is_shown.then(|| Gap::new(Rule::Reported, reason::BACKUPS_LOST, message))
}

fn of_copy(copy: &CopyReport) -> Option<Gap> {
    let since = copy.behind_since?;
    let why = copy.problem.as_deref().unwrap_or("copying is slow");
    let message = format!("the copy has not been up to date since {since:.0}: {why}");
    Some(Gap::new(Rule::Stores, reason::COPY_BEHIND, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::change_log::{Stage, State};

    #[test]
    fn a_backup_that_is_overdue_without_failing_is_a_problem_but_not_right_after_a_start() {
        let minute = |number: i64| Timestamp::from_second(number * 60).unwrap();
        let policy =
            BackupPolicy { backup_interval_in_second: Some(600), ..BackupPolicy::default() };
        let status = SidecarStatus {
            last_success: Some(minute(0)),
            running: Some("scheduled".into()),
            ..SidecarStatus::default()
        };
        for (began, now, is_problem) in
            [(0, 32, false), (0, 33, true), (90, 122, false), (90, 123, true)]
        {
            let gaps = of(status.clone(), None, &policy, minute(began), minute(now));
            let is_reported =
                gaps.iter().any(|gap| gap.is_reported && gap.problem.reason == "BackupTooOld");
            assert_eq!(is_reported, is_problem, "{began} {now}");
        }
    }

    #[test]
    fn a_scheduled_backup_may_run_until_the_next_one_is_due() {
        let minute = |number: i64| Timestamp::from_second(number * 60).unwrap();
        let policy = BackupPolicy { schedule: Some("0 * * * *".into()), ..BackupPolicy::default() };
        let status = SidecarStatus {
            last_success: Some(minute(59)),
            next: Some(minute(60)),
            running: Some("scheduled".into()),
            ..SidecarStatus::default()
        };
        assert!(of_age(&status, &policy, minute(0), minute(122)).is_none());
        assert!(of_age(&status, &policy, minute(0), minute(123)).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_lasting_failure_of_the_log_is_a_problem() {
        let log = State::default();
        let (policy, now) = (BackupPolicy::default(), Timestamp::UNIX_EPOCH);
        let count = || of(SidecarStatus::default(), Some(&log.status()), &policy, now, now).len();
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
