//! `status.drills`, the condition `RestoreProven`, and what follows from the result of a drill. Pure.
//!
//! A backup that is wrongly marked can cost data, so a mark needs a second witness: the sidecar's own verification for
//! damaged bytes, and a newer backup that passes the same drill for everything else.

use api::decisions::render::Draft;
use api::init_protocol::drill::{Blame, COPY, DrillReport, DrillResult, FIRST, Verdict};
use api::names::condition::{AVAILABLE, PAUSED, RESTORE_PROVEN, status::TRUE};
use api::names::reason::Reason;
use api::resources::status::{ClusterStatus, DrillStatus, Phase, Problem};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::k8s::events::ClusterEvent;
use crate::k8s::seconds;
use crate::spec::drill::Drills;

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

/// Adds the drills.
pub fn find(draft: &mut Draft, before: &ClusterStatus, state: &DrillState, now: Timestamp) {
    let moved = moved_stores(&before.records().drilled_stores, &state.addresses);
    let after = &mut draft.status;
    after.drills =
        state.rows.iter().filter(|row| !moved.contains(&row.store.as_str())).cloned().collect();
    after.records_mut().drilled_stores.clone_from(&state.addresses);
    let changed = before.changed(RESTORE_PROVEN).filter(|_| moved.is_empty());
    let is_idle =
        |status: &ClusterStatus| matches!(status.phase, Some(Phase::Paused | Phase::Hibernated));
    let drills = match &state.wanted {
        None => return,
        Some(Err(problem)) => return draft.add([Problem::new(Reason::InvalidSchedule, problem)]),
        // No drill runs in these phases.
        _ if changed.is_some() && is_idle(after) => return draft.keep(before, RESTORE_PROVEN),
        Some(Ok(drills)) => drills,
    };
    // The wait for proof starts again after a pause, a hibernation or an outage.
    let has_resumed = is_idle(before) || before.serves() != after.serves();
    let resumed =
        if has_resumed { Some(now) } else { before.changed(PAUSED).max(before.changed(AVAILABLE)) };
    // Becoming overdue changes the condition's time, which must not start the wait again.
    let was_overdue = changed.is_some() && before.problem(Reason::DrillOverdue).is_some();
    let findings = drills.stores.iter().map(|store| {
        let row = after.drills.iter().find(|row| row.store == *store).cloned().unwrap_or_default();
        let proven = row.last_proven.as_ref().map(|time| time.0);
        let is_overdue = proven.is_none() && was_overdue
            || is_overdue(drills, &row, proven.or(changed).max(resumed), now);
        let (reason, message) = finding(drills, &row, is_overdue);
        (
            reason,
            if *store == FIRST {
                message
            } else {
                format!("for the second store (spec.backup.copy): {message}")
            },
        )
    });
    let worst = findings.min_by_key(|(reason, _)| WORST_FIRST.iter().position(|it| it == reason));
    let (reason, message) = worst.unwrap_or((Reason::NoDrillYet, String::new()));
    draft.add((reason != Reason::Proven).then(|| Problem::new(reason, &message)));
    draft.state(RESTORE_PROVEN, TRUE, reason, message);
}

const WORST_FIRST: [Reason; 5] = [
    Reason::DrillFailed,
    Reason::DrillOverdue,
    Reason::TooSlow,
    Reason::NoDrillYet,
    Reason::Proven,
];

/// Whether two scheduled times have passed without proof.
fn is_overdue(
    drills: &Drills,
    row: &DrillStatus,
    waiting_since: Option<Timestamp>,
    now: Timestamp,
) -> bool {
    let next = |time: Timestamp| drills.schedule.next_after(time);
    let Some(second_due) = waiting_since.and_then(next).and_then(next) else { return false };
    let has_second_ended = row.time.as_ref().is_some_and(|Time(started)| *started >= second_due);
    // The second drill needs time to run.
    let grace = if has_second_ended { SignedDuration::ZERO } else { RETRY };
    now.duration_since(second_due) > grace
}

/// What the drills from one store have shown.
fn finding(drills: &Drills, row: &DrillStatus, is_overdue: bool) -> (Reason, String) {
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
    let (reason, message) = match (&row.failure, proof, drills.rto) {
        (Some(failure), ..) => return (Reason::DrillFailed, failure.clone()),
        (_, proof, _) if is_overdue => {
            let last = proof.unwrap_or_else(|| "no drill has succeeded yet".into());
            (
                Reason::DrillOverdue,
                format!("two scheduled drills have passed without proof; {last}"),
            )
        }
        (_, None, _) => (
            Reason::NoDrillYet,
            "waiting for the first drill, a test restore that the operator runs by itself".into(),
        ),
        (_, Some(proof), Some(rto)) if row.restore_seconds > Some(rto.as_secs_f64()) => {
            (Reason::TooSlow, format!("{proof}, but rto is {rto:#}"))
        }
        (_, Some(proof), _) => (Reason::Proven, proof),
    };
    (reason, message + &undecided)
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
