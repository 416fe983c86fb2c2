//! The conditions `Ready`, `Reconciling` and `Stalled`, which `kubectl wait`, Helm and Flux use. They have the
//! meaning that the library kstatus defines, and name the cause that ranks highest. Pure.

#[cfg(test)]
mod clock_tests;
#[cfg(test)]
mod pair_tests;

use api::names::condition::{self, reason, status};
use api::resources::status::{ClusterStatus, Phase};
use api::resources::{
    Backup, BackupPhase, BackupStatus, EtcdRestore, EtcdRestorePhase, EtcdRestoreStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::observe::progress_clock::ProgressClock;
use crate::status::causes::{Cause, Need};
use crate::status::conditions::since;
use crate::status::progress::Findings;

/// Type, status, reason and message of a new condition.
type DerivedCondition<'a> = (&'static str, &'static str, &'a str, &'a str);

/// Adds the three conditions to the status of a cluster whose spec has this size.
#[must_use]
pub fn with_ready(
    mut after: ClusterStatus,
    before: &ClusterStatus,
    size: i32,
    findings: Findings,
    clock: &mut ProgressClock,
    now: Timestamp,
) -> ClusterStatus {
    let Findings { causes, progress, advice } = findings;
    let generation = after.observed_generation;
    let stalled = find(before, condition::STALLED);
    clock.resume(stalled.map(|it| (it.reason.as_str(), it.observed_generation)));
    let is_overdue = clock.note(progress, generation, now);

    let readiness =
        ready(&after, before, size, &causes).map(|it| dated(it, before, generation, now));
    let advice = is_overdue.then_some(advice.as_str());
    let work = highest(causes.iter()).map(|it| of_cause(it, advice, before, generation, now));
    after.conditions.extend(readiness.into_iter().chain(work));
    after
}

/// Updates `Reconciling` and `Stalled` in the last status, for a cause that keeps the operator from looking for others.
#[must_use]
pub fn with_only_cause(
    mut last: ClusterStatus,
    cause: &Cause,
    generation: Option<i64>,
    clock: &mut ProgressClock,
    now: Timestamp,
) -> ClusterStatus {
    let stalled = find(&last, condition::STALLED).filter(|it| it.observed_generation == generation);
    clock.resume(stalled.map(|it| (it.reason.as_str(), generation)));
    let is_overdue = clock.note_unread(cause.key(), generation, now);
    // Nothing shows that the earlier cause has ended.
    if cause.need != Need::User && stalled.is_some_and(|it| it.reason != cause.reason) {
        return last;
    }
    let advice = is_overdue.then_some("check the operator's log");
    let new = of_cause(cause, advice, &last, generation, now);
    if new.type_ == condition::STALLED {
        // Helm and Flux ignore the status of an earlier generation.
        last.observed_generation = generation;
    }
    last.conditions
        .retain(|it| ![condition::RECONCILING, condition::STALLED].contains(&&*it.type_));
    last.conditions.push(new);
    last
}

fn dated(
    (type_, status, reason, message): DerivedCondition<'_>,
    before: &ClusterStatus,
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        observed_generation: generation,
        last_transition_time: since(type_, status, &before.conditions, now),
    }
}

/// The only ranking of causes: by their need, then the first in the list.
fn highest<'a>(causes: impl Iterator<Item = &'a Cause>) -> Option<&'a Cause> {
    causes.min_by_key(|cause| cause.need)
}

/// `Stalled` or `Reconciling`. There is `advice` once the clock has run out.
fn of_cause(
    cause: &Cause,
    advice: Option<&str>,
    before: &ClusterStatus,
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    let Cause { need, reason, message } = cause;
    let (type_, message) = match (need, advice) {
        (Need::User, _) => (condition::STALLED, message.clone()),
        (_, Some(advice)) => {
            (condition::STALLED, format!("no progress for ten minutes: {message}; {advice}"))
        }
        (_, None) => (condition::RECONCILING, message.clone()),
    };
    dated((type_, status::TRUE, reason.as_str(), message.as_str()), before, generation, now)
}

fn ready<'a>(
    after: &'a ClusterStatus,
    before: &ClusterStatus,
    size: i32,
    causes: &'a [Cause],
) -> Option<DerivedCondition<'a>> {
    let cause = highest(causes.iter().filter(|it| it.concerns_members()));
    let available = find(after, condition::AVAILABLE)?;
    let is_paused_asleep =
        after.phase == Some(Phase::Paused) && available.reason == reason::HIBERNATED;
    if after.phase == Some(Phase::Hibernated) || is_paused_asleep {
        // Helm and Flux wait for as long as `Ready` is False, and True would say that the cluster serves.
        return None;
    }
    let stays_ready = after.phase != Some(Phase::Failed)
        && find(before, condition::READY).is_some_and(|it| {
            it.status == status::TRUE && it.observed_generation == after.observed_generation
        });
    let serves = available.status == status::TRUE && after.reached_size == size;
    if serves && let Some(cause) = causes.iter().find(|it| it.reason == reason::SERVICE_MISSING) {
        return Some((condition::READY, status::FALSE, &cause.reason, &cause.message));
    }
    if serves && (stays_ready || cause.is_none()) {
        return Some((condition::READY, status::TRUE, &available.reason, &available.message));
    }
    if let Some(cause) = cause {
        return Some((condition::READY, status::FALSE, &cause.reason, &cause.message));
    }
    let degraded = find(after, condition::DEGRADED).filter(|it| it.status == status::TRUE);
    let idle = find(after, condition::PROGRESSING).filter(|it| it.reason != reason::AS_SPECIFIED);
    let because = degraded.or(idle).unwrap_or(available);
    Some((condition::READY, status::FALSE, &because.reason, &because.message))
}

