use std::sync::Arc;

use api::internal::Report;
use api::sidecar::BackupList;
use serde_json::{Value, from_value, json};

use super::*;
use crate::observe::state::fixture::state;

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

fn condition(
    current: &ClusterState,
    health: &str,
    listed: Option<&[StoredBackup]>,
) -> Option<Condition> {
    let health = json!({"type": BACKUP_HEALTHY, "status": health, "reason": "", "message": "", "lastTransitionTime": TIME});
    let after = from_value(json!({"served": true, "conditions": [health]})).unwrap();
    let backups =
        listed.map(|it| Arc::new(BackupList { backups: it.to_vec(), ..BackupList::default() }));
    let seen = SidecarReport { backups, ..SidecarReport::default() };
    with_rebuildable(after, current, &seen, TIME.parse().unwrap()).conditions.get(1).cloned()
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
        (json!({"backup": {}}), false, "False", "add a bucket"),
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
fn a_failed_drill_later_data_and_unsaved_secrets_are_doubts() {
    let condition = |type_: &str, status: &str, reason: &str| -> Condition {
        let all = json!({"type": type_, "status": status, "reason": reason, "message": "", "lastTransitionTime": TIME});
        from_value(all).unwrap()
    };
    let (healthy, mut seen) = (condition(BACKUP_HEALTHY, "True", ""), SidecarReport::default());
    for other in
        [condition("RestoreProven", "False", "DrillFailed"), condition(LATER_DATA, "True", "")]
    {
        assert!(doubt(&[healthy.clone(), other], &seen).is_some());
    }
    seen.status = Some(Arc::new(Report {
        files_changed: TIME.parse().ok(),
        ..Report::before_first_answer()
    }));
    assert!(doubt(&[healthy], &seen).is_some());
}
