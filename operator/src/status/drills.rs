//! `status.drills`, the condition `RestoreProven`, and what follows from the result of a drill. Pure.
//!
//! A backup that is wrongly marked can cost data, so a mark needs a second witness: the sidecar's own verification for
//! damaged bytes, and a newer backup that passes the same drill for everything else.

use api::init_protocol::drill::{Blame, COPY, DrillReport, DrillResult, FIRST, Verdict};
use api::names::condition::{self, reason, status};
use api::resources::status::{ClusterStatus, DrillStatus, Phase};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::k8s::events::ClusterEvent;
use crate::k8s::seconds;
use crate::spec::drill::Drills;
use crate::status::conditions::since;

/// The pause after a drill that has decided nothing.
const RETRY: SignedDuration = SignedDuration::from_hours(1);

/// What a reconcile knows of a cluster's drills.
#[derive(Debug, Default)]
pub struct DrillState {
    /// What the spec asks for, or why that is invalid. `None` without drills.
    pub wanted: Option<Result<Drills, String>>,
    /// One row for each store that has had a drill, the first store first.
    pub rows: Vec<DrillStatus>,
    /// The addresses of the stores that the rows refer to, the first store first.
    pub addresses: Vec<String>,
}

/// The stores that have another address now. A drill proves nothing about those.
pub fn moved_stores(before: &[String], now: &[String]) -> Vec<&'static str> {
    let stores = [FIRST, COPY].into_iter().zip(before.iter().zip(now));
    stores.filter(|(_, (before, now))| before != now).map(|(store, _)| store).collect()
}

/// A drill that has ended.
pub struct Ended {
    /// Its store: [`FIRST`] or [`COPY`].
    pub store: String,
    /// Its start.
    pub time: Timestamp,
    /// The value of the cluster's annotation at its start.
    pub request: Option<String>,
    /// Its result.
    pub report: DrillReport,
}

/// The row after a drill, and what the sidecar must record about which backups.
pub fn record(before: Option<&DrillStatus>, ended: Ended) -> (DrillStatus, Vec<(String, Verdict)>) {
    let Ended { store, time, request, report } = ended;
    let signed = |number: Option<u64>| number.and_then(|number| i64::try_from(number).ok());
    let mut row = before.cloned().unwrap_or_default();
    row.store = store;
    row.time = Some(seconds(time));
    row.request = request;
    row.result = report.result.as_str().into();
    row.message.clone_from(&report.message);
    row.backup.clone_from(&report.backup);
    row.revision = signed(report.revision);
    row.keys = signed(report.keys);
    row.compared = signed(report.compared);
    // The backup may be good, but the next one may come from the wrong member.
    if report.members_differ {
        row.failure = Some(format!("members have different data: {}", report.message));
    }
    let verdicts = match (report.result, report.backup.clone()) {
        // The drill says nothing about any backup, so an earlier failure or proof stands.
        (DrillResult::Undecided, _) | (_, None) => Vec::new(),
        (DrillResult::Disproven, Some(backup)) => record_failure(&mut row, backup, &report, time),
        // A restore that was too slow still proves the backup.
        (_, Some(backup)) => record_proof(&mut row, backup, &report, time),
    };
    (row, verdicts)
}

fn record_failure(
    row: &mut DrillStatus,
    backup: String,
    report: &DrillReport,
    time: Timestamp,
) -> Vec<(String, Verdict)> {
    let Time(started) = seconds(time);
    row.failure = Some(format!("backup {backup} failed a drill at {started}: {}", report.message));
    let was_retry = row.retry_after.is_some();
    if was_retry {
        // The fresh backup fails too, so the cause is the image, the live data or the drill.
        row.retry_after = None;
        row.suspected = false;
    } else {
        row.retry_after = Some(backup.clone());
        row.suspected = report.blame == Some(Blame::Backup);
    }
    if report.blame == Some(Blame::Bytes) { vec![(backup, Verdict::Damaged)] } else { Vec::new() }
}

fn record_proof(
    row: &mut DrillStatus,
    backup: String,
    report: &DrillReport,
    time: Timestamp,
) -> Vec<(String, Verdict)> {
    let mut verdicts = Vec::new();
    // A newer backup that passes is the second witness against the suspected one.
    if let Some(failed) = &row.retry_after
        && row.suspected
        && *failed < backup
    {
        let problem = row.failure.clone().unwrap_or_default();
        verdicts.push((failed.clone(), Verdict::Disproven { problem }));
    }
    verdicts.push((backup, Verdict::Proven));
    row.failure = None;
    row.retry_after = None;
    row.suspected = false;
    row.last_proven = Some(seconds(time));
    row.restore_seconds = report.seconds;
    row.restore_time = report.seconds.map(rounded);
    verdicts
}

