//! Which objects are created, changed and deleted for the backups of a cluster, and in which order.

use futures::StreamExt;
use futures::future::{self, LocalBoxFuture};
use http::StatusCode;
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::sidecar::watch::SidecarWatches;
use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};
use crate::spec::validate;

const CLUSTER: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters/orders";
const SECRETS: &str = "/api/v1/namespaces/shop/secrets";
const CLAIMS: &str = "/api/v1/namespaces/shop/persistentvolumeclaims";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/shop/deployments/orders-backup-sidecar";
const CA: &str = "/api/v1/namespaces/ops/secrets/etcd-operator-ca";

fn cluster(spec: &Value, finalizers: &[&str]) -> Value {
    json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1", "resourceVersion": "41",
                     "finalizers": finalizers},
        "spec": spec, "status": {"served": true},
    })
}

fn on_volume() -> Value {
    json!({"size": 3, "backup": {"pv": {"volumeSizeInMB": 512}}})
}

fn owned(kind: &str, name: &str, uid: &str) -> Value {
    let version = if kind == "Deployment" { "apps/v1" } else { "v1" };
    json!({"apiVersion": version, "kind": kind, "metadata": {
        "name": name, "namespace": "shop", "uid": format!("o-{name}"), "ownerReferences": [
            {"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "name": "orders", "uid": uid}
        ]
    }})
}

/// Reconciles the backups of a cluster as an operator that has just started.
fn apply(
    object: Value,
    may_change: bool,
    table: &FakeApiServer,
) -> LocalBoxFuture<'_, BackupState> {
    Box::pin(apply_to(object, may_change, table))
}

async fn apply_to(object: Value, may_change: bool, table: &FakeApiServer) -> BackupState {
    table.put(CLUSTER, object.clone());
    let (client, _server) = table.serve();
    let (caches, triggers) = Caches::watch(&client, Some("shop"), false);
    let sidecars = triggers.deployments.for_each(|_| future::ready(()));
    let claims = triggers.claims.for_each(|_| future::ready(()));
    let _watch = AbortOnDropHandle::new(tokio::spawn(future::join(sidecars, claims)));
    caches.deployments.filled().await;
    caches.claims.filled().await;
    let (watches, _triggers) = SidecarWatches::new();
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: None,
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    let memory = BackupMemory::new(defaults, watches);
    let object: Arc<Cluster> = Arc::new(serde_json::from_value(object).unwrap());
    let validated = validate(&object);
    let backups =
        BackupContext { client: &client, caches: &caches, memory: &memory, cluster: &validated };
    backups.apply(&object, may_change, &mut RefusedSizes::default()).await.0
}

#[tokio::test]
async fn a_policy_creates_each_object_before_those_that_need_it() {
    let table = FakeApiServer::default();
    let state = apply(cluster(&on_volume(), &[]), true, &table).await;
    assert!(state.error.is_none(), "{:?}", state.error);
    assert_eq!(
        table.changes(),
        [
            format!("PATCH {CLUSTER}"),
            "POST /api/v1/namespaces/ops/secrets".into(),
            format!("PATCH {SECRETS}/orders-backup-server-tls"),
            format!("PATCH {SECRETS}/orders-backup-client-tls"),
            format!("POST {CLAIMS}"),
            "PATCH /api/v1/namespaces/shop/configmaps/orders-backup-sidecar".into(),
            "PATCH /api/v1/namespaces/shop/services/orders-backup-sidecar".into(),
            format!("PATCH {DEPLOYMENT}"),
        ]
    );
    let finalizers = &table.get(CLUSTER).unwrap()["metadata"]["finalizers"];
    assert_eq!(*finalizers, json!(["etcd.coreos.com/final-backup"]));
    let claim = table.get(&format!("{CLAIMS}/orders-pvc")).unwrap();
    assert_eq!(claim["metadata"]["ownerReferences"], Value::Null);
}

#[tokio::test]
async fn existing_objects_are_not_created_again() {
    let table = FakeApiServer::default();
    apply(cluster(&on_volume(), &[]), true, &table).await;
    let server = format!("{SECRETS}/orders-backup-server-tls");
    let (certificate, ca) = (table.get(&server), table.get(CA));
    table.changes();
    let marked = table.get(CLUSTER).unwrap();
    let state = apply(marked, true, &table).await;
    assert!(state.error.is_none(), "{:?}", state.error);
    assert_eq!(table.get(CA), ca);
    assert_eq!(table.get(&server), certificate);
    let changes = table.changes();
    assert!(!changes.iter().any(|change| change.contains(CLAIMS)), "{changes:?}");
}