fn find<'a>(status: &'a ClusterStatus, type_: &str) -> Option<&'a Condition> {
    status.conditions.iter().find(|it| it.type_ == type_)
}

/// The conditions that follow from the phase of an `EtcdRestore`.
pub fn of_restore(
    request: &EtcdRestore,
    new: &EtcdRestoreStatus,
    now: Timestamp,
) -> Vec<Condition> {
    let before = request.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let phase = new.phase.unwrap_or(EtcdRestorePhase::Pending);
    let derived: &[_] = match phase {
        EtcdRestorePhase::Succeeded => &[(condition::READY, status::TRUE)],
        EtcdRestorePhase::Failed => {
            &[(condition::READY, status::FALSE), (condition::STALLED, status::TRUE)]
        }
        // A GitOps tool must not wait for it, and True would say that data was restored.
        EtcdRestorePhase::Skipped => &[],
        _ => &[(condition::READY, status::FALSE), (condition::RECONCILING, status::TRUE)],
    };
    let condition = |&(type_, status): &(&str, &str)| Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: phase.as_str().to_owned(),
        message: new.message.clone().unwrap_or_default(),
        observed_generation: request.metadata.generation,
        last_transition_time: since(type_, status, before, now),
    };
    derived.iter().map(condition).collect()
}

/// The status of a `Backup` with the conditions that follow from its phase.
pub fn of_backup(backup: &Backup, new: BackupStatus, now: Timestamp) -> BackupStatus {
    let generation = backup.metadata.generation;
    let before = backup.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let phase = new.phase.unwrap_or(BackupPhase::Pending);
    let derived: &[_] = match phase {
        BackupPhase::Stored | BackupPhase::Verified | BackupPhase::Proven => {
            &[(condition::READY, status::TRUE)]
        }
        BackupPhase::Failed if new.conditions.iter().any(|it| it.type_ == condition::LOST) => &[
            (condition::READY, status::FALSE),
            (condition::STALLED, status::TRUE),
            (condition::LOST, status::TRUE),
        ],
        BackupPhase::Failed => {
            &[(condition::READY, status::FALSE), (condition::STALLED, status::TRUE)]
        }
        BackupPhase::Pending | BackupPhase::Uploading | BackupPhase::Unknown => {
            &[(condition::READY, status::FALSE), (condition::RECONCILING, status::TRUE)]
        }
    };
    let conditions = derived.iter().map(|&(type_, status)| Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: phase.as_str().to_owned(),
        message: new.message.clone().unwrap_or_default(),
        observed_generation: generation,
        last_transition_time: since(type_, status, before, now),
    });
    BackupStatus { conditions: conditions.collect(), observed_generation: generation, ..new }
}