/// Whole seconds, rounded up, such as `1m14s`.
fn rounded(seconds: f64) -> String {
    let time = SignedDuration::try_from_secs_f64(seconds.ceil()).unwrap_or_default();
    format!("{time:#}").replace(' ', "")
}

/// Since when the next drill from a store is due. `newest` is that store's newest backup; IDs sort by age.
pub fn due(drills: &Drills, row: Option<&DrillStatus>, newest: &str) -> Option<Timestamp> {
    let Some((row, Time(last))) = row.and_then(|row| Some((row, row.time.clone()?))) else {
        return Some(Timestamp::MIN);
    };
    if drills.request.is_some() && drills.request != row.request {
        return Some(Timestamp::MIN);
    }
    let sooner = if row.result == DrillResult::Undecided.as_str() {
        last.checked_add(RETRY).ok()
    } else {
        row.retry_after.as_ref().filter(|failed| failed.as_str() < newest).map(|_| last)
    };
    drills.schedule.next_after(last).into_iter().chain(sooner).min()
}

/// This status with the drills.
#[must_use]
pub fn with_drills(
    mut after: ClusterStatus,
    before: &ClusterStatus,
    state: &DrillState,
    now: Timestamp,
) -> ClusterStatus {
    after.drills.clone_from(&state.rows);
    let old = before.conditions.iter().find(|it| it.type_ == condition::RESTORE_PROVEN);
    let moved = moved_stores(&before.records().drilled_stores, &state.addresses);
    let old = old.filter(|_| moved.is_empty());
    after.drills.retain(|row| !moved.contains(&row.store.as_str()));
    after.records_mut().drilled_stores.clone_from(&state.addresses);
    let (status, reason, message) = match (&state.wanted, old) {
        (None, _) => return after,
        (Some(Err(problem)), _) => (status::FALSE, reason::INVALID_POLICY, problem.clone()),
        // No drill runs in these phases, so the condition stays as it was.
        (_, Some(old)) if matches!(after.phase, Some(Phase::Paused | Phase::Hibernated)) => {
            (old.status.as_str(), old.reason.as_str(), old.message.clone())
        }
        (Some(Ok(drills)), _) => {
            let Finding { standing, message } = worst_finding(drills, &after, old, now);
            (standing.status(), standing.reason(), message)
        }
    };
    after.conditions.push(Condition {
        type_: condition::RESTORE_PROVEN.into(),
        status: status.into(),
        reason: reason.into(),
        message,
        observed_generation: after.observed_generation,
        last_transition_time: since(condition::RESTORE_PROVEN, status, &before.conditions, now),
    });
    after
}

/// What the drills from one store have shown, ordered from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    /// A drill has failed, and none has passed since.
    Failed,
    /// Two scheduled times have passed without proof.
    Overdue,
    /// The last successful drill took longer than `rto`.
    TooSlow,
    /// No drill has decided anything yet.
    NoDrillYet,
    /// A recent drill has restored the data in time.
    Proven,
}

impl Standing {
    fn status(self) -> &'static str {
        match self {
            Self::Failed | Self::Overdue | Self::TooSlow => status::FALSE,
            Self::NoDrillYet => status::UNKNOWN,
            Self::Proven => status::TRUE,
        }
    }

    fn reason(self) -> &'static str {
        match self {
            Self::Failed => reason::DRILL_FAILED,
            Self::Overdue => reason::DRILL_OVERDUE,
            Self::TooSlow => reason::TOO_SLOW,
            Self::NoDrillYet => reason::NO_DRILL_YET,
            Self::Proven => reason::PROVEN,
        }
    }
}

/// What the condition would say about one store.
struct Finding {
    standing: Standing,
    message: String,
}