#[tokio::test]
async fn with_an_invalid_schedule_no_sidecar_is_created_and_an_existing_one_stays_as_it_is() {
    let spoilt = |mut cluster: Value| {
        cluster["spec"]["backup"]["schedule"] = json!("0 25 * * *");
        cluster
    };
    let table = FakeApiServer::default();
    let state = apply(spoilt(cluster(&on_volume(), &[])), true, &table).await;
    assert!(matches!(state.wanted, DesiredBackup::Invalid(_)), "{:?}", state.wanted);
    assert_eq!(table.changes(), Vec::<String>::new());

    apply(cluster(&on_volume(), &[]), true, &table).await;
    let sidecar = table.get(DEPLOYMENT);
    table.changes();
    let state = apply(spoilt(table.get(CLUSTER).unwrap()), true, &table).await;
    assert!(matches!(state.wanted, DesiredBackup::Invalid(_)), "{:?}", state.wanted);
    assert_eq!(table.changes(), Vec::<String>::new());
    assert!(sidecar.is_some() && table.get(DEPLOYMENT) == sidecar);
}

#[tokio::test]
async fn the_volume_of_an_earlier_cluster_is_used_again_and_a_foreign_one_is_not() {
    let claim = |labels: Value| {
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {
            "name": "orders-pvc", "namespace": "shop", "uid": "pvc-1", "labels": labels}})
    };
    let path = format!("{CLAIMS}/orders-pvc");
    let seeds = claim(json!({"app": "etcd", "etcd_cluster": "orders"}));
    let table = FakeApiServer::with(&[(&path, seeds.clone())]);
    let state = apply(cluster(&on_volume(), &[]), true, &table).await;
    assert!(state.error.is_none(), "{:?}", state.error);
    assert_eq!(table.get(&path), Some(seeds));

    let foreign = claim(json!({"app": "photos"}));
    let table = FakeApiServer::with(&[(&path, foreign.clone())]);
    let state = apply(cluster(&on_volume(), &[]), true, &table).await;
    assert!(matches!(state.error, Some(Error::Clash { .. })), "{:?}", state.error);
    assert_eq!(table.get(&path), Some(foreign));
    assert!(table.get(DEPLOYMENT).is_none());
}

/// A `PersistentVolumeClaim` of 64Mi with a volume.
fn bound_claim() -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "orders-pvc", "namespace": "shop", "uid": "pvc-1",
                     "resourceVersion": "7", "labels": {"app": "etcd", "etcd_cluster": "orders"}},
        "spec": {"resources": {"requests": {"storage": "64Mi"}}},
        "status": {"phase": "Bound"},
    })
}

#[tokio::test]
async fn a_volume_grows_with_the_policy() {
    let path = format!("{CLAIMS}/orders-pvc");
    let table = FakeApiServer::with(&[(&path, bound_claim())]);
    let state = apply(cluster(&on_volume(), &[]), true, &table).await;
    assert!(state.error.is_none(), "{:?}", state.error);
    assert_eq!(state.shortage, None);
    let claim = table.get(&path).unwrap();
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "512Mi");
}

#[tokio::test]
async fn a_volume_that_cannot_grow_is_reported_and_the_sidecar_runs_nevertheless() {
    let path = format!("{CLAIMS}/orders-pvc");
    let table = FakeApiServer::with(&[(&path, bound_claim())]);
    table.refuse(&format!("PATCH {path}"), StatusCode::FORBIDDEN, "the class cannot expand");
    let state = apply(cluster(&on_volume(), &[]), true, &table).await;
    assert!(state.error.is_none(), "{:?}", state.error);
    let reported = state.shortage.unwrap();
    assert!(reported.contains("stays at 64Mi"), "{reported}");
    assert!(reported.contains("512Mi: the class cannot expand"), "{reported}");
    assert!(table.get(DEPLOYMENT).is_some());
}

#[tokio::test]
async fn without_the_credentials_that_the_policy_names_no_sidecar_is_created() {
    let spec = json!({"size": 3, "backup": {"storageType": "S3",
                      "s3": {"bucket": "backups", "credentialsSecret": "keys"}}});
    let table = FakeApiServer::default();
    let state = apply(cluster(&spec, &[]), true, &table).await;
    let reported = state.error.unwrap().message();
    assert!(reported.starts_with("Secret keys is missing; the spec names it"), "{reported}");
    assert!(table.get(DEPLOYMENT).is_none());
}

#[tokio::test]
async fn without_a_policy_the_sidecar_is_deleted_and_the_volume_and_foreign_objects_stay() {
    let foreign = format!("{SECRETS}/orders-backup-client-tls");
    let ours = format!("{SECRETS}/orders-backup-server-tls");
    let claim = format!("{CLAIMS}/orders-pvc");
    let table = FakeApiServer::with(&[
        (DEPLOYMENT, owned("Deployment", "orders-backup-sidecar", "u-1")),
        (&ours, owned("Secret", "orders-backup-server-tls", "u-1")),
        (&foreign, owned("Secret", "orders-backup-client-tls", "u-0")),
        (&claim, owned("PersistentVolumeClaim", "orders-pvc", "u-1")),
    ]);
    let object = cluster(&json!({"size": 3}), &["other/one", "etcd.coreos.com/final-backup"]);
    let state = apply(object, true, &table).await;
    assert!(state.error.is_none(), "{:?}", state.error);
    assert_eq!(
        table.changes(),
        [format!("DELETE {DEPLOYMENT}"), format!("DELETE {ours}"), format!("PATCH {CLUSTER}")]
    );
    assert!(table.get(&foreign).is_some() && table.get(&claim).is_some());
    assert_eq!(table.get(CLUSTER).unwrap()["metadata"]["finalizers"], json!(["other/one"]));
}

