//! Whether backups, the change log and the copy keep up with etcd, and how long each may lag.
//!
//! This file has what holds for every writer. `standalone_limits` and `sidecar_limits` decide what each one reports.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use crate::names::reason::Reason;
use jiff::{SignedDuration, Timestamp};

use super::case::Case;
use super::gap::{Gap, Rule};
use crate::resources::duration::Duration;
use crate::sidecar_protocol::report::Report;
use crate::sidecar_protocol::status::LostBackups;

/// The sidecar retries a failed attempt at once, so the operator reports only this many in a row.
pub const ATTEMPTS: u32 = 2;
/// The log may be behind for this time, and for ten times `maxLoss`.
pub const LOG_DELAY: SignedDuration = SignedDuration::from_secs(30);
/// A failure of the log is reported after this time even with a long `maxLoss`, so that the condition explains the alert.
const LONGEST_LOG_FAILURE: SignedDuration = SignedDuration::from_secs(60);
/// How old `until` can be in a log that keeps up: an idle one advances it once a minute, and the operator's copy of the
/// status is up to 30 seconds old.
const IDLE_LOG_AGE: SignedDuration = SignedDuration::from_secs(90);
pub const SLOW_STORE: &str = "uploads to the store are too slow to keep up with the changes";
/// For how long a loss is shown after a new backup has made up for it.
const LOSS_SHOWN: SignedDuration = SignedDuration::from_hours(24);

/// The limits that are exceeded.
pub(super) struct Exceeded {
    pub(super) failing: Option<Gap>,
    pub(super) lost: Option<Gap>,
    pub(super) log_behind: Option<Gap>,
    pub(super) copy_behind: Option<Gap>,
    pub(super) too_old: Option<Gap>,
}

/// Whether a small write fails for this reason too, and so can show that it has ended.
pub fn refuses_any_write(reason: &str) -> bool {
    matches!(
        reason,
        "NoBucket"
            | "Credentials"
            | "Denied"
            | "WrongAddress"
            | "Untrusted"
            | "Unavailable"
            | "Unsupported"
    )
}

/// How long a change may wait for the store.
pub fn allowed_lag(max_loss: SignedDuration) -> SignedDuration {
    max_loss.saturating_mul(10).max(LOG_DELAY)
}

pub fn recent_loss(report: &Report, now: Timestamp) -> Option<&LostBackups> {
    let lost = report.lost.as_ref()?;
    (!lost.is_replaced || now.duration_since(lost.noticed) <= LOSS_SHOWN).then_some(lost)
}

pub(super) fn too_old(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let message = match case.last_success {
        Some(last) => format!("the last good backup is from {last:.0}, which is too long ago"),
        None => "no backup has been stored yet, and the first one is overdue".to_owned(),
    };
    (now > case.deadline?).then(|| Gap::new(Rule::Current, Reason::BackupTooOld.name(), message))
}

pub(super) fn log_behind(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let policy = case.policy.change_log()?;
    let log = case.report.log.as_ref()?;
    let allowed = allowed_lag(policy.max_loss.map_or_default(Duration::get));
    let (problem, delay) = match &log.problem {
        Some(problem) => (problem.as_str(), allowed.min(LONGEST_LOG_FAILURE)),
        // Changes can pile up without any error.
        None if log.waiting > 0
            && now.duration_since(log.until?) > allowed.saturating_add(IDLE_LOG_AGE) =>
        {
            (SLOW_STORE, allowed)
        }
        None => return None,
    };
    let Some(until) = log.until else {
        let message = format!("the sidecar has stored no change since it started: {problem}");
        return Some(Gap::new(Rule::Current, Reason::LogBehind.name(), message));
    };
    let message = format!("changes made since {until:.0} are not in the store: {problem}");
    let since = case.report.log_behind_since.unwrap_or(until);
    Some(Gap::new(Rule::Current, Reason::LogBehind.name(), message).after(since, delay, now))
}

/// Any lag of the copy, however short.
pub(super) fn copy_behind(report: &Report) -> Option<Gap> {
    let copy = report.copy.as_ref()?;
    let since = copy.behind_since?;
    let what = if copy.is_start_unknown {
        format!("data from before and after {since:.0} may be missing in the copy")
    } else {
        format!("what was stored since {since:.0} may be missing in the copy")
    };
    let why = copy.problem.as_deref().unwrap_or("copying is slower than the backups are written");
    Some(Gap::new(Rule::Stores, Reason::CopyBehind.name(), format!("{what}: {why}")))
}