/// The worst finding of all stores. Of two equally bad ones, that of the first store counts.
fn worst_finding(
    drills: &Drills,
    after: &ClusterStatus,
    old: Option<&Condition>,
    now: Timestamp,
) -> Finding {
    let resumed = last_resumed(after);
    let findings = drills.stores.iter().map(|store| {
        let row = after.drills.iter().find(|row| row.store == *store).cloned().unwrap_or_default();
        let mut found = finding(drills, &row, is_overdue(drills, &row, old, resumed, now));
        if *store != FIRST {
            found.message.insert_str(0, "for the second store (spec.backup.copy): ");
        }
        found
    });
    let worst = findings.min_by_key(|found| found.standing);
    worst.unwrap_or(Finding { standing: Standing::NoDrillYet, message: String::new() })
}

/// The wait for proof starts again after a pause, a hibernation or an outage.
fn last_resumed(after: &ClusterStatus) -> Option<Timestamp> {
    let types = [condition::PAUSED, condition::AVAILABLE];
    let conditions = after.conditions.iter().filter(|it| types.contains(&&*it.type_));
    conditions.map(|it| it.last_transition_time.0).max()
}

/// Whether two scheduled times have passed without proof. `old` is the previous condition `RestoreProven`.
fn is_overdue(
    drills: &Drills,
    row: &DrillStatus,
    old: Option<&Condition>,
    resumed: Option<Timestamp>,
    now: Timestamp,
) -> bool {
    let waiting_since = match (&row.last_proven, old) {
        (Some(Time(proven)), _) => Some(*proven),
        // Becoming overdue changes the condition's time, which must not start the wait again.
        (None, Some(old)) if old.reason == reason::DRILL_OVERDUE => return true,
        (None, Some(old)) => Some(old.last_transition_time.0),
        (None, None) => None,
    };
    let next = |time: Timestamp| drills.schedule.next_after(time);
    let Some(second_due) = waiting_since.max(resumed).and_then(next).and_then(next) else {
        return false;
    };
    let has_second_ended = row.time.as_ref().is_some_and(|Time(started)| *started >= second_due);
    // The second drill needs time to run.
    let grace = if has_second_ended { SignedDuration::ZERO } else { RETRY };
    now.duration_since(second_due) > grace
}

fn finding(drills: &Drills, row: &DrillStatus, is_overdue: bool) -> Finding {
    if let Some(failure) = &row.failure {
        return Finding { standing: Standing::Failed, message: failure.clone() };
    }
    let is_undecided = row.result == DrillResult::Undecided.as_str();
    let undecided = if is_undecided {
        format!("; the last drill decided nothing: {}", row.message)
    } else {
        String::new()
    };
    let took = row.restore_time.as_deref().unwrap_or_default();
    let proof = row
        .last_proven
        .as_ref()
        .map(|Time(time)| format!("a drill restored the data in {took} at {time}"));
    if is_overdue {
        let last = proof.unwrap_or_else(|| "no drill has succeeded yet".into());
        let message = format!("two scheduled drills have passed without proof; {last}{undecided}");
        return Finding { standing: Standing::Overdue, message };
    }
    let Some(proof) = proof else {
        let message = format!("waiting for the first drill{undecided}");
        return Finding { standing: Standing::NoDrillYet, message };
    };
    match drills.rto {
        Some(rto) if row.restore_seconds > Some(rto.as_secs_f64()) => {
            let message = format!("{proof}, but rto is {rto:#}{undecided}");
            Finding { standing: Standing::TooSlow, message }
        }
        _ => Finding { standing: Standing::Proven, message: format!("{proof}{undecided}") },
    }
}

/// The drills that this status records for the first time.
pub fn new_rows<'a>(
    before: &'a ClusterStatus,
    after: &'a ClusterStatus,
) -> impl Iterator<Item = &'a DrillStatus> {
    after.drills.iter().filter(|row| !before.drills.contains(row))
}

/// The Event for the result of a drill.
pub fn event(row: &DrillStatus) -> ClusterEvent {
    let (warning, reason) = match row.result.as_str() {
        "Proven" => (false, "RestoreProven"),
        "TooSlow" => (true, "DrillTooSlow"),
        "Disproven" => (true, "DrillFailed"),
        _ => (true, "DrillUndecided"),
    };
    let backup = row.backup.as_ref().map_or_default(|id| format!(" of backup {id}"));
    let store = if row.store == FIRST { "" } else { " from the second store (spec.backup.copy)" };
    ClusterEvent {
        warning,
        reason,
        note: format!("drill{backup}{store}: {}", row.message),
        pod: None,
    }
}

#[cfg(test)]
mod tests;
