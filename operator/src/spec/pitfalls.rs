//! Specs that are valid, but almost certainly do not do what their author expects. Pure.
//!
//! Earlier releases accepted them, so admission cannot refuse them: a cluster could not be created again from Git.

use api::names::annotations;
use api::names::condition::{self, reason};
use api::resources::spec::StorageType;
use api::resources::status::{ClusterStatus, RestoreCause};
use api::resources::{Cluster, quantity};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::spec::confirmation::is_confirmed;
use crate::spec::{SpecProblem, if_no_backup, origin, provenance, restore};

/// Below this size the unit is missing or mistyped, as in `8` or `512m`.
const SMALLEST_VOLUME: u128 = 1 << 20;
/// For how long a cluster warns that it started empty. After that its users have decided to keep it.
const EMPTY_WARNING: SignedDuration = SignedDuration::from_hours(24);

/// All that apply to this cluster.
pub fn find(cluster: &Cluster, now: Timestamp) -> Vec<SpecProblem> {
    let served = cluster.status.as_ref().filter(|status| status.served);
    let mut found = vec![tiny_volumes(cluster, served.is_none()), unused_store(cluster)];
    if let Some(status) = served {
        found.extend([
            missing_policy(cluster, status),
            ignored_source(cluster, status),
            started_empty(cluster, status, now),
        ]);
    }
    found.into_iter().flatten().collect()
}

fn warning(condition: &'static str, reason: &'static str, message: String) -> SpecProblem {
    SpecProblem { condition, reason, message, blocks: false }
}

fn tiny_volumes(cluster: &Cluster, is_new: bool) -> Option<SpecProblem> {
    let size = cluster.spec.enabled_storage()?.volume_size()?;
    quantity::thousandths(size).filter(|it| it / 1000 < SMALLEST_VOLUME)?;
    let message = format!(
        "spec.storage requests volumes of {size}, which is less than one megabyte: use a unit, as in 10Gi"
    );
    Some(SpecProblem {
        blocks: is_new,
        ..warning(condition::STORAGE_READY, reason::VOLUME_TOO_SMALL, message)
    })
}

fn unused_store(cluster: &Cluster) -> Option<SpecProblem> {
    let backup = cluster.spec.backup.as_ref()?;
    let stores = [
        ("s3", "S3", StorageType::S3, backup.s3.is_some()),
        ("gcs", "GCS", StorageType::Gcs, backup.gcs.is_some()),
        ("azure", "Azure", StorageType::Azure, backup.azure.is_some()),
    ];
    let (field, type_, ..) = stores.into_iter().find(|it| it.3 && it.2 != backup.storage_type())?;
    let message = format!(
        "spec.backup.{field} is ignored, and no backup is stored there, because spec.backup.storageType is not {type_}: \
         set storageType: {type_}, or remove {field}"
    );
    Some(warning(condition::IGNORED_FIELD, reason::OTHER_STORAGE_TYPE, message))
}

/// A hibernation without volumes and a recovery both get the data from the sidecar, which needs the policy.
fn missing_policy(cluster: &Cluster, status: &ClusterStatus) -> Option<SpecProblem> {
    let hibernated = status.hibernation.as_ref().and_then(|it| it.backup.as_ref());
    let recovery = status.restore.as_ref().filter(|it| it.cause == RestoreCause::Recovery);
    let backup = hibernated.or(recovery.and_then(|it| it.backup.as_ref()));
    let backup = backup.filter(|_| cluster.spec.backup.is_none())?;
    let message = format!(
        "spec.backup was removed, but the data is only in backup {} at {}: set spec.backup as it was",
        backup.id, backup.location
    );
    Some(warning(condition::DEGRADED, reason::NO_BACKUP_POLICY, message))
}

/// `spec.restore` and a copy act only on a new cluster. With `ifNoBackup`, the field is there for the next one.
fn ignored_source(cluster: &Cluster, status: &ClusterStatus) -> Option<SpecProblem> {
    let (spec, last) = (&cluster.spec, status.last_restore.as_ref());
    let is_carried_out = match last.map(|last| (&last.asked, last.cause)) {
        None => false,
        Some((Some(asked), _)) if spec.restore.is_some() => {
            restore::is_still_requested(cluster, asked)
        }
        // Earlier releases did not record what was asked for.
        Some((asked, cause)) => asked.is_some() || cause == RestoreCause::Manual,
    };
    let field = spec.restore.as_ref().map(|_| "restore").or(spec.copied().map(|_| "adopt"));
    let field = field.filter(|_| !is_carried_out && if_no_backup::policy(cluster).is_none())?;
    let message = format!(
        "spec.{field} is ignored, because it only applies to a new cluster and this one already has data: remove \
         spec.{field}. To get that data, create a Cluster with another name, or replace the present data with an \
         EtcdRestore (docs/restore.md)"
    );
    Some(warning(condition::IGNORED_FIELD, reason::CLUSTER_HAS_DATA, message))
}

