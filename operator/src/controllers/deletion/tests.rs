//! Which calls a deletion makes to the API server and to the sidecar, and that it always ends.

mod member_volumes;

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU8, Ordering};

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode as Code;
use futures::StreamExt;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use testbed::sidecar::FakeSidecar;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::apply::sidecar::memory::BackupMemory;
use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
use crate::certificates::x509::leaf::Purpose;
use crate::certificates::{cache, secrets};
use crate::clock;
use crate::controllers::other_operator;
use crate::controllers::progress::Progress;
use crate::controllers::slots::Slots;
use crate::k8s::events::EventRecorder;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::k8s::finalizer::holds_deletion;
use crate::k8s::watches::Caches;
use crate::metrics::Metrics;
use crate::resources::sidecar::mode::SidecarMode;
use crate::resources::sidecar::service;
use crate::sidecar::client::tests::{pair, server_tls};
use crate::sidecar::watch::SidecarWatches;
use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};

const CLUSTER: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters/orders";
const BACKUPS: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/backups";
const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/shop/events";
const SERVICE: &str = "/api/v1/namespaces/shop/services/orders-backup-sidecar";
const SECRET: &str = "/api/v1/namespaces/shop/secrets/orders-backup-client-tls";
const VOLUME: &str = "file:///var/lib/etcd-backups";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/shop/deployments/orders-backup-sidecar";
const POD: &str = "/api/v1/namespaces/shop/pods/orders-backup-sidecar-7f";
const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/orders-pvc";

/// A cluster that is being deleted. The deletion has waited for so many seconds; `None`: it has just begun.
fn deleted(policy: &Value, waited: Option<i64>) -> Value {
    let mut status = json!({"served": true});
    if let Some(seconds) = waited {
        let since = clock::now() - SignedDuration::from_secs(seconds);
        let since = Timestamp::from_second(since.as_second()).unwrap();
        let last = json!({"lastProgress": since.to_string(), "received": 0, "failures": 0});
        status["backupServiceStatus"] =
            json!({"backups": 1, "backupSize": 1.0, "finalBackup": last});
    }
    json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1", "resourceVersion": "41",
                     "deletionTimestamp": "2026-11-24T03:00:00Z",
                     "finalizers": ["other/one", "etcd.coreos.com/final-backup"]},
        "spec": {"size": 1, "backup": policy}, "status": status,
    })
}

fn keeps() -> Value {
    json!({"pv": {"volumeSizeInMB": 64}})
}

fn cleans_up() -> Value {
    json!({"pv": {"volumeSizeInMB": 64}, "cleanupBackupsOnClusterDelete": true})
}

/// A stored backup as the sidecar lists it.
pub(super) fn stored(id: &str) -> Value {
    json!({
        "id": id, "clusterUid": "u-1", "reason": "final", "etcdVersion": "3.6.16", "revision": 42,
        "compactRevision": 7, "rawSize": 20480, "storedSize": 9, "manifestDigest": "ab",
        "startTime": "2026-11-24T03:00:00Z", "finishTime": "2026-11-24T03:00:09Z",
        "location": "file:///var/lib/etcd-backups/v1/shop/orders/u-1",
    })
}

/// From method and path to the status and body of the answer.
type Answers = fn(&str) -> (Code, Value);

/// Starts a sidecar, and stores its Service and certificate.
async fn start_sidecar(table: &FakeApiServer, answers: Answers) -> FakeSidecar {
    static NUMBER: AtomicU8 = AtomicU8::new(1);
    let [.., high, low] = std::process::id().to_be_bytes();
    // The operator calls a fixed port, so each test has an address of its own.
    let ip = Ipv4Addr::new(127, high, low, NUMBER.fetch_add(1, Ordering::Relaxed));
    let ca = CertificateAuthority::first(&OF_SIDECARS, clock::now()).unwrap();
    let routes = Router::new().fallback(move |request: Request| async move {
        let (code, body) = answers(&method_and_path(&request));
        (code, body.to_string())
    });
    let object: Cluster = serde_json::from_value(deleted(&keeps(), None)).unwrap();
    let cluster = crate::spec::validate(&object);
    let mut service = service::service(&cluster, &SidecarMode::backup(&cluster));
    service.spec.as_mut().unwrap().cluster_ip = Some(ip.to_string());
    table.put(SERVICE, serde_json::to_value(&service).unwrap());
    table.put(DEPLOYMENT, json!({}));
    let own = pair(&ca, "orders-backup-client.shop.svc", Purpose::Client);
    let data = secrets::data(&ca.trusted, [(secrets::CURRENT, &own)]);
    let secret = secrets::secret(&cluster, "orders-backup-client-tls", secrets::TLS, data);
    table.put(SECRET, serde_json::to_value(&secret).unwrap());
    FakeSidecar::start_at((ip, api::names::ports::SIDECAR).into(), server_tls(&ca), routes).await
}

