//! What holds for every reason: it ends on evidence, and never by a restart or by a lack of evidence.

use std::sync::Arc;

use api::resources::status::ClusterStatus;
use jiff::Timestamp;
use serde_json::{Value, from_value, json};

use super::tests::reported;
use super::{event, key_drop, tests::with_backups};
use crate::error::Error;
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::sidecar::watch::{SidecarReport, Unreachable};

/// Second 0 is a full hour.
fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + second).unwrap()
}

fn merged(mut base: Value, patch: &Value) -> Value {
    let Value::Object(fields) = patch else { return patch.clone() };
    for (name, value) in fields {
        base[name] = merged(base[name].take(), value);
    }
    base
}

fn evidence(fields: &Value) -> Value {
    json!({"protection": {"evidence": fields}})
}

/// A process that has found nothing wrong. The backup is from second 0.
fn sidecar(started: i64, finding: &Value) -> Value {
    let check = json!({"claim": "it works", "needsEtcd": false, "finding": finding});
    json!({
        "lastSuccess": at(0), "next": at(started.max(3600)), "recentBackup": {"id": "b", "revision": 26},
        "log": {"since": at(0), "until": at(started)},
        "protection": {"copy": {"backups": ["b"]}, "evidence": {
            "store": {"plan": {"backup": "b", "started": at(0), "revision": 26}, "since": at(started)},
            "checks": {"started": at(started), "all": [check]},
        }},
    })
}

fn checked(started: i64) -> Value {
    sidecar(started, &json!("holds"))
}

fn state(report: Value) -> BackupState {
    let status = from_value::<Option<_>>(report).unwrap().map(Arc::new);
    let mut state = reported(SidecarReport { status, ..SidecarReport::default() });
    if let DesiredBackup::Valid(backup) = &mut state.wanted {
        backup.policy = from_value(json!({"schedule": "0 * * * *", "changeLog": {}})).unwrap();
    }
    state
}

fn silent(since: i64) -> BackupState {
    let mut state = state(Value::Null);
    state.seen.unreachable = Some(Unreachable { since: at(since), why: "refused".into() });
    state
}

/// What the operator may see while it or the sidecar restarts. Each lacks some evidence.
fn restarts(now: i64) -> Vec<BackupState> {
    vec![
        state(Value::Null),
        silent(now),
        state(json!({"unlisted": true})),
        state(merged(checked(now), &evidence(&json!({"store": null})))),
        state(sidecar(now, &json!({"unknown": {"since": at(now)}}))),
        state(sidecar(now, &json!({"unknown": {"since": at(now), "error": "timed out"}}))),
        BackupState { error: Some(Error::Conflict { what: "a test" }), ..state(checked(now)) },
    ]
}

/// Each reason, and how a process that has started at this time sees its cause.
fn causes(started: i64) -> Vec<(&'static str, BackupState)> {
    let since = at(started);
    let with = |patch: Value| state(merged(checked(started), &patch));
    let failing = |reason| {
        let attempts = if started == 0 { 2 } else { 1 };
        let failing = json!({"failing": {"since": since, "attempts": attempts, "reason": reason, "message": ""}});
        let checks = json!({"checks": {"needsBackup": !api::decisions::recoverability::refuses_any_write(reason)}});
        (reason, with(merged(failing, &evidence(&checks))))
    };
    let problem = |field: &str, reason| {
        (reason, with(json!({"protection": {field: {"reason": reason, "message": ""}}})))
    };
    let missing = Error::Missing { kind: "Secret", name: "keys".into(), remedy: String::new() };
    let mut all = vec![
        problem("problem", "KeyMissing"),
        problem("problem", "NotAuthentic"),
        problem("diverged", "HistoryDiverged"),
        ("LogBehind", with(json!({"log": {"problem": "refused"}}))),
        ("LogConflict", with(json!({"log": {"conflict": "two runs differ"}}))),
        (
            "CopyBehind",
            with(json!({"protection": {"copy": {"behindSince": since, "problem": "refused"}}})),
        ),
        ("BackupsLost", with(json!({"protection": {"lost": {"noticed": since}}}))),
        ("SecretsNotSaved", with(evidence(&json!({"missingSecrets": [{"since": since}]})))),
        ("NotRecoverable", with(evidence(&json!({"store": {"plan": null}})))),
        ("NotRecoverable", with(evidence(&json!({"filesChanged": since})))),
        ("NotRecoverable", with(evidence(&json!({"settingsChanged": since})))),
        (
            "NotRecoverable",
            state(sidecar(started, &json!({"unknown": {"since": since, "error": "timed out"}}))),
        ),
        ("SidecarUnreachable", silent(started)),
        ("FailedCreate", BackupState { refusal: Some("no quota".into()), ..silent(started) }),
        ("Missing", BackupState { error: Some(missing), ..state(checked(started)) }),
    ];
    all.extend(["Denied", "Unavailable", "Full", "AuthRequired", "Stalled"].map(failing));
    all
}

