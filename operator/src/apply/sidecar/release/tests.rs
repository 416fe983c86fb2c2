//! What the operator does with a sidecar of another release.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use api::resources::Cluster;
use axum::Router;
use axum::extract::RawQuery;
use axum::routing::get;
use futures::{StreamExt, stream};
use serde_json::{Value, json};
use testbed::sidecar::FakeSidecar;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::apply::sidecar::memory::BackupMemory;
use crate::certificates::secrets;
use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
use crate::certificates::x509::leaf::Purpose;
use crate::clock;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::k8s::watches::{Caches, ReadFrom};
use crate::observe::backups::archive::archive;
use crate::observe::members::refused_sizes::RefusedSizes;
use crate::observe::state::fixture;
use crate::resources::sidecar::mode::SidecarMode;
use crate::resources::sidecar::service::service;
use crate::sidecar::client::tests::{pair, server_tls};
use crate::sidecar::state::BackupState;
use crate::sidecar::watch::{ClusterKey, SidecarWatches};
use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};
use crate::spec::validate;

const CLUSTER: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters/orders";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/shop/deployments/orders-backup-sidecar";

fn cluster() -> Value {
    json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1", "resourceVersion": "41",
                     "finalizers": [api::names::finalizers::FINAL_BACKUP]},
        "spec": {"size": 1, "backup": {"pv": {"volumeSizeInMB": 64}}}, "status": {"served": true},
    })
}

/// A Deployment that is rolled out, with the pod template that this release has written.
fn deployment(release: Option<&str>) -> Value {
    let mut notes = json!({annotations::CONFIG_HASH: "00ff"});
    if let Some(release) = release {
        notes[annotations::RELEASE] = json!(release);
    }
    let owner = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "name": "orders", "uid": "u-1"});
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "orders-backup-sidecar", "namespace": "shop", "uid": "d-1", "resourceVersion": "7",
                     "generation": 1, "ownerReferences": [owner]},
        "spec": {"selector": {}, "template": {"metadata": {"annotations": notes}}},
        "status": {"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
    })
}

/// Starts a sidecar that reports this release, and stores its Service and the client's certificate.
async fn start_sidecar(
    table: &FakeApiServer,
    object: &Cluster,
    release: Option<&'static str>,
) -> FakeSidecar {
    // The operator calls a fixed port, so each test has an address of its own. Those of deletions count from 1.
    static NUMBER: AtomicU8 = AtomicU8::new(200);
    let [.., high, low] = std::process::id().to_be_bytes();
    let ip = Ipv4Addr::new(127, high, low, NUMBER.fetch_add(1, Ordering::Relaxed));
    let cluster = validate(object);
    let mut service = service(&cluster, &SidecarMode::backup(&cluster));
    service.spec.as_mut().unwrap().cluster_ip = Some(ip.to_string());
    table.put("/api/v1/namespaces/shop/services/orders-backup-sidecar", json!(service));
    let ca = CertificateAuthority::first(&OF_SIDECARS, clock::now()).unwrap();
    let own = pair(&ca, "orders-backup-client.shop.svc", Purpose::Client);
    let data = secrets::data(&ca.trusted, [(secrets::CURRENT, &own)]);
    let secret = secrets::secret(&cluster, "orders-backup-client-tls", secrets::TLS, data);
    table.put("/api/v1/namespaces/shop/secrets/orders-backup-client-tls", json!(secret));
    let status = move |RawQuery(query): RawQuery| async move {
        if query.is_some() {
            std::future::pending::<()>().await;
        }
        json!({"sequence": 7, "release": release}).to_string()
    };
    let backups = || async { json!({"backups": []}).to_string() };
    let routes = Router::new().route("/v1/status", get(status)).route("/v1/backups", get(backups));
    FakeSidecar::start_at((ip, api::names::ports::SIDECAR).into(), server_tls(&ca), routes).await
}