fn started_empty(cluster: &Cluster, status: &ClusterStatus, now: Timestamp) -> Option<SpecProblem> {
    let earlier = status.backup_service_status.as_ref()?.earlier_backups;
    // `ifNoBackup` has found the stores empty, so the other backups are of a later cluster, such as a rehearsal.
    if if_no_backup::record(cluster).empty_generation.is_some()
        && !is_confirmed(cluster, annotations::START_EMPTY)
    {
        return None;
    }
    let has_source = status
        .last_restore
        .as_ref()
        .is_some_and(|it| it.asked.is_some() || it.cause == RestoreCause::Manual)
        || cluster.spec.adoption().is_some()
        || cluster.annotations().contains_key(annotations::TAKE_OVER);
    // These are the answers to the condition `LaterData`.
    let has_decided = origin::is_acknowledged(cluster)
        || !provenance::declined(cluster).is_empty()
        || status.in_place_restores.iter().any(|row| row.has_succeeded() && row.selected.external);
    let is_young = now.duration_since(cluster.creation_timestamp()?.0) < EMPTY_WARNING;
    let name = cluster.name_any();
    // Only that condition knows whether a restore can read the data.
    let advice = if origin::open_condition(cluster).is_some() {
        let namespace = cluster.namespace().unwrap_or_default();
        format!(
            "run `kubectl etcd status {name} -n {namespace}` and follow the condition LaterData"
        )
    } else {
        "create a cluster with spec.restore (docs/restore.md#several-clusters-had-the-name)".into()
    };
    let message = format!(
        "this cluster started empty, although its store holds backups of an earlier cluster named {name}: if you need \
         that data, {advice}"
    );
    (earlier > 0 && is_young && !has_source && !has_decided)
        .then(|| warning(condition::STARTED_EMPTY, reason::EARLIER_BACKUPS, message))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const CREATED: &str = "2026-11-24T03:00:00Z";

    fn cluster(mut spec: Value, status: &Value) -> Cluster {
        spec["size"] = json!(1);
        let metadata = json!({"name": "kv", "namespace": "shop", "creationTimestamp": CREATED});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status}))
            .unwrap()
    }

    fn reasons_after(hours: i64, cluster: &Cluster) -> Vec<&'static str> {
        let now = CREATED.parse::<Timestamp>().unwrap() + SignedDuration::from_hours(hours);
        find(cluster, now).into_iter().map(|it| it.reason).collect()
    }

    fn reasons(spec: Value, status: &Value) -> Vec<&'static str> {
        reasons_after(0, &cluster(spec, status))
    }

    fn backup() -> Value {
        json!({"id": "b-1", "manifestDigest": "d", "location": "file:///b", "revision": 7, "finishTime": CREATED})
    }

    fn restored(cause: &str, asked: Option<&str>) -> Value {
        let last = json!({"cause": cause, "backup": backup(), "revision": 7, "time": CREATED, "asked": asked});
        json!({"served": true, "lastRestore": last})
    }

    #[test]
    fn a_volume_size_without_a_unit_keeps_a_new_cluster_from_starting() {
        let sized = |size: &str, served: bool| {
            let claim = json!({"spec": {"resources": {"requests": {"storage": size}}}});
            let cluster = cluster(
                json!({"storage": {"volumeClaimTemplate": claim}}),
                &json!({"served": served}),
            );
            find(&cluster, Timestamp::UNIX_EPOCH).first().map(|it| it.blocks)
        };
        assert_eq!(
            ["8", "512m", "8Gi", "64M"].map(|size| sized(size, false)),
            [Some(true), Some(true), None, None]
        );
        assert_eq!(sized("8", true), Some(false));
    }

    #[test]
    fn a_bucket_that_the_storage_type_does_not_select_is_reported() {
        let mut policy = json!({"pv": {"volumeSizeInMB": 64}, "s3": {"bucket": "far"}});
        assert_eq!(reasons(json!({"backup": policy}), &json!({})), ["OtherStorageType"]);
        policy["storageType"] = json!("S3");
        assert!(reasons(json!({"backup": policy}), &json!({})).is_empty());
    }

    #[test]
    fn a_restore_is_reported_unless_the_cluster_was_created_from_it() {
        let spec = |revision: i64| {
            let restore = json!({"backupClusterName": "kv", "target": {"revision": revision}});
            json!({"backup": {"pv": {"volumeSizeInMB": 64}}, "restore": restore})
        };
        let asked = Some(restore::requested(&cluster(spec(5), &json!({}))));
        assert!(reasons(spec(5), &json!({})).is_empty(), "it is still to come");
        assert_eq!(reasons(spec(5), &json!({"served": true})), ["ClusterHasData"]);
        assert_eq!(reasons(spec(5), &restored("Recovery", None)), ["ClusterHasData"]);
        assert!(reasons(spec(5), &restored("Manual", None)).is_empty(), "by an earlier release");
        for cause in ["Manual", "Recovery"] {
            let status = restored(cause, asked.as_deref());
            assert!(reasons(spec(5), &status).is_empty());
            let mut in_a_bucket = spec(5);
            in_a_bucket["restore"]["storageType"] = json!("S3");
            assert!(reasons(in_a_bucket, &status).is_empty());
            assert_eq!(reasons(spec(6), &status), ["ClusterHasData"]);
        }
        let copy = json!({"adopt": {"endpoints": ["http://etcd:2379"], "mode": "Copy"}});
        assert_eq!(reasons(copy.clone(), &json!({"served": true})), ["ClusterHasData"]);
        assert!(reasons(copy, &restored("Manual", Some("a-hash"))).is_empty());
    }

    #[test]
    fn an_empty_cluster_beside_backups_of_its_name_warns_for_a_day() {
        let beside = |mut status: Value, earlier: i64| {
            status["backupServiceStatus"] =
                json!({"backups": 1, "backupSize": 0.1, "earlierBackups": earlier});
            cluster(json!({}), &status)
        };
        let empty = json!({"served": true});
        assert_eq!(reasons_after(1, &beside(empty.clone(), 2)), ["EarlierBackups"]);
        assert!(reasons_after(25, &beside(empty.clone(), 2)).is_empty());
        assert!(reasons_after(1, &beside(empty, 0)).is_empty());
        assert!(reasons_after(1, &beside(restored("Manual", None), 2)).is_empty());
    }

    #[test]
    fn an_empty_cluster_leaves_the_advice_to_the_condition_about_later_data() {
        let later = json!({"type": "LaterData", "status": "True", "reason": "LaterBackups", "message": "",
                           "lastTransitionTime": CREATED});
        let service = json!({"backups": 1, "backupSize": 0.1, "earlierBackups": 2});
        let status = json!({"served": true, "conditions": [later], "backupServiceStatus": service});
        let found = find(&cluster(json!({}), &status), CREATED.parse().unwrap());
        let message = &found[0].message;
        assert!(message.contains("`kubectl etcd status kv -n shop`"), "{message}");
        assert!(message.contains("LaterData") && !message.contains("spec.restore"), "{message}");
    }

    #[test]
    fn a_hibernated_cluster_without_volumes_needs_its_backup_policy() {
        let hibernation = json!({"began": CREATED, "ending": true, "backup": backup()});
        let status = json!({"served": true, "hibernation": hibernation});
        assert_eq!(reasons(json!({}), &status), ["NoBackupPolicy"]);
        assert!(reasons(json!({"backup": {"pv": {"volumeSizeInMB": 64}}}), &status).is_empty());
    }

    #[test]
    fn an_empty_cluster_stops_warning_once_the_user_has_followed_the_advice() {
        let after = |external: bool, failure: Option<&str>| {
            let selected =
                json!({"backup": backup(), "revision": 7, "message": "", "external": external});
            let row = json!({"name": "kv-later", "uid": "r-1", "began": CREATED, "finished": CREATED,
                             "failure": failure, "selected": selected});
            let service = json!({"backups": 1, "backupSize": 0.1, "earlierBackups": 2});
            let status =
                json!({"served": true, "inPlaceRestores": [row], "backupServiceStatus": service});
            cluster(json!({}), &status)
        };
        assert!(reasons_after(1, &after(true, None)).is_empty());
        assert_eq!(reasons_after(1, &after(true, Some("cancelled"))), ["EarlierBackups"]);
        let mut own_data = after(false, None);
        assert_eq!(reasons_after(1, &own_data), ["EarlierBackups"]);
        own_data.metadata.uid = Some("u-1".into());
        own_data.annotations_mut().insert(annotations::IGNORE_LATER_DATA.into(), "u-1".into());
        assert!(reasons_after(1, &own_data).is_empty());
    }

    #[test]
    fn a_rehearsal_is_not_an_earlier_cluster() {
        let service = json!({"backups": 1, "backupSize": 0.1, "earlierBackups": 2});
        let records = json!({"start": {"emptyGeneration": 1}});
        let status = json!({"served": true, "records": records, "backupServiceStatus": service});
        assert!(reasons_after(1, &cluster(json!({}), &status)).is_empty());
    }
}
