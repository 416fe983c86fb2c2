//! Specs that are valid, but almost certainly do not do what their author expects. Pure.
//!
//! Earlier releases accepted them, so admission cannot refuse them: a cluster could not be created again from Git.

use api::names::reason::Reason;
use api::resources::spec::StorageType;
use api::resources::status::{ClusterStatus, Problem, RestoreCause};
use api::resources::{Cluster, quantity};

use crate::spec::{restore, source};

/// Below this size the unit is missing or mistyped, as in `8` or `512m`.
const SMALLEST_VOLUME: u128 = 1 << 20;

/// All that apply to this cluster.
pub fn find(cluster: &Cluster) -> Vec<Problem> {
    let served = cluster.status.as_ref().filter(|status| status.served);
    let mut found = vec![tiny_volumes(cluster, served.is_none()), unused_store(cluster)];
    if let Some(status) = served {
        found.extend([missing_policy(cluster, status), ignored_source(cluster, status)]);
    }
    found.into_iter().flatten().collect()
}

fn tiny_volumes(cluster: &Cluster, is_new: bool) -> Option<Problem> {
    let size = cluster.spec.enabled_storage()?.volume_size()?;
    quantity::thousandths(size).filter(|it| it / 1000 < SMALLEST_VOLUME)?;
    let message = format!(
        "spec.storage requests volumes of {size}, which is less than one megabyte: use a unit, as in 10Gi"
    );
    Some(Problem::new(Reason::VolumeTooSmall, message).blocking(is_new))
}

fn unused_store(cluster: &Cluster) -> Option<Problem> {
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
    Some(Problem::new(Reason::OtherStorageType, message))
}

/// A hibernation without volumes and a recovery both get the data from the sidecar, which needs the policy.
fn missing_policy(cluster: &Cluster, status: &ClusterStatus) -> Option<Problem> {
    let hibernated = status.hibernation.as_ref().and_then(|it| it.backup.as_ref());
    let recovery = status.restore.as_ref().filter(|it| it.cause == RestoreCause::Recovery);
    let backup = hibernated.or(recovery.and_then(|it| it.backup.as_ref()));
    let backup = backup.filter(|_| cluster.spec.backup.is_none())?;
    let message = format!(
        "spec.backup was removed, but the data is only in backup {} at {}: set spec.backup as it was",
        backup.id, backup.location
    );
    Some(Problem::new(Reason::NoBackupPolicy, message))
}

/// `spec.restore` and a copy act only on a new cluster. With `ifNoBackup`, the field is there for the next one.
fn ignored_source(cluster: &Cluster, status: &ClusterStatus) -> Option<Problem> {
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
    let field = field.filter(|_| !is_carried_out && source::if_no_backup(cluster).is_none())?;
    let message = format!(
        "spec.{field} is ignored, because it only applies to a new cluster and this one already has data: remove \
         spec.{field}. To get that data, create a Cluster with another name, or replace the present data with an \
         EtcdRestore (docs/restore.md)"
    );
    Some(Problem::new(Reason::ClusterHasData, message))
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

    fn reasons(spec: Value, status: &Value) -> Vec<Reason> {
        find(&cluster(spec, status)).into_iter().map(|it| it.reason).collect()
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
            find(&cluster).first().map(|it| it.blocks)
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
        assert_eq!(reasons(json!({"backup": policy}), &json!({})), [Reason::OtherStorageType]);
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
        assert_eq!(reasons(spec(5), &json!({"served": true})), [Reason::ClusterHasData]);
        assert_eq!(reasons(spec(5), &restored("Recovery", None)), [Reason::ClusterHasData]);
        assert!(reasons(spec(5), &restored("Manual", None)).is_empty(), "by an earlier release");
        for cause in ["Manual", "Recovery"] {
            let status = restored(cause, asked.as_deref());
            assert!(reasons(spec(5), &status).is_empty());
            let mut in_a_bucket = spec(5);
            in_a_bucket["restore"]["storageType"] = json!("S3");
            assert!(reasons(in_a_bucket, &status).is_empty());
            assert_eq!(reasons(spec(6), &status), [Reason::ClusterHasData]);
        }
        let copy = json!({"adopt": {"endpoints": ["http://etcd:2379"], "mode": "Copy"}});
        assert_eq!(reasons(copy.clone(), &json!({"served": true})), [Reason::ClusterHasData]);
        assert!(reasons(copy, &restored("Manual", Some("a-hash"))).is_empty());
    }

    #[test]
    fn a_hibernated_cluster_without_volumes_needs_its_backup_policy() {
        let hibernation = json!({"began": CREATED, "ending": true, "backup": backup()});
        let status = json!({"served": true, "hibernation": hibernation});
        assert_eq!(reasons(json!({}), &status), [Reason::NoBackupPolicy]);
        assert!(reasons(json!({"backup": {"pv": {"volumeSizeInMB": 64}}}), &status).is_empty());
    }
}
