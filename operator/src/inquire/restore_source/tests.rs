//! When a recorded backup is replaced, and the advice for a missing backup volume.

use api::resources::Cluster;
use serde_json::{Value, json};

use super::recorded::spec_asks_for_other_data;
use super::volume::how_to_use_copy;
use crate::spec::backup_defaults::{self, BackupDefaults};
use crate::spec::restore;

pub(super) fn defaults() -> BackupDefaults {
    BackupDefaults {
        sidecar_image: "sidecar:1".into(),
        namespace: "etcd-operator".into(),
        bucket: None,
        volumes: backup_defaults::VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    }
}

/// A restore is under way for this cause, for which that was asked.
fn cluster(cause: &str, asked: Option<&str>, restore: &Value) -> Cluster {
    serde_json::from_value(json!({
        "metadata": {"name": "copy", "namespace": "shop", "uid": "u-9"},
        "spec": {"size": 3, "backup": {"pv": {"volumeSizeInMB": 512}}, "restore": restore},
        "status": {"restore": {
            "cause": cause, "firstMember": 0, "stage": "Restoring", "asked": asked,
        }},
    }))
    .unwrap()
}

#[test]
fn a_spec_that_has_changed_since_it_was_recorded_asks_for_another_backup() {
    let (monday, tuesday) = (json!({"backup": "monday"}), json!({"backup": "tuesday"}));
    let hash = restore::asked(&cluster("Manual", None, &monday), &defaults()).unwrap();
    let is = |cause, asked, restore: &Value| {
        spec_asks_for_other_data(&cluster(cause, asked, restore), &defaults())
    };
    assert!(!is("Manual", Some(&hash), &monday));
    assert!(is("Manual", Some(&hash), &tuesday));
    assert!(!is("Manual", Some(&hash), &Value::Null), "a removed one asks for nothing");
    assert!(!is("Manual", None, &tuesday), "an earlier operator recorded it");
    assert!(!is("Recovery", Some(&hash), &tuesday), "a recovery goes back to just that one");
}

#[test]
fn without_the_backup_volume_the_advice_leads_to_the_copy() {
    let read = |cluster: &Cluster| restore::read(cluster, &defaults(), |_| None).unwrap();
    let mut new = cluster("Manual", None, &json!({"backupClusterName": "kv"}));
    assert_eq!(how_to_use_copy(&read(&new)), None);
    let copy = json!({"s3": {"bucket": "far", "credentialsSecret": "far-keys"}});
    new.spec.backup.as_mut().unwrap().copy = serde_json::from_value(copy).unwrap();
    let lost = read(&new);

    let advice = how_to_use_copy(&lost).unwrap();
    let location = advice.split(' ').find(|word| word.starts_with('{')).unwrap();
    new.spec.restore = serde_json::from_str(&format!(r#"{{"location": {location}}}"#)).unwrap();
    let followed = read(&new);
    assert_eq!((&*followed.cluster, followed.claim), ("kv", None));
    assert_eq!(followed.place.store, lost.place.copy.unwrap().store);
}

#[test]
fn a_rebuild_selects_again_only_if_its_version_is_removed_or_changed() {
    let restore = json!({"backupClusterName": "copy", "ifNoBackup": "Wait"});
    let with = |version: Option<&str>, asked: Option<&str>| {
        let mut cluster = cluster("Manual", asked, &restore);
        cluster.spec.version = version.map(str::to_owned);
        cluster
    };
    let set = Some("3.5.17");
    for (before, after, again) in [(set, None, true), (set, set, false), (None, set, false)] {
        let hash = restore::asked(&with(before, None), &defaults());
        assert_eq!(spec_asks_for_other_data(&with(after, hash.as_deref()), &defaults()), again);
    }
}
