//! The limits of `serve --standalone`. It reports a failed backup and a lagging copy at once.

use jiff::Timestamp;

use super::case::Case;
use super::gap::{Gap, Rule};
use super::limits::{self, Exceeded};
use crate::names::reason::Reason;

pub(super) fn exceeded(case: &Case<'_>, now: Timestamp) -> Exceeded {
    Exceeded {
        failing: failing(case),
        lost: lost(case, now),
        log_behind: limits::log_behind(case, now),
        copy_behind: limits::copy_behind(case.report),
        too_old: too_old(case, now),
    }
}

fn failing(case: &Case<'_>) -> Option<Gap> {
    let failing = case.report.failing.as_ref()?;
    Some(Gap::new(Rule::Current, &failing.reason, failing.message.clone()))
}

fn lost(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let noticed = limits::recent_loss(case.report, now)?.noticed;
    let message =
        format!("backups have disappeared from the store at {noticed:.0}; check what deletes them");
    // A past loss explains no new gap, so it has the last rule.
    Some(Gap::new(Rule::Stores, Reason::BackupsLost.name(), message))
}

fn too_old(case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let mut gap = limits::too_old(case, now)?;
    gap.problem.message.push_str("; check the rate limit and the connection to the store");
    Some(gap)
}