/// Whether a `Backup` has this status already, apart from the conditions. They are derived from the rest when the
/// status is written.
pub fn has_status(backup: &Backup, status: &BackupStatus) -> bool {
    let bare = |status: &BackupStatus| BackupStatus {
        conditions: Vec::new(),
        observed_generation: None,
        ..status.clone()
    };
    backup.status.as_ref().is_some_and(|before| bare(before) == bare(status))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NOW: &str = "2026-11-24T03:00:00Z";

    /// Parses conditions in the form `Type=Status/Reason`.
    fn conditions(text: &str) -> Vec<Condition> {
        let one = |text: &str| {
            let (type_, rest) = text.split_once('=').unwrap();
            let (status, rest) = rest.split_once('/').unwrap();
            serde_json::from_value(json!({
                "type": type_, "status": status, "reason": rest,
                "message": "why", "lastTransitionTime": NOW, "observedGeneration": 2,
            }))
            .unwrap()
        };
        text.split_whitespace().map(one).collect()
    }

    fn status_with(generation: i64, reached: i32, conditions: Vec<Condition>) -> ClusterStatus {
        ClusterStatus {
            observed_generation: Some(generation),
            reached_size: reached,
            conditions,
            ..ClusterStatus::default()
        }
    }

    /// The only cause is the work that `Progressing` reports.
    fn completed(after: ClusterStatus, before: &ClusterStatus) -> ClusterStatus {
        let work = find(&after, condition::PROGRESSING).filter(|it| it.status == status::TRUE);
        let cause = work.cloned().map(|it| Cause {
            need: Need::Work,
            reason: it.reason,
            message: it.message,
        });
        let findings = Findings { causes: cause.into_iter().collect(), ..Findings::default() };
        with_ready(after, before, 3, findings, &mut ProgressClock::default(), NOW.parse().unwrap())
    }

    /// The conditions that are added to those in `now`, for a cluster of size 3 that had the conditions `before`.
    fn added(before: &str, reached: i32, now: &str) -> String {
        let status = |conditions| status_with(2, reached, conditions);
        let after = status(conditions(now));
        let known = after.conditions.len();
        let after = completed(after, &status(conditions(before)));
        let new = after.conditions[known..].iter();
        let new = new.map(|one| format!("{}={}/{}", one.type_, one.status, one.reason));
        new.collect::<Vec<_>>().join(" ")
    }

    const SERVES: &str = "Available=True/QuorumHealthy";
    const SETTLED: &str = "Progressing=False/AsSpecified Degraded=False/MembersHealthy";
    const READY: &str = "Ready=True/QuorumHealthy";

    #[test]
    fn tools_wait_for_a_cluster_that_serves_as_its_spec_says() {
        let fresh = "Available=False/Creating";
        for (situation, before, reached, now, expected) in [
            (
                "the first member starts",
                "",
                0,
                format!("{fresh} Progressing=True/Creating Degraded=False/Creating"),
                "Ready=False/Creating Reconciling=True/Creating",
            ),
            (
                "one of three serves",
                "",
                0,
                format!("{SERVES} Progressing=True/Creating Degraded=False/MembersHealthy"),
                "Ready=False/Creating Reconciling=True/Creating",
            ),
            ("all serve", "", 3, format!("{SERVES} {SETTLED}"), READY),
            (
                "one is lost",
                READY,
                3,
                format!("{SERVES} Progressing=True/Healing Degraded=True/MemberMissing"),
                "Ready=True/QuorumHealthy Reconciling=True/Healing",
            ),
            (
                "one is lost, and the spec was changed",
                "Ready=False/Healing",
                3,
                format!("{SERVES} Progressing=True/Healing Degraded=True/MemberMissing"),
                "Ready=False/Healing Reconciling=True/Healing",
            ),
            (
                "the quorum does not answer",
                READY,
                3,
                "Available=False/NoQuorum Progressing=False/NoQuorum Degraded=True/NoQuorum".into(),
                "Ready=False/NoQuorum",
            ),
            (
                "the database is full",
                READY,
                3,
                "Available=False/NoSpace Progressing=False/AsSpecified Degraded=True/NoSpace"
                    .into(),
                "Ready=False/NoSpace",
            ),
            (
                "the cluster scales up to three",
                READY,
                1,
                format!("{SERVES} Progressing=True/Scaling Degraded=False/MembersHealthy"),
                "Ready=False/Scaling Reconciling=True/Scaling",
            ),
            ("the cluster is paused", "", 3, format!("{SERVES} Progressing=False/Paused"), READY),
            (
                "the cluster was paused before it had its size",
                "",
                1,
                format!("{SERVES} Progressing=False/Paused"),
                "Ready=False/Paused",
            ),
        ] {
            assert_eq!(added(before, reached, &now), expected, "{situation}");
        }
    }

    #[test]
    fn ready_for_an_earlier_spec_is_not_ready_for_this_one() {
        let status = |generation, text: &str| status_with(generation, 3, conditions(text));
        for (generation, expected) in [(2, "True"), (3, "False")] {
            let now = format!("{SERVES} Progressing=True/Healing");
            let after = status(generation, &now);
            let after = completed(after, &status(2, READY));
            let ready = after.conditions.iter().find(|one| one.type_ == condition::READY).unwrap();
            assert_eq!(ready.status, expected);
            assert_eq!(ready.observed_generation, Some(generation));
        }
    }

    #[test]
    fn a_backup_is_ready_once_it_is_stored_and_its_conditions_need_no_second_write() {
        let backup = |phase: &str| -> Backup {
            serde_json::from_value(json!({
                "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Backup",
                "metadata": {"name": "now", "generation": 1}, "spec": {"clusterName": "orders"},
                "status": {"phase": phase, "message": "why"},
            }))
            .unwrap()
        };
        for (phase, expected) in [
            ("Pending", "Ready=False Reconciling=True"),
            ("Uploading", "Ready=False Reconciling=True"),
            ("Stored", "Ready=True"),
            ("Failed", "Ready=False Stalled=True"),
        ] {
            let before = backup(phase);
            let status = before.status.clone().unwrap();
            let after = of_backup(&before, status.clone(), NOW.parse().unwrap());
            let all = after.conditions.iter().map(|it| format!("{}={}", it.type_, it.status));
            assert_eq!(all.collect::<Vec<_>>().join(" "), expected);
            assert_eq!(after.observed_generation, Some(1));
            assert!(has_status(&Backup { status: Some(after), ..before }, &status));
        }
    }
}
