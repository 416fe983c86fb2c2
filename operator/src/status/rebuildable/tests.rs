use std::sync::Arc;

use api::sidecar::{BackupList, SidecarStatus};
use serde_json::{Value, from_value, json};

use super::*;
use crate::observe::state::fixture::state;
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

fn from_git(mut spec: Value, status: &Value) -> ClusterState {
    spec["size"] = json!(1);
    spec["restore"] = json!({"ifNoBackup": "Wait"});
    state(&spec, status)
}

/// What a reconcile has found besides the spec.
struct Inputs {
    status: Value,
    report: Report,
    listed: Option<Vec<StoredBackup>>,
    follows_spec: bool,
    sites: Option<Sites>,
    later: LaterData,
}

impl Inputs {
    fn healthy() -> Self {
        let recent = json!({"creationTime": TIME, "size": 1, "version": "3.6.16", "timeTookInSecond": 1, "id": "b", "revision": 9});
        let service = json!({"backups": 1, "backupSize": 1, "recentBackup": recent});
        let mut found = Self {
            status: json!({"served": true, "conditions": [], "backupServiceStatus": service}),
            report: Report::from(SidecarStatus::default()),
            listed: Some(backups(false).to_vec()),
            follows_spec: true,
            later: LaterData { other_data: Some(Vec::new()), ..LaterData::default() },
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

    fn condition(&self, current: &ClusterState) -> Option<Condition> {
        let backups = self
            .listed
            .clone()
            .map(|backups| Arc::new(BackupList { backups, ..BackupList::default() }));
        let status = Some(Arc::new(self.report.clone()));
        let mut state = reported(SidecarReport { status, backups, ..SidecarReport::default() });
        state.follows_spec = self.follows_spec;
        let after = from_value(self.status.clone()).unwrap();
        let after = with_rebuildable(
            after,
            current,
            &state,
            self.sites,
            &self.later,
            TIME.parse().unwrap(),
        );
        after.conditions.into_iter().find(|it| it.type_ == REBUILDABLE)
    }

    #[track_caller]
    fn says(&self, status: &str, words: &str) {
        let found = self.condition(&from_git(json!({}), &json!({}))).unwrap();
        assert!(found.status == status && found.message.contains(words), "{found:?}");
    }
}

fn condition(
    current: &ClusterState,
    health: &str,
    listed: Option<&[StoredBackup]>,
) -> Option<Condition> {
    let mut found = Inputs { listed: listed.map(<[_]>::to_vec), ..Inputs::healthy() };
    found.status["conditions"][0]["status"] = json!(health);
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
        (json!({}), false, "True", "not the one in Git"),
        (json!({"auth": auth}), true, "False", "kv-root"),
        (json!({"auth": auth, "backup": escrow}), true, "True", "command: kv-backup-key, kv-root,"),
        (json!({"auth": auth, "backup": escrow}), false, "False", "take a backup"),
        (json!({"auth": {"rootSecret": "own"}}), true, "True", "again: own"),
        (json!({"storage": {"volumeClaimTemplate": claim}}), false, "False", "32 MiB"),
        (json!({"TLS": {"auto": {}, "plainClients": "Allow"}}), false, "False", "set Refuse"),
    ] {
        let found = condition(&from_git(spec, &secure), "True", Some(&backups(has_authentication)))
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
fn each_doubt_alone_withholds_the_promise() {
    let is_withheld = |words: &str, change: fn(&mut Inputs)| {
        let mut found = Inputs::healthy();
        change(&mut found);
        found.says("Unknown", words);
    };
    is_withheld("drill", |it| it.add("RestoreProven", "False", "DrillFailed"));
    is_withheld("LaterData", |it| it.add("LaterData", "True", "LaterBackups"));
    is_withheld("under this name", |it| it.later.other_data = None);
    is_withheld("present Secrets", |it| it.report.files_changed = TIME.parse().ok());
    is_withheld("present settings", |it| it.follows_spec = false);
    is_withheld("where the bucket is", |it| it.sites = None);
    is_withheld("no backup is listed", |it| {
        it.listed.as_mut().unwrap()[0].cluster_uid = "u-2".into();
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
    let good = Inputs::healthy().condition(&from_git(json!({}), &json!({})));
    let mut found = Inputs { listed: None, ..Inputs::healthy() };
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
        ([None, outside], &[], "Unknown", "the copy is not up to date"),
        ([inside, outside], &["a"], "Unknown", "the copy lacks the newest backup"),
        ([inside, outside], &["b"], "True", "recreate it first"),
        ([outside, outside], &[], "True", "would rebuild"),
        ([unknown, None], &[], "True", "the operator cannot tell"),
    ] {
        let mut found = Inputs { sites: Some(sites), ..Inputs::healthy() };
        found.copy(copied);
        found.says(status, words);
    }
}

#[test]
fn the_condition_stays_true_while_a_routine_backup_is_copied() {
    let mut found = Inputs { sites: Some([None, Some(Site::Outside)]), ..Inputs::healthy() };
    found.copy(&["b"]);
    let good = found.condition(&from_git(json!({}), &json!({})));
    found.listed.as_mut().unwrap()[0].id = "c".into();
    assert_eq!(found.condition(&from_git(json!({}), &json!({"conditions": [good]}))), good);
}
