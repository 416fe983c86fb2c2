//! Whether backups, the change log and the copy keep up with etcd, and how long each may lag.

use jiff::{SignedDuration, Timestamp};

use super::case::{Case, Members, Writer};
use super::gap::{Gap, Rule};
use crate::names::condition::reason;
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
const COPY_DELAY: SignedDuration = SignedDuration::from_mins(15);
/// The same while the copy fails and no backup is known to be in it. The sidecar has then tried twice.
const EMPTY_COPY_DELAY: SignedDuration = SignedDuration::from_secs(45);
/// For how long a loss is shown after a new backup has made up for it.
const LOSS_SHOWN: SignedDuration = SignedDuration::from_hours(24);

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

pub(super) fn failing(case: &Case<'_>) -> Option<Gap> {
    let failing = case.report.failing.as_ref()?;
    let is_excused = match case.writer {
        Writer::Standalone => {
            return Some(Gap::new(Rule::Current, &failing.reason, failing.message.clone()));
        }
        Writer::Sidecar(Members::Running) => false,
        Writer::Sidecar(Members::Returning) => failing.reason == "EtcdUnreachable",
        // Without members every backup fails. The store must still be known, because it may have the only copy.
        Writer::Sidecar(Members::Hibernated { has_data }) => !has_data || !case.report.unlisted,
    };
    let is_lasting = failing.attempts >= ATTEMPTS || case.before.is_some();
    let message =
        format!("backups have been failing since {:.0}: {}", failing.since, failing.message);
    (is_lasting && !is_excused).then(|| Gap::new(Rule::Current, &failing.reason, message))
}

pub(super) fn too_old(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let mut message = match case.last_success {
        Some(last) => format!("the last good backup is from {last:.0}, which is too long ago"),
        None => "no backup has been stored yet, and the first one is overdue".to_owned(),
    };
    if case.writer == Writer::Standalone {
        message.push_str("; check the rate limit and the connection to the store");
    }
    (now > case.deadline?).then(|| Gap::new(Rule::Current, reason::BACKUP_TOO_OLD, message))
}

pub(super) fn lost(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let lost = recent_loss(case.report, now)?;
    let remedy = match case.writer {
        // A past loss explains no new gap, so it has the last rule.
        Writer::Standalone => {
            let message = format!(
                "backups have disappeared from the store at {:.0}; check what deletes them",
                lost.noticed
            );
            return Some(Gap::new(Rule::Stores, reason::BACKUPS_LOST, message));
        }
        _ if lost.is_replaced => return None,
        _ if case.is_hibernated() => "put it back, or wake the cluster if its members have volumes",
        _ if case.policy.suspend => "backups are suspended, so create a Backup object to take one",
        Writer::Sidecar(_) => "the sidecar is taking another",
    };
    Some(Gap::new(
        Rule::Current,
        reason::BACKUPS_LOST,
        format!("the newest backup is gone: {remedy}"),
    ))
}

pub(super) fn log_behind(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let (policy, log) = (case.policy.change_log.as_ref()?, case.report.log.as_ref()?);
    // Members that were stopped do not explain that received changes cannot be stored.
    let is_stuck = log.waiting > 0 && log.problem.is_some();
    if case.is_hibernated() || case.is_returning() && !is_stuck {
        return None;
    }
    let allowed = allowed_lag(policy.max_loss.map(Duration::get).unwrap_or_default());
    let (problem, allowed) = match &log.problem {
        Some(problem) => (problem.as_str(), allowed.min(LONGEST_LOG_FAILURE)),
        // Earlier sidecars do not measure how long a change has waited.
        None if log.waiting > 0
            && now.duration_since(log.until?) > allowed.saturating_add(IDLE_LOG_AGE) =>
        {
            (SLOW_STORE, allowed)
        }
        None => return None,
    };
    let gap =
        |what: &str| Gap::new(Rule::Current, reason::LOG_BEHIND, format!("{what}: {problem}"));
    Some(match log.until {
        Some(until) => gap(&format!("changes made since {until:.0} are not in the store")).after(
            case.report.log_behind_since.unwrap_or(until),
            allowed,
            now,
        ),
        None => gap("the sidecar has stored no change since it started"),
    })
}

pub(super) fn copy_behind(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let copy = case.report.copy.as_ref()?;
    let since = copy.behind_since?;
    let why = copy.problem.as_deref().unwrap_or("copying is slower than the backups are written");
    let gap = |what: &str| Gap::new(Rule::Stores, reason::COPY_BEHIND, format!("{what}: {why}"));
    let lag = gap(&if copy.is_start_unknown {
        format!(
            "the start of the lag is unknown, so even what was stored before {since:.0} may be missing in the copy"
        )
    } else {
        format!("what was stored since {since:.0} may be missing in the copy")
    });
    Some(if case.writer == Writer::Standalone {
        lag
    } else if copy.problem.is_some() && copy.backups.as_ref().is_none_or(Vec::is_empty) {
        gap("no backup is known to be in the copy (spec.backup.copy)").after(
            since,
            EMPTY_COPY_DELAY,
            now,
        )
    } else {
        lag.after(since, COPY_DELAY, now)
    })
}
