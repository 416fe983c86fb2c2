use std::sync::Arc;

use api::names::annotations::DECLINE_DATA;
use api::sidecar_protocol::provenance::Data;
use api::sidecar_protocol::{BackupList, SidecarStatus};
use serde_json::{Value, from_value, json};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::*;
use crate::observe::state::fixture;
use crate::sidecar::watch::SidecarReport;
use crate::status::backups::tests::reported;

const TIME: &str = "2026-11-24T03:00:00Z";

fn backups(has_authentication: bool) -> [StoredBackup; 1] {
    from_value(json!([{
        "id": "b", "clusterUid": "u-1", "reason": "scheduled", "etcdVersion": "3.6.16", "revision": 9,
        "compactRevision": 0, "authEnabled": has_authentication, "rawSize": 36_000_000, "storedSize": 1,
        "manifestDigest": "ab", "startTime": TIME, "finishTime": TIME, "location": "s3://b",
    }]))
    .unwrap()
}

/// A cluster that has served without TLS, unless its spec has some.
fn state(spec: &Value, status: &Value) -> ClusterState {
    let mut status = status.clone();
    (status["nextMember"], status["observedGeneration"]) = (json!(1), json!(5));
    fixture::state(spec, &status)
}

fn from_git(mut spec: Value, status: &Value) -> ClusterState {
    spec["size"] = json!(1);
    spec["restore"] = json!({"ifNoBackup": "Wait"});
    state(&spec, status)
}

/// A spec with a bucket, and without `ifNoBackup`.
fn with_bucket(encryption: &Value) -> Value {
    let backup = json!({"storageType": "S3", "s3": {"bucket": "b"}, "encryption": encryption});
    json!({"size": 1, "backup": backup})
}

fn with_secrets() -> Value {
    with_bucket(&json!({"escrow": ["age1"], "includeSecrets": true}))
}

/// What a reconcile has found besides the spec.
struct Found {
    status: Value,
    report: Report,
    listed: Option<Vec<StoredBackup>>,
    follows_spec: bool,
    sites: Option<Sites>,
    later: LaterData,
}

impl Found {
    fn healthy() -> Self {
        let recent = json!({"creationTime": TIME, "size": 1, "version": "3.6.16", "timeTookInSecond": 1, "id": "b", "revision": 9});
        let service = json!({"backups": 1, "backupSize": 1, "recentBackup": recent});
        let mut found = Self {
            status: json!({"served": true, "conditions": [], "backupServiceStatus": service}),
            report: Report::from(SidecarStatus::default()),
            listed: Some(backups(false).to_vec()),
            follows_spec: true,
            later: LaterData {
                other_data: Some(Vec::new()),
                export_obstacles: Some(Vec::new()),
                ..LaterData::default()
            },
            sites: Some([Some(Site::Outside), None]),
        };
        found.add("BackupHealthy", "True", "BackedUp");
        found
    }

    fn add(&mut self, type_: &str, status: &str, reason: &str) {
        let new = json!({"type": type_, "status": status, "reason": reason, "message": "", "lastTransitionTime": TIME});
        self.status["conditions"].as_array_mut().unwrap().push(new);
    }

    fn copy(&mut self, ids: &[&str]) {
        self.status["backupServiceStatus"]["copy"] = json!({"backups": ids.len()});
        self.report.copy = from_value(json!({"backups": ids})).unwrap();
    }

    fn checked(&mut self, check: Value) {
        self.report.store = StoreState::Checked(from_value(check).unwrap());
    }

    fn after(&self, current: &ClusterState) -> ClusterStatus {
        let backups = self
            .listed
            .clone()
            .map(|backups| Arc::new(BackupList { backups, ..BackupList::default() }));
        let status = Some(Arc::new(self.report.clone()));
        let mut state = reported(SidecarReport { status, backups, ..SidecarReport::default() });
        state.follows_spec = self.follows_spec;
        let after = from_value(self.status.clone()).unwrap();
        with_rebuildable(after, current, &state, self.sites, &self.later, TIME.parse().unwrap())
    }

    fn condition(&self, current: &ClusterState) -> Option<Condition> {
        self.after(current).conditions.into_iter().find(|it| it.type_ == REBUILDABLE)
    }

