//! What the condition says of what is known.

use std::sync::Arc;

use api::decisions::render::warnings;
use api::resources::Cluster;
use api::sidecar_protocol::{Failing, SidecarStatus};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde_json::json;

use super::*;
use crate::error::Error;
use crate::sidecar::watch::{SidecarReport, Unreachable};
use crate::spec::backup::{self, ValidatedBackup};
use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

fn now() -> Timestamp {
    at("2026-11-24T10:00:00.25Z")
}

/// Backups every hour, so that one may be three hours old.
fn backup() -> ValidatedBackup {
    let cluster: Cluster = serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1",
        "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
        "spec": {"size": 3, "backup": {
            "backupIntervalInSecond": 3600, "pv": {"volumeSizeInMB": 512}
        }},
    }))
    .unwrap();
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: None,
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    backup::validate(&cluster, &defaults).unwrap().unwrap()
}

fn state(status: Option<SidecarStatus>) -> BackupState {
    let status = status.map(Report::from).map(Arc::new);
    reported(SidecarReport { status, ..SidecarReport::default() })
}

/// Nothing is wrong but what was reported.
pub fn reported(seen: SidecarReport) -> BackupState {
    let wanted = DesiredBackup::Valid(Box::new(backup()));
    BackupState {
        wanted,
        seen,
        error: None,
        shortage: None,
        volume_lost: false,
        follows_spec: true,
        refusal: None,
        stranded: None,
        spread: SignedDuration::ZERO,
    }
}

/// A good backup from this time.
pub fn stored(time: Timestamp, request: Option<&str>) -> api::sidecar_protocol::StoredBackup {
    serde_json::from_value(json!({
        "id": "b", "clusterUid": "u-1", "reason": "on-demand", "request": request, "etcdVersion": "3.6.16",
        "revision": 42, "compactRevision": 0, "rawSize": 9, "storedSize": 9, "manifestDigest": "ab",
        "startTime": time, "finishTime": time, "location": "s3://backups",
    })).unwrap()
}

fn good(last: &str) -> SidecarStatus {
    SidecarStatus {
        backups: 2,
        backup_size: 1.5,
        last_success: Some(at(last)),
        ..SidecarStatus::default()
    }
}

pub fn with_backups(
    after: ClusterStatus,
    before: &ClusterStatus,
    state: &BackupState,
    now: Timestamp,
) -> ClusterStatus {
    crate::status::tests::reconciled::rendered(after, before, now, |draft| {
        find(draft, before, state, now);
    })
}

/// The condition after a reconcile, and the status with it.
pub fn reconciled(
    before: &ClusterStatus,
    state: &BackupState,
    now: Timestamp,
) -> (Condition, ClusterStatus) {
    let after = with_backups(ClusterStatus::default(), before, state, now);
    (after.conditions[0].clone(), after)
}

fn first(state: &BackupState) -> Condition {
    reconciled(&ClusterStatus::default(), state, now()).0
}

#[test]
fn a_young_backup_is_healthy_and_the_message_does_not_age() {
    let seen = state(Some(good("2026-11-24T09:59:58.7Z")));
    let (condition, after) = reconciled(&ClusterStatus::default(), &seen, now());
    assert_eq!((condition.status.as_str(), condition.reason.as_str()), ("True", "BackedUp"));
    assert_eq!(condition.message, "the last good backup is from 2026-11-24T09:59:58Z");
    let (_, later) = reconciled(&after, &seen, at("2026-11-24T10:30:00Z"));
    assert_eq!(after, later, "nothing is written while nothing happens");
}

#[test]
fn a_backup_that_is_too_old_is_reported_with_the_reason() {
    let mut status = good("2026-11-24T06:00:00Z");
    status.failing = Some(Failing {
        since: at("2026-11-24T07:00:00Z"),
        attempts: 9,
        reason: "Unavailable".into(),
        message: "the bucket is gone".into(),
    });
    let (condition, after) = reconciled(&ClusterStatus::default(), &state(Some(status)), now());
    assert_eq!((condition.status.as_str(), condition.reason.as_str()), ("False", "Unavailable"));
    assert!(after.problem(Reason::BackupTooOld).unwrap().follows);
    assert!(condition.message.contains("the bucket is gone"), "{}", condition.message);
}

