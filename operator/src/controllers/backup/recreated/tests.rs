use api::names::annotations::STORED_AS;
use axum::Router;
use axum::extract::RawQuery;
use axum::routing::get;
use http::StatusCode;
use serde_json::{Value, json};

use super::*;
use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
use crate::clock::now;
use crate::controllers::backup::next_step::{BackupSource, BackupStep, is_done, next};
use crate::sidecar::client::tests::{client, sidecar};
use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};
use crate::spec::restore;

fn object(metadata: &Value, status: &Value) -> Backup {
    let spec = json!({"clusterName": "kv"});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
}

fn step(backup: &Backup, uid: &str) -> BackupStep {
    next(backup, &BackupSource::Ready { uid: uid.into() }, now(), now())
}

#[test]
fn a_requested_backup_that_is_exported_and_recreated_orders_nothing() {
    let stored = json!({"phase": "Stored", "id": "b-1", "clusterUid": "old"});
    let requested = object(&json!({}), &stored);
    assert!(!is_done(&requested));
    assert_eq!(step(&requested, "old"), BackupStep::Annotate("old/b-1".into()));
    let metadata = json!({"annotations": {STORED_AS: "old/b-1"}});
    assert!(is_done(&object(&metadata, &stored)));

    let recreated = object(&metadata, &Value::Null);
    assert!(!is_done(&recreated));
    for uid in ["old", "new"] {
        assert_eq!(step(&recreated, uid), BackupStep::LookUp, "{uid}");
    }
    let late = now() + jiff::SignedDuration::from_hours(9);
    assert_eq!(next(&recreated, &BackupSource::NoCluster, late, now()), BackupStep::LookUp);
    assert!(is_done(&object(&metadata, &json!({"phase": "Failed"}))));
    assert_eq!(step(&object(&json!({}), &Value::Null), "new"), BackupStep::Order);
}

#[test]
fn a_recreated_record_is_looked_up_unless_its_own_cluster_lists_it() {
    let metadata = json!({"annotations": {"etcd.coreos.com/backup-id": "b-1"},
                          "labels": {"etcd.coreos.com/cluster-uid": "old"}});
    let record = object(&metadata, &Value::Null);
    assert_eq!(step(&record, "new"), BackupStep::LookUp);
    assert_eq!(step(&record, "old"), BackupStep::None);
}

#[tokio::test]
async fn it_finds_its_data_or_fails_and_a_failing_store_decides_nothing() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let stored = |RawQuery(query): RawQuery| async move {
        assert_eq!(query.as_deref(), Some("uid=old"));
        json!({
            "id": "b-1", "clusterUid": "old", "reason": "on-demand", "etcdVersion": "3.6.16",
            "revision": 20, "compactRevision": 0, "rawSize": 9, "storedSize": 9,
            "manifestDigest": "ab", "startTime": "2026-11-24T02:00:00Z",
            "finishTime": "2026-11-24T03:00:00Z", "location": "s3://b/v1/shop/kv/old/snapshots/b-1",
        })
        .to_string()
    };
    let routes = Router::new()
        .route("/v1/backups/b-1", get(stored))
        .route("/v1/backups/b-3", get(|| async { StatusCode::SERVICE_UNAVAILABLE }));
    let (address, _server) = sidecar(&ca, routes).await;
    let server = client(address, &ca);
    let found = look_up(StoredAs { uid: "old", id: "b-1" }, &server).await;
    assert_eq!((found.phase, found.revision), (Some(BackupPhase::Stored), Some(20)));
    for (uid, id, phase) in [
        ("old", "b-2", BackupPhase::Failed),
        ("", "b-1", BackupPhase::Failed),
        ("old", "b-3", BackupPhase::Pending),
    ] {
        let status = look_up(StoredAs { uid, id }, &server).await;
        assert_eq!((status.phase, status.id), (Some(phase), None), "{uid}/{id}");
    }
}

#[test]
fn a_new_cluster_can_be_restored_from_it_before_it_has_a_status() {
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: None,
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    let spec =
        json!({"size": 1, "backup": {"pv": {"volumeSizeInMB": 64}}, "restore": {"backup": "one"}});
    let cluster = serde_json::from_value(json!({"metadata": {}, "spec": spec})).unwrap();
    let recreated = object(&json!({"annotations": {STORED_AS: "old/b-1"}}), &Value::Null);
    let query = restore::read(&cluster, &defaults, |_| Some(&recreated)).unwrap();
    let selected = [query.uid, query.id, query.claim].map(Option::unwrap_or_default);
    assert_eq!(selected, ["old", "b-1", "kv-pvc"]);
    let new = object(&json!({"name": "one"}), &Value::Null);
    let problem = restore::read(&cluster, &defaults, |_| Some(&new)).unwrap_err();
    assert_eq!(problem, "Backup one is not stored: the operator has not reported on it yet");
}
