//! The condition shows the proof, with what the status remembers.

use std::sync::Arc;

use api::resources::status::{ClusterStatus, Phase};
use jiff::Timestamp;
use serde_json::{Value, from_value, json};

use super::tests::{reported, with_backups};
use crate::sidecar::state::DesiredBackup;
use crate::sidecar::watch::SidecarReport;
use crate::status::credentials::with_fingerprint;

fn at(minute: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + 60 * minute).unwrap()
}

/// A sidecar that has found this in the store since that minute. The backup is from minute 0.
fn found(revision: Option<i64>, since: i64) -> Value {
    let plan =
        revision.map(|revision| json!({"backup": "b", "started": at(0), "revision": revision}));
    json!({
        "lastSuccess": revision.map(|_| at(0)), "log": {"since": at(0)},
        "protection": {"evidence": {"store": {"plan": plan, "since": at(since)}}},
    })
}

/// One reconcile with suspended backups, so that nothing is repaired. Returns the reason.
fn reconcile(status: &mut ClusterStatus, report: Value, minute: i64) -> &str {
    let report = from_value::<Option<_>>(report).unwrap().map(Arc::new);
    let mut state = reported(SidecarReport { status: report, ..SidecarReport::default() });
    if let DesiredBackup::Valid(backup) = &mut state.wanted {
        backup.policy.suspend = true;
    }
    let mut after = status.clone();
    after.conditions.clear();
    after.problems.clear();
    *status = with_backups(after, status, &state, at(minute));
    &status.conditions[0].reason
}

#[test]
fn a_restart_hides_no_loss_of_what_was_reported_as_stored() {
    // No backup is left after encryption is added.
    for left in [None, Some(3)] {
        for (phase, well) in [(Phase::Running, "Suspended"), (Phase::Hibernated, "Hibernated")] {
            let mut status = ClusterStatus { phase: Some(phase), ..ClusterStatus::default() };
            let empty = if phase == Phase::Running { "NoBackupYet" } else { well };
            for (report, minute, expected) in [
                (found(None, 0), 5, empty),
                (found(Some(26), 0), 6, well),
                (found(left, 10), 11, left.map_or(empty, |_| well)),
                (found(left, 10), 12, "NotRecoverable"),
                (Value::Null, 13, "NotRecoverable"),
                (found(left, 14), 14, "NotRecoverable"),
                (found(Some(26), 14), 15, well),
            ] {
                assert_eq!(
                    reconcile(&mut status, report, minute),
                    expected,
                    "{left:?} at {minute}"
                );
                let log = status.backup_service_status.clone().unwrap().change_log.unwrap();
                assert_eq!(log.since.is_some(), expected != "NotRecoverable");
            }
        }
    }
}

#[test]
fn a_deletion_by_the_user_a_report_without_evidence_and_a_status_without_records_are_no_gaps() {
    let mut deleted = found(Some(3), 0);
    deleted["protection"]["evidence"]["store"]["deletedRevision"] = json!(26);
    for (report, lacks_records) in [(deleted, false), (json!({}), false), (found(Some(3), 0), true)]
    {
        let mut status = ClusterStatus::default();
        reconcile(&mut status, found(Some(26), 0), 0);
        status.records.take_if(|_| lacks_records);
        let expected = if report == json!({}) { "NoBackupYet" } else { "Suspended" };
        assert_eq!(reconcile(&mut status, report, 10), expected);
    }
}

#[test]
fn a_new_password_is_a_gap_until_a_later_backup() {
    let mut status = ClusterStatus::default();
    for (fingerprint, backup, minute, expected) in [
        ("old", 0, 1, "Suspended"),
        ("old", 0, 9, "Suspended"),
        ("new", 0, 10, "Suspended"),
        ("new", 0, 12, "NotRecoverable"),
        ("new", 13, 13, "Suspended"),
    ] {
        let records = status.records_mut();
        records.credentials =
            Some(with_fingerprint(records.credentials.take(), fingerprint, at(minute)));
        let mut report = found(Some(26), 0);
        report["protection"]["evidence"]["store"]["plan"]["started"] = json!(at(backup));
        assert_eq!(reconcile(&mut status, report, minute), expected, "{minute}");
    }
}

#[test]
fn the_findings_of_the_sidecar_keep_their_reasons() {
    let diverged = json!({"reason": "HistoryDiverged", "message": "etcd went back"});
    let missing =
        json!({"missingSecrets": [{"name": "kv-client-ca", "backup": "b-1", "since": at(0)}]});
    for (report, reason, words) in [
        (json!({"log": {"conflict": "two runs differ"}}), "LogConflict", "two runs differ"),
        (json!({"protection": {"diverged": diverged}}), "HistoryDiverged", "docs/rare.md"),
        (
            json!({"protection": {"evidence": missing}}),
            "SecretsNotSaved",
            "kv-client-ca is missing; backup b-1",
        ),
    ] {
        let state = reported(SidecarReport {
            status: Some(Arc::new(from_value(report).unwrap())),
            ..SidecarReport::default()
        });
        let (condition, _) = super::tests::reconciled(&ClusterStatus::default(), &state, at(2));
        assert!(condition.reason == reason && condition.message.contains(words), "{condition:?}");
    }
}

#[test]
fn users_that_wait_for_their_backup_are_named_in_a_healthy_condition() {
    let (mut status, mut report) = (ClusterStatus::default(), found(Some(26), 0));
    report["protection"]["evidence"]["usersChanged"] = json!(at(1));
    assert_eq!(reconcile(&mut status, report, 4), "Suspended");
    assert!(status.conditions[0].message.contains("users or roles have changed"));
}