/// Returns the reason.
fn reconcile(status: &mut ClusterStatus, state: &BackupState, now: i64) -> String {
    let mut after = ClusterStatus { problems: Vec::new(), served: true, ..status.clone() };
    let available = json!([{"type": "Available", "status": "True", "reason": "", "message": "", "lastTransitionTime": at(-999)}]);
    after.conditions = from_value(available).unwrap();
    *status = with_backups(after, status, state, at(now));
    status.conditions.remove(0);
    status.conditions[0].reason.clone()
}

fn healthy() -> ClusterStatus {
    let mut status = ClusterStatus::default();
    assert_eq!(reconcile(&mut status, &state(checked(0)), 0), "BackedUp");
    status
}

fn backed_up(started: i64) -> BackupState {
    state(merged(checked(started), &json!({"lastSuccess": at(started + 1)})))
}

#[test]
fn every_reason_outlasts_restarts_and_ends_with_its_cause() {
    for ((reason, first), (_, again)) in causes(0).into_iter().zip(causes(1100)) {
        let mut status = healthy();
        assert_eq!(reconcile(&mut status, &first, 1000), reason);
        for (step, state) in restarts(1100).iter().chain([&again]).enumerate() {
            assert_eq!(reconcile(&mut status, state, 1100), reason, "step {step}");
        }
        // A slow restart replaces the reason.
        reconcile(&mut status, &silent(1000), 1100);
        assert_ne!(reconcile(&mut status, &again, 1100), "BackedUp", "{reason}");
        assert_eq!(reconcile(&mut status, &backed_up(1200), 1202), "BackedUp", "{reason}");
    }
}

#[test]
fn a_failure_that_no_small_write_can_check_waits_for_a_backup() {
    for (reason, cause) in causes(0) {
        let mut status = healthy();
        reconcile(&mut status, &cause, 1000);
        assert_eq!(
            reconcile(&mut status.clone(), &state(checked(0)), 1001),
            "BackedUp",
            "{reason}"
        );
        assert_eq!(reconcile(&mut status, &silent(1000), 1100), "SidecarUnreachable");
        let expected =
            if ["Full", "AuthRequired", "Stalled"].contains(&reason) { reason } else { "BackedUp" };
        assert_eq!(reconcile(&mut status, &state(checked(1100)), 1101), expected);
    }
}

#[test]
fn no_restart_moves_a_deadline() {
    let mut status = healthy();
    for now in (600..9000).step_by(600) {
        let expected = if now > 7200 { "BackupTooOld" } else { "BackedUp" };
        assert_eq!(reconcile(&mut status, &state(checked(now)), now), expected, "{now}");
    }
    assert_eq!(reconcile(&mut status, &backed_up(9000), 9002), "BackedUp");

    let mut new = ClusterStatus::default();
    for (now, expected) in
        [(0, "NoBackupYet"), (7200, "NoBackupYet"), (7201, "BackupTooOld"), (7202, "BackupTooOld")]
    {
        let report = merged(checked(now), &json!({"lastSuccess": null}));
        assert_eq!(reconcile(&mut new, &state(report), now), expected);
    }
}

#[test]
fn a_healthy_cluster_stays_healthy_through_an_upgrade_and_restarts() {
    let mut status = healthy();
    let first = status.clone();
    let earlier_release = state(merged(checked(0), &evidence(&json!({"checks": null}))));
    for state in [earlier_release].into_iter().chain(restarts(1000)) {
        reconcile(&mut status, &state, 1030);
        assert_eq!((&status, event(&first, &status)), (&first, None));
    }
}

#[test]
fn vanished_keys_have_one_event_through_restarts() {
    let dropped =
        |id: &str| state(merged(checked(0), &evidence(&json!({"keyDrop": {"later": {"id": id}}}))));
    let (mut status, mut events) = (healthy(), Vec::<String>::new());
    let again = [dropped("b"), dropped("c")];
    for seen in [dropped("b")].into_iter().chain(restarts(10)).chain(again) {
        let before = status.clone();
        reconcile(&mut status, &seen, 10);
        events.extend(
            status.records().key_drop.filter(|_| key_drop::is_unreported(&before, &status)),
        );
    }
    assert_eq!(events, ["b", "c"]);
}

#[test]
fn a_problem_ends_with_its_subject() {
    for (reason, removal) in
        [("CopyBehind", json!({"protection": {"copy": null}})), ("LogBehind", json!({"log": null}))]
    {
        let (_, cause) = causes(0).into_iter().find(|(other, _)| *other == reason).unwrap();
        let mut status = healthy();
        assert_eq!(reconcile(&mut status, &cause, 1000), reason);
        assert_eq!(
            reconcile(&mut status, &state(merged(checked(1001), &removal)), 1001),
            "BackedUp"
        );
    }
}