/// Runs `act` as an operator that has just started. `act` can wait for the sidecar's news.
async fn with_operator<T>(
    table: &FakeApiServer,
    object: &Cluster,
    act: impl AsyncFnOnce(&BackupContext<'_>, &mut tokio::sync::mpsc::Receiver<ClusterKey>) -> T,
) -> T {
    table.put(CLUSTER, json!(object));
    let (client, _server) = table.serve();
    let (caches, triggers) = Caches::watch(&client, Some("shop"), false);
    let watched = stream::select_all([
        triggers.clusters.map(drop).boxed(),
        triggers.services.map(drop).boxed(),
        triggers.deployments.map(drop).boxed(),
    ]);
    let _watch = AbortOnDropHandle::new(tokio::spawn(watched.collect::<()>()));
    caches.clusters.wait_until_ready().await.unwrap();
    caches.services.filled().await;
    caches.deployments.filled().await;
    let (sidecars, mut news) = SidecarWatches::new();
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:latest".into(),
        bucket: None,
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    let (memory, cluster) = (BackupMemory::new(defaults, sidecars), validate(object));
    let at = BackupContext { client: &client, caches: &caches, memory: &memory, cluster: &cluster };
    Box::pin(act(&at, &mut news)).await
}

/// Whether the operator uses the sidecar once that has answered, and what it reports while it may change nothing.
async fn seen(
    object: Value,
    template: Option<&str>,
    running: Option<&'static str>,
) -> (bool, BackupState) {
    let object: Arc<Cluster> = Arc::new(serde_json::from_value(object).unwrap());
    let table = FakeApiServer::with(&[(DEPLOYMENT, deployment(template))]);
    let _sidecar = start_sidecar(&table, &object, running).await;
    with_operator(&table, &object, async |at, news| {
        at.watch().await.unwrap();
        timeout(Duration::from_secs(20), news.recv()).await.unwrap();
        let (state, _) = Box::pin(at.apply(&object, false, &mut RefusedSizes::default())).await;
        assert!(state.seen.backups.is_some(), "the status and the list are always read");
        let is_used = at.sidecar().await.unwrap().is_some();
        assert_eq!(at.memory.watches.client("u-1").is_some(), is_used);
        let current = fixture::state(&json!(object.spec), &json!({}));
        let archive = archive(&current, &at.memory.watches, ReadFrom::Cached).await;
        assert_eq!(matches!(archive, planner::Archive::Known { .. }), is_used, "{archive:?}");
        (is_used, state)
    })
    .await
}

#[tokio::test]
async fn a_sidecar_is_used_only_once_it_is_replaced_and_one_that_may_not_be_is_reported() {
    for (template, running, expected) in [
        (None, None, false),
        (Some("99.0.0"), Some("99.0.0"), false),
        (None, Some(CURRENT), false),
        (Some(CURRENT), Some(CURRENT), true),
    ] {
        let (is_used, state) = Box::pin(seen(cluster(), template, running)).await;
        assert_eq!(is_used, expected, "{template:?} {running:?}");
        let is_written = template == Some(CURRENT);
        let why = state.lasting_error().map(Error::message);
        assert_eq!(why.map(|why| why.contains("TLSReady")), (!is_written).then_some(true));
        assert!(state.shortage.is_none(), "{:?}", state.shortage);
    }
}

#[tokio::test]
async fn an_image_of_another_release_is_named_and_its_sidecar_is_not_used() {
    let (is_used, state) = Box::pin(seen(cluster(), Some(CURRENT), None)).await;
    let why = state.lasting_error().unwrap().message();
    assert!(why.starts_with("image sidecar:latest cannot be used: "), "{why}");
    assert!(why.contains("0.1.2 or earlier") && why.contains("SIDECAR_IMAGE"), "{why}");
    assert!(!is_used);
}

#[tokio::test]
async fn the_sidecar_of_a_paused_or_deleted_cluster_is_used_as_it_is() {
    let (mut paused, mut deleted) = (cluster(), cluster());
    paused["spec"]["paused"] = json!(true);
    deleted["metadata"]["deletionTimestamp"] = json!("2026-11-24T03:00:00Z");
    let stays = "the sidecar stays at release 0.1.2 or earlier while the cluster is paused";
    for (object, note) in [(paused, Some(stays)), (deleted, None)] {
        let (is_used, state) = Box::pin(seen(object, None, None)).await;
        assert!(is_used && state.error.is_none(), "{:?}", state.error);
        assert_eq!(state.shortage.as_deref(), note);
    }
}

#[tokio::test]
async fn the_sidecar_is_replaced_in_the_middle_of_a_recovery() {
    let mut object = cluster();
    object["status"]["restore"] =
        json!({"cause": "Recovery", "firstMember": 3, "stage": "Restoring"});
    let object: Arc<Cluster> = Arc::new(serde_json::from_value(object).unwrap());
    let table = FakeApiServer::with(&[(DEPLOYMENT, deployment(None))]);
    let apply = async |at: &BackupContext<'_>, _: &mut _| {
        Box::pin(at.apply(&object, true, &mut RefusedSizes::default())).await.0
    };
    let state = with_operator(&table, &object, apply).await;
    assert!(state.error.is_none(), "{:?}", state.error);
    let template = &table.get(DEPLOYMENT).unwrap()["spec"]["template"];
    assert_eq!(template["metadata"]["annotations"][annotations::RELEASE], CURRENT);
}