fn method_and_path<B>(request: &Request<B>) -> String {
    format!("{} {}", request.method(), request.uri().path())
}

fn calls_to(sidecar: &FakeSidecar) -> Vec<String> {
    sidecar.requests().iter().map(method_and_path).collect()
}

/// Reconciles the cluster as a replica that has just started.
async fn reconcile_once(table: &FakeApiServer) -> Result<Action, Error> {
    Box::pin(reconcile_since(clock::now(), table)).await
}

/// The same as a replica that started then.
async fn reconcile_since(started: Timestamp, table: &FakeApiServer) -> Result<Action, Error> {
    let (client, _server) = table.serve();
    let (caches, triggers) = Caches::watch(&client, Some("shop"), false);
    let _watching = AbortOnDropHandle::new(tokio::spawn(async move {
        triggers.services.map(drop).collect::<()>().await;
    }));
    caches.services.filled().await;
    let ctx = Context { started, ..context(client, caches) };
    let object = table.get(CLUSTER).unwrap();
    let guarded: GuardedCluster = serde_json::from_value(object).unwrap();
    let history = Box::<History>::default();
    Box::pin(reconcile(&guarded, &ctx, &history)).await
}

/// The context of a replica that has just started.
pub(crate) fn context(client: kube::Client, caches: Caches) -> Context {
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: None,
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    let (watches, _triggers) = SidecarWatches::new();
    let mut registry = telemetry::Metrics::new("etcd_operator", "0.0.0");
    Context {
        event_recorder: EventRecorder::new(&client, "one"),
        client,
        caches,
        filled: CancellationToken::new(),
        init_image: "guard:1".into(),
        restores_with_etcdutl: false,
        certificates: cache::CertificateCache::for_tests(),
        backup: BackupMemory::new(defaults, watches),
        moves: crate::observe::placement::move_turns::MoveTurns::default(),
        drills: crate::apply::drill::turns::Turns::new(2),
        started: clock::now(),
        metrics: Metrics::register(registry.registry()),
        memories: crate::controllers::memory::Memories::default(),
        waiting: crate::controllers::waiting_pods::WaitingPods::default(),
        progress: Arc::new(Progress::new()),
        lease: "etcd-operator/etcd-operator".into(),
        slots: Slots::default(),
        other_operators: other_operator::OtherOperators::new(Some("shop"), "shop"),
    }
}

fn finalizers(table: &FakeApiServer) -> Value {
    table.get(CLUSTER).unwrap()["metadata"]["finalizers"].clone()
}

/// Reasons and notes of the Events.
fn events(table: &FakeApiServer) -> Vec<(String, String)> {
    let text = |event: &Value, key: &str| event[key].as_str().unwrap_or_default().to_owned();
    table.list(EVENTS).iter().map(|event| (text(event, "reason"), text(event, "note"))).collect()
}

#[tokio::test]
async fn the_minute_begins_before_anything_is_asked_for() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), None))]);
    let sidecar = start_sidecar(&table, |call| panic!("{call}")).await;
    reconcile_once(&table).await.unwrap();
    assert_eq!(table.changes(), [format!("PUT {CLUSTER}/status"), format!("POST {EVENTS}")]);
    assert_eq!(events(&table)[0].0, "FinalBackupBegun");
    let status = &table.get(CLUSTER).unwrap()["status"];
    assert!(status["backupServiceStatus"]["finalBackup"]["lastProgress"].is_string(), "{status}");
    assert_eq!(calls_to(&sidecar), Vec::<String>::new());
}