    #[track_caller]
    fn asks_to_decline(&self, current: &ClusterState, data: &str) {
        self.says_of(current, "False", "`kubectl etcd resolve kv -n ");
        let asked = self.after(current).records().questions;
        assert_eq!(asked.len(), 1);
        assert_eq!(asked[0].choices[0].annotations[DECLINE_DATA], data);
    }

    #[track_caller]
    fn says(&self, status: &str, words: &str) {
        self.says_of(&from_git(json!({}), &json!({})), status, words);
    }

    #[track_caller]
    fn says_of(&self, current: &ClusterState, status: &str, words: &str) {
        let found = self.condition(current).unwrap();
        assert!(found.status == status && found.message.contains(words), "{found:?}");
    }
}

fn condition(
    current: &ClusterState,
    health: &str,
    listed: Option<&[StoredBackup]>,
) -> Option<Condition> {
    let mut found = Found { listed: listed.map(<[_]>::to_vec), ..Found::healthy() };
    found.status["conditions"][0]["status"] = json!(health);
    if health == "Unknown" {
        found.status["conditions"][0]["reason"] = json!("SidecarUnreachable");
    }
    found.condition(current)
}

#[test]
fn faults_make_the_condition_false_and_steps_are_named() {
    let auth = json!({"enabled": true});
    let escrow =
        json!({"storageType": "S3", "encryption": {"escrow": ["age1"], "includeSecrets": true}});
    let claim = json!({"spec": {"resources": {"requests": {"storage": "64Mi"}}}});
    let secure = json!({"records": {"modes": {
        "leastSecure": "Secure", "mostSecure": "Secure", "newMembers": "Secure", "hasVolumes": false, "hasStorageClass": false,
    }}});
    for (spec, has_authentication, status, words) in [
        (json!({}), false, "True", "from its live spec"),
        (json!({"auth": auth}), true, "False", "kv-root"),
        (
            json!({"auth": auth, "backup": escrow}),
            true,
            "True",
            "--secrets-only for these Secrets: kv-backup-key, kv-root,",
        ),
        (json!({"auth": auth, "backup": escrow}), false, "False", "take a backup"),
        (json!({"auth": {"rootSecret": "own"}}), true, "True", "again: own"),
        (json!({"storage": {"volumeClaimTemplate": claim}}), false, "False", "32 MiB"),
        (json!({"TLS": {"auto": {}, "plainClients": "Allow"}}), false, "False", "set Refuse"),
    ] {
        let records = if spec.get("TLS").is_some() { &secure } else { &json!({}) };
        let found = condition(&from_git(spec, records), "True", Some(&backups(has_authentication)))
            .unwrap();
        assert!(found.status == status && found.message.contains(words), "{found:?}");
    }
}

#[test]
fn nothing_is_promised_without_a_healthy_backup_and_a_restart_changes_nothing() {
    let listed = backups(false);
    assert_eq!(condition(&state(&json!({"size": 1}), &json!({})), "True", Some(&listed)), None);
    let good = condition(&from_git(json!({}), &json!({})), "True", Some(&listed));
    let current = from_git(json!({}), &json!({"conditions": [good]}));
    assert_eq!(condition(&current, "True", None), good);
    for (health, listed) in [("False", Some(&listed[..])), ("Unknown", None), ("True", Some(&[]))] {
        assert_eq!(condition(&current, health, listed).unwrap().status, "Unknown");
    }
}

#[test]
fn a_restart_changes_nothing_while_the_search_for_other_clusters_is_under_way() {
    for rivals in [Vec::new(), vec![Data { uid: "u-2".into(), revision: 12 }]] {
        let mut found = Found::healthy();
        found.later.export_obstacles = Some(rivals);
        let before = found.after(&state(&with_secrets(), &json!({})));
        let current = state(&with_secrets(), &json!(before));
        found.later = LaterData { is_pending: true, ..LaterData::default() };
        assert_eq!(found.after(&current), before);
        found.later.is_pending = false;
        found.says_of(&current, "Unknown", "under this name");
    }
}

