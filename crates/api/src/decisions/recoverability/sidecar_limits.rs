//! The limits of the operator's sidecar. They allow for a retry, and for members that the operator has stopped.

use jiff::{SignedDuration, Timestamp};

use super::case::{Case, Members};
use super::gap::{Gap, Rule};
use super::limits::{self, ATTEMPTS, Exceeded};
use crate::names::reason::Reason;

const COPY_DELAY: SignedDuration = SignedDuration::from_mins(15);
/// The same while the copy fails and no backup is known to be in it. The sidecar has then tried twice.
const EMPTY_COPY_DELAY: SignedDuration = SignedDuration::from_secs(45);

pub(super) fn exceeded(case: &Case<'_>, members: Members, now: Timestamp) -> Exceeded {
    Exceeded {
        failing: failing(case, members),
        lost: lost(case, members, now),
        log_behind: log_behind(case, members, now),
        copy_behind: copy_behind(case, now),
        too_old: limits::too_old(case, now),
    }
}

fn failing(case: &Case<'_>, members: Members) -> Option<Gap> {
    let failing = case.report.failing.as_ref()?;
    let is_excused = match members {
        Members::Running => false,
        Members::Returning => failing.reason == "EtcdUnreachable",
        // Without members every backup fails. The store must still be known, because it may have the only copy.
        Members::Hibernated { has_data } => !has_data || !case.report.unlisted,
    };
    let is_lasting = failing.attempts >= ATTEMPTS || case.before.is_some();
    let message =
        format!("backups have been failing since {:.0}: {}", failing.since, failing.message);
    (is_lasting && !is_excused).then(|| Gap::new(Rule::Current, &failing.reason, message))
}

fn lost(case: &Case<'_>, members: Members, now: Timestamp) -> Option<Gap> {
    if limits::recent_loss(case.report, now)?.is_replaced {
        return None;
    }
    let remedy = match members {
        Members::Hibernated { .. } => {
            "put it back, or wake the cluster if its members have volumes"
        }
        _ if case.policy.suspend => "backups are suspended, so create a Backup object to take one",
        Members::Running | Members::Returning => "the sidecar is taking another",
    };
    let message = format!("the newest backup is gone: {remedy}");
    Some(Gap::new(Rule::Current, Reason::BackupsLost.name(), message))
}

fn log_behind(case: &Case<'_>, members: Members, now: Timestamp) -> Option<Gap> {
    let log = case.report.log.as_ref()?;
    let is_stuck = log.waiting > 0 && log.problem.is_some();
    let is_excused = match members {
        Members::Running => false,
        // Members that were stopped do not explain that received changes cannot be stored.
        Members::Returning => !is_stuck,
        Members::Hibernated { .. } => true,
    };
    if is_excused { None } else { limits::log_behind(case, now) }
}

fn copy_behind(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let copy = case.report.copy.as_ref()?;
    let since = copy.behind_since?;
    let may_be_empty = copy.backups.as_ref().is_none_or(Vec::is_empty);
    if may_be_empty && let Some(why) = &copy.problem {
        let message = format!("no backup is known to be in the copy (spec.backup.copy): {why}");
        let gap = Gap::new(Rule::Stores, Reason::CopyBehind.name(), message);
        return Some(gap.after(since, EMPTY_COPY_DELAY, now));
    }
    Some(limits::copy_behind(case.report)?.after(since, COPY_DELAY, now))
}