#[tokio::test]
async fn a_last_backup_is_stored_and_recorded_before_the_cluster_goes() {
    let mut cluster = deleted(&keeps(), Some(5));
    cluster["status"]["clusterId"] = json!("a1");
    let table = FakeApiServer::with(&[(CLUSTER, cluster)]);
    let sidecar = start_sidecar(&table, |call| match call {
        "PUT /v1/requests/final-u-1-0" => {
            let order = json!({"id": "final-u-1-0", "state": "Stored", "received": 9,
                               "backup": stored("2a-20261124T030000Z")});
            (Code::OK, order)
        }
        "GET /v1/backups" => {
            (Code::OK, json!({"store": VOLUME, "backups": [stored("2a-20261124T030000Z")]}))
        }
        other => panic!("{other}"),
    });
    let sidecar = sidecar.await;
    reconcile_once(&table).await.unwrap();
    assert_eq!(calls_to(&sidecar)[..2], ["PUT /v1/requests/final-u-1-0", "GET /v1/backups"]);
    let order: Value = serde_json::from_slice(sidecar.requests()[0].body()).unwrap();
    assert_eq!(order["etcdClusterId"], "a1", "the sidecar's file may be of before a recovery");
    assert_eq!(
        table.changes(),
        [
            format!("POST {BACKUPS}"),
            format!("PUT {BACKUPS}/orders-2a-20261124t030000z/status"),
            format!("POST {EVENTS}"),
            format!("PATCH {CLUSTER}"),
        ]
    );
    assert_eq!(events(&table)[0].0, "FinalBackupStored");
    assert_eq!(finalizers(&table), json!(["other/one"]), "another's finalizer is none of ours");
}

/// Each reconcile is made by a replica that has just started.
#[tokio::test]
async fn another_replica_goes_on_with_the_same_order_and_the_same_minute() {
    static RECEIVED: AtomicU8 = AtomicU8::new(0);
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), None))]);
    let sidecar = start_sidecar(&table, |call| {
        let backup = stored("2a-20261124T030000Z");
        if call == "GET /v1/backups" {
            return (Code::OK, json!({"store": VOLUME, "backups": [backup]}));
        }
        let received = RECEIVED.fetch_add(5, Ordering::Relaxed);
        let state = if received < 10 { "Uploading" } else { "Stored" };
        let order = json!({"id": "final-u-1-0", "state": state, "received": received,
                           "backup": backup});
        (Code::OK, order)
    });
    let sidecar = sidecar.await;
    let last = |table: &FakeApiServer| {
        table.get(CLUSTER).unwrap()["status"]["backupServiceStatus"]["finalBackup"].clone()
    };
    reconcile_once(&table).await.unwrap();
    let begun = last(&table);
    assert!(calls_to(&sidecar).is_empty(), "the minute begins before anything is asked for");
    reconcile_once(&table).await.unwrap();
    assert_eq!(last(&table), begun, "nothing has come yet");
    reconcile_once(&table).await.unwrap();
    assert_eq!(last(&table)["received"], 5);
    assert!(finalizers(&table).to_string().contains("final-backup"));
    reconcile_once(&table).await.unwrap();
    assert_eq!(calls_to(&sidecar)[..3], ["PUT /v1/requests/final-u-1-0"; 3]);
    let reasons: Vec<String> = events(&table).into_iter().map(|(reason, _)| reason).collect();
    assert_eq!(reasons, ["FinalBackupBegun", "FinalBackupStored"]);
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

#[tokio::test]
async fn an_invalid_schedule_does_not_prevent_the_last_backup() {
    let mut policy = keeps();
    policy["schedule"] = json!("0 25 * * *");
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&policy, Some(5)))]);
    let sidecar = start_sidecar(&table, |_| (Code::SERVICE_UNAVAILABLE, json!({})));
    let sidecar = sidecar.await;
    reconcile_once(&table).await.unwrap();
    assert_eq!(calls_to(&sidecar)[..1], ["PUT /v1/requests/final-u-1-0"]);
    assert!(finalizers(&table).to_string().contains("final-backup"));
}