#[test]
fn each_doubt_alone_withholds_the_promise() {
    let is_withheld = |words: &str, change: fn(&mut Found)| {
        let mut found = Found::healthy();
        change(&mut found);
        found.says("Unknown", words);
    };
    is_withheld("drill", |it| it.add("RestoreProven", "False", "DrillFailed"));
    is_withheld("newer data", |it| it.add("LaterData", "True", "LaterBackups"));
    is_withheld("under this name", |it| it.later.other_data = None);
    is_withheld("present Secrets", |it| it.report.files_changed = TIME.parse().ok());
    is_withheld("present settings", |it| it.follows_spec = false);
    is_withheld("where the bucket is", |it| it.sites = None);
    is_withheld("no backup is listed", |it| {
        it.listed.as_mut().unwrap()[0].cluster_uid = "u-2".into();
    });
    is_withheld("lacks part of the newest data", |it| {
        it.checked(json!({"plan": {"backup": "b"}, "missingObject": "files.age"}));
    });
    is_withheld("not checked", |it| it.report.store = StoreState::NotCheckedYet);
    is_withheld("not checked", |it| {
        let check =
            json!({"claim": "", "needsEtcd": false, "finding": {"unknown": {"since": TIME}}});
        let checks = json!({"all": [check], "started": TIME});
        it.report.checks = CheckResults::Known(from_value(checks).unwrap());
    });
}

#[test]
fn later_data_ends_a_promise_also_before_the_sidecar_has_answered() {
    let good = Found::healthy().condition(&from_git(json!({}), &json!({})));
    let mut found = Found { listed: None, ..Found::healthy() };
    found.add("LaterData", "True", "LaterBackups");
    let current = from_git(json!({}), &json!({"conditions": [good]}));
    assert_eq!(found.condition(&current).unwrap().status, "Unknown");
}

#[test]
fn a_backup_must_be_outside_this_kubernetes() {
    let [inside, outside, unknown] = [Site::Inside, Site::Outside, Site::Unknown].map(Some);
    for (sites, copied, status, words) in [
        ([None, None], &[][..], "False", "add a bucket"),
        ([inside, None], &[], "False", "add one outside"),
        ([None, inside], &["b"], "False", "add one outside"),
        ([None, outside], &[], "Unknown", "(spec.backup.copy) is not up to date"),
        ([inside, outside], &["a"], "Unknown", "has not reached the second store"),
        ([inside, outside], &["b"], "True", "recreate it first"),
        ([outside, outside], &[], "True", "would rebuild"),
        ([unknown, None], &[], "True", "if the bucket is outside"),
    ] {
        let mut found = Found { sites: Some(sites), ..Found::healthy() };
        found.copy(copied);
        found.says(status, words);
    }
}

#[test]
fn the_condition_stays_true_while_a_routine_backup_is_copied() {
    let mut found = Found { sites: Some([None, Some(Site::Outside)]), ..Found::healthy() };
    found.copy(&["b"]);
    let good = found.condition(&from_git(json!({}), &json!({})));
    found.listed.as_mut().unwrap()[0].id = "c".into();
    assert_eq!(found.condition(&from_git(json!({}), &json!({"conditions": [good]}))), good);
}

#[test]
fn every_cluster_with_a_bucket_has_a_forecast_but_only_some_have_the_alert() {
    let on_volume = |backup: Value| json!({"size": 1, "backup": backup});
    let saved = json!({"encryption": {"escrow": ["age1"], "includeSecrets": true}});
    for (spec, has_condition, has_alert) in [
        (on_volume(json!({})), false, false),
        (on_volume(json!({"copy": {"s3": {"bucket": "b"}}})), true, false),
        (on_volume(saved), true, true),
        (with_bucket(&json!(null)), true, false),
        (with_bucket(&json!({"escrow": ["age1"]})), true, false),
        (with_secrets(), true, true),
        (json!({"size": 1, "backup": {}, "restore": {"ifNoBackup": "Wait"}}), true, true),
    ] {
        let current = state(&spec, &json!({}));
        let found = Found::healthy().condition(&current);
        let is_expected = rebuild::is_expected(&current.cluster.spec);
        assert_eq!((found.is_some(), is_expected), (has_condition, has_alert), "{spec}");
    }
}

#[test]
fn the_checklist_shows_the_promise_for_its_cluster() {
    let mut spec = with_secrets();
    spec["TLS"] = json!({"auto": {}});
    let found = Found::healthy().condition(&state(&spec, &json!({}))).unwrap();
    let checklist = include_str!("../../../../docs/production.md");
    assert!(checklist.contains(&format!("- {}\n", found.message)), "{found:?}");
}

