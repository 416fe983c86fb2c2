//! Collects the problems from the status of the scheduler, the change log and the copy.

use api::condition::reason;
use api::sidecar::{ApiError, CopyReport, SidecarStatus};
use jiff::{SignedDuration, Timestamp};

use crate::change_log::LogStatus;

/// How long a loss is reported after the store has a current backup again.
const LOSS_SHOWN: SignedDuration = SignedDuration::from_hours(24);

pub(super) fn problem(reason: &str, message: String) -> ApiError {
    ApiError { reason: reason.to_owned(), message }
}

pub(super) fn of(status: &SidecarStatus, log: Option<&LogStatus>, now: Timestamp) -> Vec<ApiError> {
    let mut all = Vec::new();
    all.extend(status.failing.as_ref().map(|it| problem(&it.reason, it.message.clone())));
    if let Some(log) = log {
        let failing = log.problem.as_ref().map(|why| format!("the change log is failing: {why}"));
        all.extend(failing.map(|message| problem("LogFailing", message)));
        all.extend(log.conflict.clone().map(|message| problem(reason::LOG_CONFLICT, message)));
    }
    let Some(protection) = &status.protection else { return all };
    all.extend(protection.problem.clone());
    all.extend(protection.copy.as_ref().and_then(of_copy));
    if let Some(lost) = &protection.lost
        && (!lost.is_replaced || now.duration_since(lost.noticed) < LOSS_SHOWN)
    {
        let message = format!(
            "backups have disappeared from the store at {:.0}; check what deletes them",
            lost.noticed
        );
        all.push(problem(reason::BACKUPS_LOST, message));
    }
    all
}

fn of_copy(copy: &CopyReport) -> Option<ApiError> {
    let since = copy.behind_since?;
    let why = copy.problem.as_deref().unwrap_or("copying is slow");
    let message = format!("the copy has not been up to date since {since:.0}: {why}");
    Some(problem(reason::COPY_BEHIND, message))
}