#[tokio::test]
async fn a_failed_order_is_followed_by_another_one_and_is_no_progress() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), Some(5)))]);
    let failed = |call: &str| {
        let id = call.rsplit('/').next().unwrap_or_default();
        let order = json!({"id": id, "state": "Failed", "received": 0, "message": "no bucket"});
        (Code::OK, order)
    };
    let sidecar = start_sidecar(&table, failed).await;
    let began = table.get(CLUSTER).unwrap()["status"]["backupServiceStatus"]["finalBackup"].clone();
    reconcile_once(&table).await.unwrap();
    reconcile_once(&table).await.unwrap();
    let asked = calls_to(&sidecar);
    assert_eq!(asked, ["PUT /v1/requests/final-u-1-0", "PUT /v1/requests/final-u-1-1"]);
    let known = table.get(CLUSTER).unwrap()["status"]["backupServiceStatus"]["finalBackup"].clone();
    assert_eq!((&known["failures"], &known["lastProgress"]), (&json!(2), &began["lastProgress"]));
    assert_eq!(finalizers(&table).as_array().unwrap().len(), 2, "it is still waited for");
}

#[tokio::test]
async fn after_a_minute_an_event_says_what_was_not_saved_and_the_cluster_goes() {
    let table =
        FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), Some(30))), (DEPLOYMENT, json!({}))]);
    reconcile_once(&table).await.unwrap();
    assert_eq!(table.changes(), Vec::<String>::new(), "half a minute is waited");

    table.put(CLUSTER, deleted(&keeps(), Some(61)));
    reconcile_once(&table).await.unwrap();
    assert_eq!(table.changes(), [format!("POST {EVENTS}"), format!("PATCH {CLUSTER}")]);
    let events = events(&table);
    assert_eq!(events[0].0, "FinalBackupFailed");
    assert!(events[0].1.contains("was not saved"), "{events:?}");
    assert!(events[0].1.contains("no backup sidecar is running"), "{events:?}");
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

/// No member runs that could be backed up, and the last backup has all data.
#[tokio::test]
async fn a_cluster_that_hibernates_in_a_backup_goes_at_once() {
    let mut cluster = deleted(&keeps(), None);
    cluster["status"]["phase"] = json!("Hibernated");
    cluster["status"]["hibernation"] = json!({
        "began": "2026-11-24T02:00:00Z", "ending": true,
        "backup": {"id": "b", "manifestDigest": "ab", "location": VOLUME, "revision": 42,
                   "finishTime": "2026-11-24T02:00:09Z"},
    });
    let table = FakeApiServer::with(&[(CLUSTER, cluster)]);
    reconcile_once(&table).await.unwrap();
    assert_eq!(table.changes(), [format!("PATCH {CLUSTER}")], "no Event tells of a failure");
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

/// As when their namespace is deleted. The sidecar first finishes the backup that it has begun.
#[tokio::test]
async fn a_deletion_does_not_wait_for_a_sidecar_that_was_deleted() {
    let pod = |phase| json!({"metadata": {"name": "it"}, "status": {"phase": phase}});
    let table =
        FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), Some(5))), (POD, pod("Running"))]);
    reconcile_once(&table).await.unwrap();
    assert_eq!(table.changes(), Vec::<String>::new(), "it may still store something");

    table.put(POD, pod("Succeeded"));
    reconcile_once(&table).await.unwrap();
    let events = events(&table);
    assert!(events[0].1.contains("its backup sidecar was deleted first"), "{events:?}");
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

#[tokio::test]
async fn the_event_contains_the_error_of_the_store() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), Some(61)))]);
    let failed = |_: &str| {
        let message = "the bucket backups does not exist";
        (Code::OK, json!({"id": "x", "state": "Failed", "received": 0, "message": message}))
    };
    let _sidecar = start_sidecar(&table, failed).await;
    reconcile_once(&table).await.unwrap();
    let events = events(&table);
    assert!(events[0].1.ends_with("the bucket backups does not exist"), "{events:?}");
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

#[tokio::test]
async fn a_refused_event_does_not_stop_the_deletion() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), Some(61)))]);
    table.refuse(&format!("POST {EVENTS}"), Code::FORBIDDEN, "no events today");
    reconcile_once(&table).await.unwrap();
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

/// An upload that makes progress.
fn uploading(call: &str) -> (Code, Value) {
    let id = call.rsplit('/').next().unwrap_or_default();
    (Code::OK, json!({"id": id, "state": "Uploading", "received": 9}))
}