#[test]
fn one_failed_attempt_is_nothing_and_two_are_reported() {
    let failing = |attempts| {
        let mut status = good("2026-11-24T09:30:00Z");
        status.failing = Some(Failing {
            since: at("2026-11-24T09:50:00Z"),
            attempts,
            reason: "store: denied!".into(),
            message: "access denied".into(),
        });
        first(&state(Some(status)))
    };
    assert_eq!(failing(1).status, "True");
    let reported = failing(2);
    assert_eq!((reported.status.as_str(), reported.reason.as_str()), ("False", "BackupFailed"));
    assert!(
        reported
            .message
            .starts_with("backups have been failing since 2026-11-24T09:50:00Z: access denied")
    );
}

#[test]
fn a_url_as_the_bucket_of_the_copy_is_reported() {
    let mut wanted = backup();
    let copy = json!({"s3": {"bucket": "s3://far/"}});
    wanted.policy.copy = Some(serde_json::from_value(copy).unwrap());
    let wanted = DesiredBackup::Valid(Box::new(wanted));
    let found = first(&BackupState { wanted, ..state(Some(good("2026-11-24T09:30:00Z"))) });
    assert_eq!((found.status.as_str(), found.reason.as_str()), ("False", "InvalidPolicy"));
    assert!(found.message.starts_with("spec.backup.copy.s3.bucket is a URL: give only the name"));
}

#[test]
fn a_short_silence_is_nothing_and_a_long_one_is_not_known() {
    let silent = |since| {
        let mut seen = state(Some(good("2026-11-24T09:30:00Z")));
        seen.seen.unreachable = Some(Unreachable { since: at(since), why: "refused".into() });
        first(&seen)
    };
    assert_eq!(silent("2026-11-24T09:59:30Z").status, "True");
    let reported = silent("2026-11-24T09:50:00Z");
    assert_eq!(
        (reported.status.as_str(), reported.reason.as_str()),
        ("Unknown", "SidecarUnreachable")
    );
}

#[test]
fn a_sidecar_whose_pod_is_refused_is_reported_at_once_in_the_words_of_kubernetes() {
    let words = "pods \"orders-backup-sidecar-5f\" is forbidden: every pod needs the label team";
    let refused = |seen| BackupState { refusal: Some(words.into()), ..seen };
    let never = first(&refused(state(None)));
    assert_eq!((never.status.as_str(), never.reason.as_str()), ("False", "FailedCreate"));
    assert!(never.message.ends_with(words), "{never:?}");
}

#[test]
fn a_short_silence_does_not_take_back_what_was_said_of_the_store() {
    let mut status = good("2026-11-24T09:30:00Z");
    status.failing = Some(Failing {
        since: at("2026-11-24T09:40:00Z"),
        attempts: 3,
        reason: "Unavailable".into(),
        message: "the bucket is gone".into(),
    });
    let mut seen = state(Some(status));
    let since = at("2026-11-24T09:59:30Z");
    seen.seen.unreachable = Some(Unreachable { since, why: "refused".into() });
    assert_eq!(first(&seen).reason, "Unavailable");
}

#[test]
fn after_a_restart_of_the_operator_the_last_word_counts() {
    let (_, before) =
        reconciled(&ClusterStatus::default(), &state(Some(good("2026-11-24T09:30:00Z"))), now());
    let (condition, after) = reconciled(&before, &state(None), now());
    assert_eq!(condition.status, "True");
    assert_eq!(after, before);
    // Nobody has to answer for a backup to become too old.
    let (condition, _) = reconciled(&before, &state(None), at("2026-11-24T12:30:01Z"));
    assert_eq!(condition.reason, "BackupTooOld");
}