#[test]
fn a_rehearsal_that_makes_the_command_refuse_is_reported_with_its_remedy() {
    let none = json!({});
    let mut found = Found::healthy();
    found.later.export_obstacles = Some(vec![Data { uid: "u-2".into(), revision: 12 }]);
    let with_command = vec![state(&with_secrets(), &none), from_git(with_secrets(), &none)];
    for current in &with_command {
        found.asks_to_decline(current, "u-2:12");
    }
    found.says("True", "would rebuild");
    found.later.other_data = found.later.export_obstacles.take();
    found.asks_to_decline(&from_git(json!({}), &none), "u-2:12");
    for current in &with_command {
        found.says_of(current, "Unknown", "under this name");
    }
}

#[test]
fn the_command_needs_the_key_and_the_spec_in_the_store_that_it_reads() {
    let current = state(&with_secrets(), &json!({}));
    let mut found = Found::healthy();
    found.checked(json!({"plan": {"backup": "b"}, "unexportable": "it has no saved spec"}));
    found.says_of(&current, "False", "(it has no saved spec): take a backup");

    for (copy, copied, status) in [
        (Site::Outside, &[][..], "Unknown"),
        (Site::Outside, &["a"], "Unknown"),
        (Site::Unknown, &["a"], "Unknown"),
        (Site::Outside, &["b"], "True"),
        (Site::Inside, &[], "True"),
    ] {
        let sites = Some([Some(Site::Outside), Some(copy)]);
        let mut found = Found { sites, ..Found::healthy() };
        found.copy(copied);
        found.says_of(&current, status, "");
        let unencrypted = json!({"size": 1, "backup": {"s3": {"bucket": "b"}}});
        found.says_of(&state(&unencrypted, &json!({})), status, "");
    }
}

#[test]
fn the_fields_that_the_command_replaces_matter_only_for_a_rebuild_from_git() {
    let mut spec = with_secrets();
    spec["version"] = json!("3.5.17");
    spec["restore"] = json!({"backupClusterName": "old", "keySecret": "old"});
    Found::healthy().says_of(&state(&spec, &json!({})), "True", "would rebuild");
    Found::healthy().says_of(&from_git(spec, &json!({})), "False", "cannot be started");
}

#[test]
fn settings_that_may_spoil_a_rebuild_are_named() {
    let mut spec = with_secrets();
    spec["backup"]["cleanupBackupsOnClusterDelete"] = json!(true);
    spec["restore"] = json!({"ifNoBackup": "StartEmpty"});
    spec["TLS"] = json!({"auto": {}, "plainClients": "Allow"});
    for words in ["so are its backups", "still StartEmpty", "still Allow"] {
        Found::healthy().says_of(&state(&spec, &json!({})), "True", words);
    }
}

#[test]
fn a_failing_forecast_changes_nothing_else_and_is_written_once() {
    let mut spec = with_bucket(&json!(null));
    spec["auth"] = json!({"enabled": true});
    let found = Found { listed: Some(backups(true).to_vec()), ..Found::healthy() };
    let first = found.condition(&state(&spec, &json!({}))).unwrap();
    assert_eq!(first.status, "False");

    let mut status: ClusterStatus = from_value(found.status.clone()).unwrap();
    let after = found.after(&state(&spec, &json!({})));
    status.backup_service_status.clone_from(&after.backup_service_status);
    let current = state(&spec, &json!(after));
    let restarted = reported(SidecarReport::default());
    let later = TIME.parse::<Timestamp>().unwrap() + jiff::SignedDuration::from_hours(1);
    let unknown = LaterData::default();
    assert_eq!(with_rebuildable(status, &current, &restarted, None, &unknown, later), after);
    assert_eq!(found.condition(&current), Some(first));
}

fn with_rebuildable(
    after: ClusterStatus,
    current: &ClusterState,
    backups: &BackupState,
    sites: Option<Sites>,
    later: &LaterData,
    now: Timestamp,
) -> ClusterStatus {
    let (before, observed_generation) =
        (current.cluster.status.clone().unwrap_or_default(), current.cluster.metadata.generation);
    let mut after = ClusterStatus { observed_generation, ..after };
    after.records_mut().rebuildable_generation = before.records().rebuildable_generation;
    crate::status::tests::reconciled::rendered(after, &before, now, |draft| {
        find(draft, current, backups, sites, later);
    })
}