#[tokio::test]
async fn without_a_writable_status_the_time_of_the_deletion_counts() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), None))]);
    let reason = "no status today";
    table.refuse(&format!("PUT {CLUSTER}/status"), Code::FORBIDDEN, reason);
    let sidecar = start_sidecar(&table, uploading).await;
    assert_eq!(reconcile_once(&table).await.unwrap(), Action::requeue(AGAIN));
    assert_eq!(
        calls_to(&sidecar),
        ["PUT /v1/requests/final-u-1-0"],
        "the sidecar is called nevertheless"
    );
    assert_eq!(finalizers(&table).as_array().unwrap().len(), 2);
    let early = clock::now() - SignedDuration::from_secs(301);
    reconcile_since(early, &table).await.unwrap();
    assert_eq!(finalizers(&table), json!(["other/one"]));
    let events = events(&table);
    assert!(events[0].1.contains("not saved") && events[0].1.contains(reason), "{events:?}");
}

#[tokio::test]
async fn without_data_or_backups_the_cluster_goes_at_once() {
    let invalid = json!({"storageType": "S3", "s3": {}});
    let mut unserved = deleted(&keeps(), None);
    unserved["status"]["served"] = json!(false);
    let mut without = deleted(&keeps(), None);
    without["spec"] = json!({"size": 1});
    let malformed = {
        let mut cluster = deleted(&keeps(), None);
        cluster["spec"]["size"] = json!("three");
        cluster
    };
    for (cluster, expected) in [
        (unserved, vec![]),
        (without, vec![]),
        (malformed, vec![]),
        (deleted(&invalid, None), vec!["FinalBackupFailed".to_owned()]),
    ] {
        let table = FakeApiServer::with(&[(CLUSTER, cluster.clone())]);
        reconcile_once(&table).await.unwrap();
        assert_eq!(finalizers(&table), json!(["other/one"]), "{cluster}");
        let reasons: Vec<String> = events(&table).into_iter().map(|(reason, _)| reason).collect();
        assert_eq!(reasons, expected, "{cluster}");
    }
}

#[tokio::test]
async fn a_cluster_without_the_finalizer_is_not_changed() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&keeps(), Some(61)))]);
    let cached: GuardedCluster = serde_json::from_value(table.get(CLUSTER).unwrap()).unwrap();
    assert!(holds_deletion(&cached));
    let mut gone = deleted(&keeps(), Some(61));
    gone["metadata"]["finalizers"] = json!(["other/one"]);
    table.put(CLUSTER, gone);
    reconcile_once(&table).await.unwrap();
    assert_eq!(table.changes(), Vec::<String>::new());
}

fn claim() -> Value {
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {
        "name": "orders-pvc", "namespace": "shop", "uid": "pvc-1",
        "labels": {"app": "etcd", "etcd_cluster": "orders"}}})
}

#[tokio::test]
async fn a_clean_up_removes_the_backups_and_then_the_volume() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&cleans_up(), Some(5))), (CLAIM, claim())]);
    let sidecar = start_sidecar(&table, |call| match call {
        "DELETE /v1/archive" => (Code::OK, json!({})),
        "GET /v1/backups" => (Code::OK, json!({"store": VOLUME, "backups": []})),
        other => panic!("{other}"),
    });
    let sidecar = sidecar.await;
    reconcile_once(&table).await.unwrap();
    assert_eq!(calls_to(&sidecar)[..2], ["DELETE /v1/archive", "GET /v1/backups"]);
    let expected =
        [format!("DELETE {CLAIM}"), format!("POST {EVENTS}"), format!("PATCH {CLUSTER}")];
    assert_eq!(table.changes(), expected);
    assert_eq!(events(&table)[0].0, "BackupsRemoved");
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

/// A clean-up with this policy and these answers of the sidecar. The `PersistentVolumeClaim` stays.
async fn keeps_the_volume(policy: &Value, answers: Answers) {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(policy, Some(5))), (CLAIM, claim())]);
    let _sidecar = start_sidecar(&table, answers).await;
    reconcile_once(&table).await.unwrap();
    assert_eq!(table.get(CLAIM), Some(claim()));
    assert_eq!(events(&table)[0].0, "BackupsRemoved");
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