#[test]
fn a_restart_of_the_sidecar_takes_nothing_back() {
    let recent =
        |id: &str| api::sidecar_protocol::RecentBackup { id: id.into(), ..Default::default() };
    let looked =
        SidecarStatus { recent_backup: Some(recent("b-1")), ..good("2026-11-24T09:30:00Z") };
    let (_, before) = reconciled(&ClusterStatus::default(), &state(Some(looked.clone())), now());
    let unlisted = SidecarStatus { unlisted: true, ..SidecarStatus::default() };
    assert_eq!(reconciled(&before, &state(Some(unlisted)), now()).1, before);
    // Only the manifest of three days ago tells of a success now.
    let old = SidecarStatus { last_success: Some(at("2026-11-21T09:30:00Z")), ..looked };
    assert_eq!(reconciled(&before, &state(Some(old.clone())), now()).1, before);
    // But a newest backup that turned out to be damaged is no success any more.
    let damaged = SidecarStatus { recent_backup: Some(recent("b-0")), ..old };
    assert_eq!(reconciled(&before, &state(Some(damaged)), now()).0.reason, "BackupTooOld");
}

#[test]
fn a_first_backup_that_does_not_come_is_reported_in_the_end() {
    let none = state(Some(SidecarStatus::default()));
    let (condition, before) = reconciled(&ClusterStatus::default(), &none, now());
    assert_eq!((condition.status.as_str(), condition.reason.as_str()), ("Unknown", "NoBackupYet"));
    let (condition, late) = reconciled(&before, &none, at("2026-11-24T13:00:01Z"));
    assert_eq!(condition.status, "False");
    let (condition, _) = reconciled(&late, &none, at("2026-11-24T13:00:09Z"));
    assert_eq!(condition.status, "False", "and it stays so");
}

#[test]
fn while_suspended_no_age_is_too_high_and_the_first_backup_afterwards_has_its_time() {
    let with = |suspend, status| {
        let mut seen = state(Some(status));
        let mut backup = backup();
        backup.policy.suspend = suspend;
        seen.wanted = DesiredBackup::Valid(Box::new(backup));
        seen
    };
    let last = "2026-11-20T10:00:00Z";
    let suspended = with(true, good(last));
    let (condition, before) = reconciled(&ClusterStatus::default(), &suspended, now());
    assert_eq!((&*condition.status, &*condition.reason), ("True", "Suspended"));
    assert!(condition.message.ends_with("the last good backup is from 2026-11-20T10:00:00Z"));
    let service = before.backup_service_status.as_ref();
    assert!(service.unwrap().suspended && deadline(&suspended, service).is_none());
    assert_eq!(first(&with(true, SidecarStatus::default())).reason, "NoBackupYet");

    let mut before = before;
    for (time, expected) in [
        ("2026-11-24T10:01:00Z", ("Unknown", "NoBackupYet")),
        ("2026-11-24T13:00:00Z", ("Unknown", "NoBackupYet")),
        ("2026-11-24T13:01:01Z", ("False", "BackupTooOld")),
        ("2026-11-24T13:02:00Z", ("False", "BackupTooOld")),
    ] {
        let (condition, after) = reconciled(&before, &with(false, good(last)), at(time));
        assert_eq!((&*condition.status, &*condition.reason), expected, "{time}");
        before = after;
    }
    let (condition, _) =
        reconciled(&before, &with(false, good("2026-11-24T13:02:30Z")), at("2026-11-24T13:03:00Z"));
    assert_eq!(condition.reason, "BackedUp");
}

#[test]
fn what_cannot_be_done_is_said_and_what_passes_is_not() {
    let with = |error| BackupState { error: Some(error), ..state(None) };
    let missing =
        Error::Missing { kind: "Secret", name: "keys".into(), remedy: "create it".into() };
    let condition = first(&with(missing));
    assert_eq!(condition.message, "Secret keys is missing; create it");
    assert_eq!(condition.status, "False");
    assert_eq!(first(&with(Error::Conflict { what: "a test" })).status, "Unknown");
    let invalid =
        BackupState { wanted: DesiredBackup::Invalid("write a bucket".into()), ..state(None) };
    assert_eq!(first(&invalid).reason, "InvalidPolicy");
}

