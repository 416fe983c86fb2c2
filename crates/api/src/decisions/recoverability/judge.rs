//! The one judge of whether a recovery would work now, for the operator and for `serve --standalone`. Pure.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use crate::names::reason::Reason;
use jiff::{SignedDuration, Timestamp};

use super::case::{Case, Writer};
use super::gap::{Gap, NOT_RECOVERABLE, Rule};
use super::rules::{self, GRACE};
use super::{sidecar_limits, standalone_limits};
use crate::sidecar_protocol::checks::{Check, Finding};
use crate::sidecar_protocol::report::{CheckResults, StoreState};

/// The time that a check gets if it has not failed. It may wait for a backup, or download two.
const LONGEST_CHECK: SignedDuration = SignedDuration::from_hours(1);

/// What keeps a recovery from working now, if anything.
#[derive(Clone, Debug)]
pub struct Recoverability {
    /// The most urgent first.
    pub problems: Vec<Gap>,
    /// What is unknown or broken, but still within its delay.
    pub pending: Vec<Gap>,
    /// There is no problem to report, but no evidence either that the one before has ended.
    pub is_undecided: bool,
}

pub fn judge(mut case: Case<'_>, now: Timestamp) -> Recoverability {
    if case.report.checks == CheckResults::NotReported {
        // Such a sidecar does not say what it has checked, so only these problems can outlast its restart.
        let lasting =
            [NOT_RECOVERABLE, Reason::HistoryDiverged.name(), Reason::SecretsNotSaved.name()];
        case.before = case.before.filter(|reason| lasting.contains(reason));
    }
    let checks = case.report.checks.all();
    let exceeded = match case.writer {
        Writer::Standalone => standalone_limits::exceeded(&case, now),
        Writer::Sidecar(members) => sidecar_limits::exceeded(&case, members, now),
    };
    let lags = [exceeded.failing, exceeded.lost, exceeded.log_behind, exceeded.copy_behind];
    case.facts.known.extend(lags.into_iter().flatten());
    let mut gaps: Vec<_> = checks.iter().filter_map(broken).collect();
    gaps.extend(rules::known(case.report, &case.facts));
    let is_explained = gaps.iter().any(|gap| gap.is_reported && gap.rule <= Rule::Keys);
    gaps.extend(rules::gaps_in_evidence(case.report, &case.facts, is_explained, now));
    gaps.extend(exceeded.too_old);
    let is_reported = |gap: &Gap| gap.is_reported || was_reported(gap, case.before);
    let (mut problems, mut pending): (Vec<_>, Vec<_>) = gaps.into_iter().partition(is_reported);
    problems.sort_by_key(only_waits);
    for gap in checks.iter().filter_map(|check| unknown(check, &case, now)) {
        // Whatever fails usually stops the checks too.
        if gap.is_reported && problems.is_empty() { problems.push(gap) } else { pending.push(gap) }
    }
    let is_unchecked = case.report.unlisted || case.report.store == StoreState::NotCheckedYet;
    let is_open = is_unchecked || pending.iter().any(|gap| gap.rule <= Rule::Keys);
    Recoverability {
        is_undecided: is_open && problems.is_empty() && case.before.is_some(),
        problems,
        pending,
    }
}

/// A restart resets the delays, so a problem that was already reported gets none.
fn was_reported(gap: &Gap, before: Option<&str>) -> bool {
    // These may have taken the place of any problem. A gap of the first rules leaves the result undecided instead.
    let was_blind = [Some(Reason::SidecarUnreachable.name()), Some(Reason::FailedCreate.name())]
        .contains(&before);
    before == Some(&gap.problem.reason) || was_blind && gap.rule > Rule::Keys
}

fn broken(check: &Check) -> Option<Gap> {
    let Finding::Broken { reason, message } = &check.finding else { return None };
    Some(Gap::new(Rule::Coverage, reason, message.clone()))
}

fn unknown(check: &Check, case: &Case<'_>, now: Timestamp) -> Option<Gap> {
    let Check { claim, needs_etcd, finding: Finding::Unknown { since, error } } = check else {
        return None;
    };
    let (message, delay) = match error {
        _ if *needs_etcd && case.is_hibernated() => return None,
        Some(error) => (format!("cannot tell whether {claim}: {error}"), GRACE),
        None => (format!("it is not known yet whether {claim}"), LONGEST_CHECK),
    };
    let mut gap = Gap::new(Rule::Keys, NOT_RECOVERABLE, message).after(*since, delay, now);
    let is_waiting =
        case.report.running.is_some() || *needs_etcd && (case.facts.is_down || case.is_returning());
    gap.is_reported &= error.is_some() || !is_waiting;
    Some(gap)
}

/// Whether the problem may end without the user.
fn only_waits(gap: &Gap) -> bool {
    let passing = [
        "Unavailable",
        "Throttled",
        "Timeout",
        "EtcdUnreachable",
        "NoFitMember",
        "Behind",
        "LogFailing",
    ];
    let lagging = [
        Reason::BackupTooOld.name(),
        Reason::BackupsLost.name(),
        Reason::LogBehind.name(),
        Reason::CopyBehind.name(),
    ];
    let reason = gap.problem.reason.as_str();
    gap.needs_backup || !gap.is_reported || passing.contains(&reason) || lagging.contains(&reason)
}
