//! Lost protection shows in the condition: an emptied store, a copy that never worked, a missing key, a full volume.

use std::sync::Arc;

use api::resources::status::{ClusterStatus, Phase};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::tests::{reconciled, reported};
use super::{event, tests::with_backups};
use crate::sidecar::state::BackupState;
use crate::sidecar::watch::SidecarReport;

fn at(time: &str) -> Timestamp {
    format!("2026-11-{time}Z").parse().unwrap()
}

/// A sidecar whose last backup is young at this time, and which reports this as well.
fn seen(time: &str, mut status: Value) -> BackupState {
    status["lastSuccess"] = json!(at(time));
    let status = Some(Arc::new(serde_json::from_value(status).unwrap()));
    reported(SidecarReport { status, ..SidecarReport::default() })
}

fn lost(noticed: &str, is_replaced: bool) -> Value {
    json!({"protection": {"lost": {"noticed": at(noticed), "backups": 3, "isReplaced": is_replaced}}})
}

#[test]
fn each_loss_has_one_event_and_is_unhealthy_until_a_backup_is_stored() {
    let mut before = ClusterStatus::default();
    for (time, report, expected) in [
        ("24T10:00:00", json!({}), ("BackedUp", false, None)),
        ("24T10:01:00", lost("24T10:01:00", false), ("BackupsLost", true, Some("BackupsLost"))),
        ("24T10:01:05", lost("24T10:01:00", true), ("BackedUp", true, Some("BackupHealthy"))),
        ("24T10:02:00", lost("24T10:01:00", true), ("BackedUp", true, None)),
        ("24T11:00:00", lost("24T11:00:00", true), ("BackedUp", true, Some("BackupsLost"))),
        ("25T11:00:01", lost("24T11:00:00", true), ("BackedUp", false, None)),
    ] {
        let (condition, after) = reconciled(&before, &seen(time, report), at(time));
        let is_named = after.problems.iter().any(|it| it.message.contains("3 backups disappeared"));
        let event = event(&before, &after).map(|event| event.reason);
        assert_eq!((condition.reason.as_str(), is_named, event), expected, "{time}");
        before = after;
    }
}

#[test]
fn hibernation_hides_neither_lost_backups_nor_a_missing_key() {
    let time = "24T10:00:00";
    let key = json!({"protection": {"problem": {"reason": "KeyMissing", "message": "add it"}}});
    for (report, expected) in
        [(json!({}), "Hibernated"), (lost(time, false), "BackupsLost"), (key, "KeyMissing")]
    {
        let asleep = ClusterStatus { phase: Some(Phase::Hibernated), ..ClusterStatus::default() };
        let after = with_backups(asleep, &ClusterStatus::default(), &seen(time, report), at(time));
        assert_eq!(after.conditions[0].reason, expected);
    }
}

#[test]
fn a_failing_copy_without_any_backup_is_reported_within_a_minute() {
    let problem = "the bucket fra does not exist";
    for (backups, problem, time, expected) in [
        (json!([]), Some(problem), "24T10:00:30", "BackedUp"),
        (json!([]), Some(problem), "24T10:00:50", "CopyBehind"),
        (Value::Null, Some(problem), "24T10:00:50", "CopyBehind"),
        (Value::Null, None, "24T10:14:00", "BackedUp"),
        (json!(["b"]), Some(problem), "24T10:14:00", "BackedUp"),
        (json!(["b"]), Some(problem), "24T10:16:00", "CopyBehind"),
    ] {
        let copy =
            json!({"backups": backups, "problem": problem, "behindSince": at("24T10:00:00")});
        let state = seen(time, json!({"protection": {"copy": copy}}));
        let (condition, _) = reconciled(&ClusterStatus::default(), &state, at(time));
        assert_eq!(condition.reason, expected, "{copy} at {time}");
        assert_eq!(condition.message.contains("bucket fra"), expected == "CopyBehind");
    }
}

#[test]
fn a_full_volume_names_the_fields_that_make_room() {
    let time = "24T10:00:00";
    let failing = json!({"since": at(time), "attempts": 2, "reason": "Full", "message": "full"});
    let state = seen(time, json!({"failing": failing}));
    let (condition, _) = reconciled(&ClusterStatus::default(), &state, at(time));
    assert_eq!(condition.reason, "Full");
    assert!(condition.message.contains("spec.backup.pv.volumeSizeInMB"), "{condition:?}");
}

#[test]
fn secrets_that_cannot_be_attached_are_unhealthy() {
    let time = "24T10:00:00";
    let state = seen(time, json!({"protection": {"unsaved": "cannot attach secrets/jwt/key"}}));
    let (condition, _) = reconciled(&ClusterStatus::default(), &state, at(time));
    assert_eq!((&*condition.status, &*condition.reason), ("False", "SecretsNotSaved"));
    assert!(condition.message.contains("secrets/jwt/key"), "{}", condition.message);
}