#[tokio::test]
async fn the_volume_stays_if_it_has_backups_of_an_earlier_cluster() {
    keeps_the_volume(&cleans_up(), |call| match call {
        "DELETE /v1/archive" => (Code::OK, json!({})),
        // The status may be an hour old.
        "GET /v1/status" => (Code::OK, json!({"backups": 0, "backupSize": 0.0, "sequence": 9})),
        _ => {
            let mut earlier = stored("2a-20261124T030000Z");
            earlier["clusterUid"] = json!("u-0");
            (Code::OK, json!({"store": VOLUME, "backups": [earlier]}))
        }
    })
    .await;
}

#[tokio::test]
async fn a_cluster_with_backups_in_a_bucket_leaves_the_volume_of_an_earlier_one() {
    let bucket = json!({"storageType": "S3", "s3": {"bucket": "backups"},
                        "cleanupBackupsOnClusterDelete": true});
    keeps_the_volume(&bucket, |call| match call {
        "DELETE /v1/archive" => (Code::OK, json!({})),
        _ => (Code::OK, json!({"store": "s3://backups", "backups": []})),
    })
    .await;
}

#[tokio::test]
async fn the_volume_stays_if_the_sidecar_has_listed_another_store() {
    for answer in
        [(|_| (Code::OK, json!({"store": "s3://backups", "backups": []}))) as Answers, |_| {
            (Code::OK, json!({"backups": []}))
        }]
    {
        keeps_the_volume(&cleans_up(), answer).await;
    }
}

#[tokio::test]
async fn a_backup_that_was_stored_during_the_clean_up_is_removed_too() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&cleans_up(), Some(5))), (CLAIM, claim())]);
    let late = |call: &str| match call {
        "DELETE /v1/archive" => (Code::OK, json!({})),
        _ => (Code::OK, json!({"store": VOLUME, "backups": [stored("2a-20261124T030000Z")]})),
    };
    let _sidecar = start_sidecar(&table, late).await;
    reconcile_once(&table).await.unwrap();
    assert_eq!(table.get(CLAIM), Some(claim()));
    assert_eq!(finalizers(&table).as_array().unwrap().len(), 2, "it is still waited for");
}

#[tokio::test]
async fn locked_backups_stay_and_do_not_stop_the_deletion() {
    let table = FakeApiServer::with(&[(CLUSTER, deleted(&cleans_up(), Some(5))), (CLAIM, claim())]);
    let locked = |call: &str| match call {
        "DELETE /v1/archive" => {
            let message = "one is locked until 2030";
            (Code::LOCKED, json!({"reason": "Locked", "message": message}))
        }
        _ => (Code::OK, json!({"backups": []})),
    };
    let _sidecar = start_sidecar(&table, locked).await;
    reconcile_once(&table).await.unwrap();
    assert!(events(&table)[0].1.contains("locked until 2030"), "{:?}", events(&table));
    assert_eq!(table.get(CLAIM), Some(claim()));
    assert_eq!(finalizers(&table), json!(["other/one"]));
}

#[tokio::test]
async fn a_clean_up_without_progress_ends_after_a_minute() {
    let broken = |call: &str| match call {
        "DELETE /v1/archive" => {
            let error = json!({"reason": "StoreFailed", "message": "the store answers 500"});
            (Code::INTERNAL_SERVER_ERROR, error)
        }
        "GET /v1/status" => (Code::OK, json!({"backups": 4, "backupSize": 1.0, "sequence": 9})),
        _ => (Code::OK, json!({"backups": []})),
    };
    let mut object = deleted(&cleans_up(), Some(5));
    let table = FakeApiServer::with(&[(CLUSTER, object.clone()), (CLAIM, claim())]);
    let _sidecar = start_sidecar(&table, broken).await;
    reconcile_once(&table).await.unwrap();
    let known = &table.get(CLUSTER).unwrap()["status"]["backupServiceStatus"]["finalBackup"];
    assert_eq!(known["remaining"], 4, "what is left is remembered");

    object = deleted(&cleans_up(), Some(61));
    object["status"]["backupServiceStatus"]["finalBackup"]["remaining"] = json!(4);
    table.put(CLUSTER, object);
    reconcile_once(&table).await.unwrap();
    let events = events(&table);
    assert_eq!(events[0].0, "BackupsKept");
    assert!(events[0].1.contains("the store answers 500"), "{events:?}");
    assert_eq!(table.get(CLAIM), Some(claim()));
    assert_eq!(finalizers(&table), json!(["other/one"]));
}