#[test]
fn a_volume_that_could_not_grow_is_reported_beside_what_holds() {
    let good = state(Some(good("2026-11-24T09:30:00Z")));
    let condition =
        first(&BackupState { shortage: Some("the volume stays at 64Mi".into()), ..good });
    assert_eq!(condition.status, "True");
    assert!(condition.message.ends_with("09:30:00Z; the volume stays at 64Mi"), "{condition:?}");
}

#[test]
fn without_a_policy_nothing_is_said() {
    let (_, before) =
        reconciled(&ClusterStatus::default(), &state(Some(good("2026-11-24T09:30:00Z"))), now());
    let nothing = BackupState { wanted: DesiredBackup::Nothing, ..state(None) };
    let mut after = with_backups(ClusterStatus::default(), &before, &nothing, now());
    assert_eq!(json!(after.records.take()), json!({"lease": "operator/etcd-operator"}));
    assert_eq!(after, ClusterStatus::default());
}

#[test]
fn a_problem_is_reported_once_and_so_is_its_end() {
    let (_, healthy) =
        reconciled(&ClusterStatus::default(), &state(Some(good("2026-11-24T09:30:00Z"))), now());
    assert_eq!(event(&ClusterStatus::default(), &healthy), None, "a good start is no news");
    let (_, old) = reconciled(&healthy, &state(None), at("2026-11-24T13:00:00Z"));
    assert_eq!(warnings(&healthy, &old)[0].0, "BackupUnhealthy");
    assert_eq!((warnings(&old, &old), event(&old, &old)), (vec![], None));
    assert_eq!(event(&old, &healthy).unwrap().reason, "BackupHealthy");
}

#[test]
fn the_first_backup_is_remembered_in_a_new_store() {
    let mut status = ClusterStatus::default();
    for id in [None, Some("first"), None, Some("second")] {
        let recent = id.map(|id| {
            json!({"id": id, "revision": 2, "creationTime": now(), "size": 1, "version": "3.6.16", "timeTookInSecond": 1})
        });
        let recent_backup = serde_json::from_value(json!(recent)).unwrap();
        let seen = state(Some(SidecarStatus { recent_backup, ..SidecarStatus::default() }));
        status = with_backups(status.clone(), &status, &seen, now());
    }
    assert_eq!(status.records().first_backup.as_deref(), Some("first"));
}

#[test]
fn a_restored_cluster_goes_back_to_no_other_once_a_backup_of_its_own_is_stored() {
    let last = json!({"cause": "Manual", "revision": 5, "time": "2026-11-24T09:00:00Z", "backup": {
        "id": "b", "manifestDigest": "ab", "location": "s3://b", "revision": 4,
        "finishTime": "2026-11-24T02:00:00Z",
    }});
    let restored =
        || -> ClusterStatus { serde_json::from_value(json!({"lastRestore": last})).unwrap() };
    let backed_up = |seen: &BackupState| {
        let after = with_backups(restored(), &ClusterStatus::default(), seen, now());
        after.last_restore.unwrap().backed_up
    };
    assert!(!backed_up(&state(None)));
    assert!(!backed_up(&state(Some(SidecarStatus::default()))));
    assert!(backed_up(&state(Some(good("2026-11-24T09:30:00Z")))));
}

#[test]
fn lost_backups_are_reported_beside_the_good_ones_and_by_an_event_once() {
    let mut seen = state(Some(good("2026-11-24T09:59:58Z")));
    let (_, well) = reconciled(&ClusterStatus::default(), &seen, now());
    seen.shortage = Some("2 earlier backups are gone".into());
    seen.volume_lost = true;
    let (condition, after) = reconciled(&well, &seen, now());
    assert_eq!(condition.status, "True", "the new ones are good");
    assert!(condition.message.ends_with("are gone"), "{}", condition.message);
    let reported = event(&well, &after).unwrap();
    assert_eq!(
        (reported.warning, reported.reason, &reported.note),
        (true, "BackupsLost", &condition.message)
    );
    assert_eq!(event(&after, &after), None);
}