#[tokio::test]
async fn without_the_right_to_change_nothing_is_changed() {
    let table = FakeApiServer::default();
    apply(cluster(&on_volume(), &[]), false, &table).await;
    let leaving = cluster(&json!({"size": 3}), &["etcd.coreos.com/final-backup"]);
    apply(leaving, false, &table).await;
    assert_eq!(table.changes(), Vec::<String>::new());
}

#[tokio::test]
async fn an_invalid_policy_changes_nothing() {
    let spec = json!({"size": 3, "backup": {"storageType": "S3", "s3": {}}});
    let table = FakeApiServer::default();
    let state = apply(cluster(&spec, &[]), true, &table).await;
    assert!(matches!(state.wanted, DesiredBackup::Invalid(_)), "{:?}", state.wanted);
    assert_eq!(table.changes(), Vec::<String>::new());
}

const PODS: &str = "/api/v1/namespaces/shop/pods";

/// A cluster with a sidecar whose pods Kubernetes refuses. `judge` returns the reason.
async fn refusing(
    judge: impl Fn(&Value) -> Option<(StatusCode, &'static str)> + Send + 'static,
) -> FakeApiServer {
    let table = FakeApiServer::default();
    apply(cluster(&on_volume(), &[]), true, &table).await;
    let mut sidecar = table.get(DEPLOYMENT).unwrap();
    let message = "pods \"orders-backup-sidecar-x7k\" is forbidden: it is not as it should be";
    sidecar["status"]["conditions"] =
        json!([{"type": "ReplicaFailure", "status": "True", "message": message}]);
    table.put(DEPLOYMENT, sidecar);
    table.judge(PODS, judge);
    table
}

fn has_no_amounts(table: &FakeApiServer) -> bool {
    let sidecar = table.get(DEPLOYMENT).unwrap();
    sidecar["metadata"]["annotations"][api::names::annotations::AMOUNTS_REFUSED] == "true"
}

#[tokio::test]
async fn if_the_operator_s_cpu_and_memory_are_refused_the_sidecar_gets_those_of_the_namespace() {
    let table = refusing(|pod| {
        let requests = &pod["spec"]["containers"][0]["resources"]["requests"];
        (!requests.is_null()).then_some((StatusCode::FORBIDDEN, "too little"))
    })
    .await;
    for _ in 0..2 {
        let state = apply(table.get(CLUSTER).unwrap(), true, &table).await;
        assert!(state.error.is_none(), "{:?}", state.error);
        assert!(has_no_amounts(&table));
    }
}

#[tokio::test]
async fn a_refused_sidecar_is_reported_and_keeps_its_amounts_if_they_are_not_the_reason() {
    let table = refusing(|_| Some((StatusCode::FORBIDDEN, "no label"))).await;
    let state = apply(table.get(CLUSTER).unwrap(), true, &table).await;
    assert_eq!(state.refusal.as_deref(), Some("it is not as it should be"));
    assert!(!has_no_amounts(&table));
}

/// As after an upgrade from a release whose sidecar had no `PriorityClass`.
#[tokio::test]
async fn a_running_sidecar_gets_the_members_priority_class_only_if_its_quota_has_room() {
    for has_room in [true, false] {
        let table = FakeApiServer::default();
        apply(cluster(&on_volume(), &[]), true, &table).await;
        table.judge(PODS, move |pod| {
            let is_refused = !has_room && pod["spec"]["priorityClassName"] == "high";
            is_refused.then_some((StatusCode::FORBIDDEN, "exceeded quota: high"))
        });
        let mut object = table.get(CLUSTER).unwrap();
        object["spec"]["pod"] = json!({"priorityClassName": "high"});
        for _ in 0..2 {
            apply(object.clone(), true, &table).await;
            let pod = &table.get(DEPLOYMENT).unwrap()["spec"]["template"]["spec"];
            assert_eq!(pod["priorityClassName"] == "high", has_room);
            assert!(!has_no_amounts(&table));
        }
    }
}

#[tokio::test]
async fn no_sidecar_is_created_during_the_first_restore_but_a_recovery_gets_one() {
    for (cause, has_sidecar) in [("Manual", false), ("Recovery", true)] {
        let (table, mut object) = (FakeApiServer::default(), cluster(&on_volume(), &[]));
        object["status"]["restore"] =
            json!({"cause": cause, "firstMember": 0, "stage": "Restoring"});
        apply(object, true, &table).await;
        assert_eq!(table.get(DEPLOYMENT).is_some(), has_sidecar, "{cause}");
    }
}