#[test]
fn a_cause_that_needs_the_user_outranks_a_lag() {
    let both = json!({"log": {"problem": "no leader"}, "protection": {"problem": {"reason": "KeyMissing", "message": ""}}});
    assert_eq!(reconcile(&mut healthy(), &state(merged(checked(0), &both)), 100), "KeyMissing");
}

#[test]
fn the_restorable_range_starts_after_a_gap_however_early_that_is() {
    let mut status = healthy();
    reconcile(&mut status, &state(merged(checked(0), &json!({"log": {"since": at(90)}}))), 100);
    assert_eq!(status.backup_service_status.unwrap().change_log.unwrap().since.unwrap().0, at(90));
}

#[test]
fn a_log_that_lags_is_reported_after_its_delay() {
    for (log, max_loss, reported_at) in [
        (json!({"problem": "no such bucket"}), "2s", Some(31)),
        (json!({"problem": "no such bucket"}), "5s", Some(51)),
        (json!({"problem": "no such bucket"}), "10m", Some(61)),
        // After an idle minute, this is also the report of a single write.
        (json!({"waiting": 9}), "2s", Some(121)),
        (json!({"waiting": 9, "until": null}), "2s", None),
        (json!({"problem": "it stalls", "until": null}), "2s", Some(0)),
        (json!({}), "2s", None),
    ] {
        let mut state = state(merged(checked(0), &json!({"log": log})));
        if let DesiredBackup::Valid(backup) = &mut state.wanted {
            backup.policy.change_log = from_value(json!({"maxLoss": max_loss})).unwrap();
        }
        let mut status = healthy();
        assert_eq!(
            (0..200).find(|now| reconcile(&mut status, &state, *now) == "LogBehind"),
            reported_at,
            "{log}"
        );
    }
}

#[test]
fn a_delay_counts_from_the_oldest_change_that_is_not_stored() {
    let failing_log = merged(checked(0), &json!({"log": {"problem": "no leader"}}));
    let mut cases = vec![(failing_log, "logBehindSince", 81)];
    for field in ["usersChanged", "filesChanged", "settingsChanged"] {
        cases.extend(
            [(0, 470), (400, 470), (900, 960)].map(|(started, due)| (checked(started), field, due)),
        );
    }
    for (report, field, due) in cases {
        let state = state(merged(report, &evidence(&json!({field: at(50)}))));
        assert_eq!(reconcile(&mut healthy(), &state, due - 1), "BackedUp", "{field}");
        assert_ne!(reconcile(&mut healthy(), &state, due), "BackedUp", "{field}");
    }
}

#[test]
fn a_failure_keeps_its_start_through_restarts_but_not_beyond_its_end() {
    for reason in ["Unavailable", "Full"] {
        let assert_since = |status: &mut ClusterStatus, started, since| {
            let (_, cause) = causes(started).into_iter().find(|it| it.0 == reason).unwrap();
            reconcile(status, &cause, started + 10);
            let message = &status.conditions[0].message;
            assert!(message.contains(&format!("since {}", at(since))), "{message}");
        };
        let mut status = healthy();
        assert_since(&mut status, 0, 0);
        for state in [silent(100), state(sidecar(100, &json!({"unknown": {"since": at(100)}})))] {
            reconcile(&mut status, &state, 100);
        }
        assert_since(&mut status, 100, 0);
        reconcile(&mut status, &backed_up(200), 202);
        reconcile(&mut status, &silent(210), 300);
        assert_since(&mut status, 300, 300);
    }
}

#[test]
fn a_queue_is_warned_of_and_the_end_of_the_log_outlasts_its_loss() {
    let with = |log: Value| state(merged(checked(0), &json!({"log": log})));
    let mut status = healthy();
    reconcile(&mut status, &with(json!({"problem": "refused", "waiting": 9})), 100);
    assert!(status.conditions[0].message.contains("keep the sidecar's pod"));
    let restarted = with(json!({"problem": "refused", "until": null}));
    assert_eq!(reconcile(&mut status, &restarted, 110), "LogBehind");
    assert_eq!(status.backup_service_status.unwrap().change_log.unwrap().until.unwrap().0, at(0));
}

#[test]
fn a_lag_of_the_copy_keeps_the_earliest_start_that_any_process_has_reported() {
    let mut status = healthy();
    for (reported, expected) in [(500, 500), (100, 100), (600, 100)] {
        let copy = json!({"behindSince": at(reported), "problem": "refused"});
        let report = merged(checked(0), &json!({"protection": {"copy": copy}}));
        reconcile(&mut status, &state(report), 700);
        let known = status.backup_service_status.clone().unwrap().copy.unwrap();
        assert_eq!(known.behind_since.unwrap().0, at(expected));
    }
}

#[test]
fn a_copy_that_is_always_a_little_behind_is_healthy() {
    let mut status = healthy();
    for now in (120..2000).step_by(120) {
        let copy = json!({"protection": {"copy": {"behindSince": at(now - 120)}}});
        assert_eq!(reconcile(&mut status, &state(merged(checked(0), &copy)), now), "BackedUp");
    }
}