#[test]
fn the_log_is_not_behind_for_the_time_of_a_hibernation() {
    let mut report = good("2026-11-24T09:00:00Z");
    let mut backup = backup();
    backup.policy.change_log = Some(api::resources::spec::ChangeLog::default());
    let (_, healthy) = reconciled(&ClusterStatus::default(), &state(Some(report.clone())), now());
    let log = json!({"until": "2026-11-24T09:00:00Z", "problem": "no member answers", "holes": [], "waiting": 0});
    report.log = serde_json::from_value(log).unwrap();
    let with = |report| BackupState {
        wanted: DesiredBackup::Valid(Box::new(backup.clone())),
        ..state(Some(report))
    };
    let seen = with(report.clone());
    let (_, unhealthy) = reconciled(&healthy, &seen, now());
    let serving_since = |time: &str| json!({"served": true, "conditions": [{"type": "Available", "status": "True", "reason": "", "message": "", "lastTransitionTime": time}]});
    let restored_at = |time: &str| {
        let backup = crate::observe::state::fixture::pinned("u-1", "b");
        json!({"lastRestore": {"cause": "Recovery", "revision": 5, "time": time, "backup": backup}})
    };
    for (before, cluster, expected) in [
        (&healthy, restored_at("2026-11-24T09:59:59Z"), "BackedUp"),
        (&healthy, restored_at("2026-11-24T09:59:20Z"), "LogBehind"),
        (
            &healthy,
            json!({"hibernation": {"began": "2026-11-24T09:00:00Z", "ending": true}}),
            "BackedUp",
        ),
        (&healthy, serving_since("2026-11-24T09:59:40Z"), "BackedUp"),
        (&healthy, serving_since("2026-11-24T09:59:20Z"), "LogBehind"),
        (&unhealthy, serving_since("2026-11-24T09:59:40Z"), "LogBehind"),
    ] {
        let after =
            with_backups(serde_json::from_value(cluster.clone()).unwrap(), before, &seen, now());
        assert_eq!(after.conditions.last().unwrap().reason, expected, "{cluster}");
    }

    report.log.as_mut().unwrap().waiting = 1;
    let returned = serde_json::from_value(serving_since("2026-11-24T09:59:40Z")).unwrap();
    let after = with_backups(returned, &healthy, &with(report), now());
    assert_eq!(after.conditions.last().unwrap().reason, "LogBehind");
}

#[test]
fn a_silent_sidecar_on_a_dead_node_is_reported_without_the_usual_delay() {
    let mut seen = state(Some(good("2026-11-24T09:59:00Z")));
    let (_, healthy) = reconciled(&ClusterStatus::default(), &seen, now());
    seen.seen.unreachable = Some(Unreachable { since: now(), why: "refused".into() });
    assert_eq!(reconciled(&healthy, &seen, now()).0.status, "True");
    seen.stranded = Some("node n3 is unreachable".into());
    let (condition, _) = reconciled(&healthy, &seen, now());
    assert_eq!(condition.reason, "SidecarUnreachable");
    assert!(condition.message.contains("node n3 is unreachable"), "{}", condition.message);
}

#[test]
fn backups_in_the_previous_store_are_no_evidence_for_a_new_one() {
    for (store, expected) in [(backup().store, "True"), ("s3://previous".into(), "Unknown")] {
        let mut seen = state(Some(good("2026-11-24T09:59:00Z")));
        let list = json!({"store": store, "backups": []});
        seen.seen.backups = Some(Arc::new(serde_json::from_value(list).unwrap()));
        assert_eq!(first(&seen).status, expected);
    }
}
