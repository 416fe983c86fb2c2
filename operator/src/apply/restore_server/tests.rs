//! Which objects the restore server has, and which of its pods the operator believes.

use futures::{StreamExt, future};
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::apply::sidecar::memory::BackupMemory;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::k8s::watches::Caches;
use crate::sidecar::watch::SidecarWatches;
use crate::spec::backup::{BackupVolume, Credentials};
use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};
use crate::spec::restore::BackupTarget;
use crate::spec::store_access::StoreAccess;
use crate::spec::store_proxy::StoreProxy;
use crate::spec::{store_url, validate};

const NAME: &str = "orders-restore-reader";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/shop/deployments/orders-restore-reader";
const SERVICE: &str = "/api/v1/namespaces/shop/services/orders-restore-reader";
const CONFIG: &str = "/api/v1/namespaces/shop/configmaps/orders-restore-reader";
const SECRET: &str = "/api/v1/namespaces/shop/secrets/orders-restore-reader-tls";
const PODS: &str = "/api/v1/namespaces/shop/pods";

/// The newest backup of the cluster `carts` on its volume.
fn query() -> BackupQuery {
    BackupQuery {
        namespace: "shop".into(),
        cluster: "carts".into(),
        uid: None,
        id: None,
        target: BackupTarget::Latest,
        place: ValidatedBackup {
            key: None,
            copy: None,
            policy: serde_json::from_value(json!({})).unwrap(),
            store: store_url::volume(),
            credentials: Credentials::None,
            ca: None,
            access: StoreAccess::default(),
            volume: Some(BackupVolume { mebibytes: 64, class: None }),
        },
        claim: Some("carts-pvc".into()),
        copied: None,
    }
}

/// Calls the restore server of the cluster `orders` as an operator that has just started.
async fn with_server<T>(
    table: &FakeApiServer,
    act: impl AsyncFnOnce(&RestoreServer<'_>) -> T,
) -> T {
    let (client, _server) = table.serve();
    let (caches, triggers) = Caches::watch(&client, Some("shop"), false);
    let polled = future::join4(
        triggers.pods.for_each(|_| future::ready(())),
        triggers.services.for_each(|_| future::ready(())),
        triggers.config_maps.for_each(|_| future::ready(())),
        triggers.deployments.for_each(|_| future::ready(())),
    );
    let _watch = AbortOnDropHandle::new(tokio::spawn(polled));
    caches.pods.filled().await;
    caches.services.filled().await;
    caches.config_maps.filled().await;
    caches.deployments.filled().await;
    let (watches, _triggers) = SidecarWatches::new();
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: None,
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: StoreProxy::parse("http://gate:3128", "", "").unwrap(),
    };
    let memory = BackupMemory::new(defaults, watches);
    let cluster = serde_json::from_value(json!({
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 1},
    }));
    let cluster = validate(&cluster.unwrap());
    let backups =
        BackupContext { client: &client, caches: &caches, memory: &memory, cluster: &cluster };
    let server = RestoreServer { backups: &backups };
    Box::pin(act(&server)).await
}

async fn apply(table: &FakeApiServer) -> Vec<String> {
    table.changes();
    with_server(table, async |server| server.apply(&query()).await).await.unwrap();
    let mut changes = table.changes();
    changes.retain(|change| change.contains(NAME));
    changes
}

#[tokio::test]
async fn the_deployment_comes_last_and_nothing_is_written_twice() {
    let table = FakeApiServer::default();
    let expected = [SECRET, CONFIG, SERVICE, DEPLOYMENT].map(|path| format!("PATCH {path}"));
    assert_eq!(apply(&table).await, expected);
    assert_eq!(apply(&table).await, Vec::<String>::new());
}

#[tokio::test]
async fn a_restore_server_that_is_no_longer_needed_is_deleted_with_all_its_objects() {
    let table = FakeApiServer::default();
    apply(&table).await;
    with_server(&table, async |server| server.remove().await).await.unwrap();
    let expected = [SERVICE, DEPLOYMENT, SECRET, CONFIG].map(|path| format!("DELETE {path}"));
    assert_eq!(table.changes(), expected);
    with_server(&table, async |server| server.remove().await).await.unwrap();
    assert_eq!(table.changes(), Vec::<String>::new());
}

#[tokio::test]
async fn the_restore_server_of_a_bucket_gets_the_operators_proxy() {
    let table = FakeApiServer::default();
    let place = ValidatedBackup { store: "s3://far".into(), volume: None, ..query().place };
    let query = BackupQuery { place, claim: None, ..query() };
    with_server(&table, async |server| server.apply(&query).await).await.unwrap();
    let env = &table.get(DEPLOYMENT).unwrap()["spec"]["template"]["spec"]["containers"][0]["env"];
    let variable = json!({"name": "HTTPS_PROXY", "value": "http://gate:3128"});
    assert!(env.as_array().unwrap().contains(&variable), "{env}");
}

/// Puts a pod there with these annotations.
fn put_pod(table: &FakeApiServer, name: &str, annotations: &Value) {
    let labels = labels::of_reader("orders", "u-1");
    let metadata = json!({"name": name, "namespace": "shop", "uid": name, "labels": labels,
                          "annotations": annotations});
    table.put(&format!("{PODS}/{name}"), json!({"metadata": metadata}));
}

#[tokio::test]
async fn a_list_counts_only_if_all_pods_were_made_for_the_query() {
    let table = FakeApiServer::default();
    let serves = async || {
        with_server(&table, async |server| {
            server.apply(&query()).await.unwrap();
            server.serves(&query())
        })
        .await
    };
    assert!(!serves().await, "there is no pod yet");
    let template = table.get(DEPLOYMENT).unwrap()["spec"]["template"]["metadata"].clone();
    put_pod(&table, "new", &template["annotations"]);
    assert!(serves().await);
    put_pod(&table, "old", &json!({annotations::CONFIG_HASH: "00ff"}));
    assert!(!serves().await, "the Service may lead to the old pod");
    let mut of_0_1_2 = template["annotations"].clone();
    of_0_1_2.as_object_mut().unwrap().remove(annotations::RELEASE);
    put_pod(&table, "old", &of_0_1_2);
    assert!(!serves().await, "the pod of another release is replaced first");
    let path = format!("{PODS}/old");
    let mut evicted = table.get(&path).unwrap();
    evicted["status"] = json!({"phase": "Failed"});
    table.put(&path, evicted);
    assert!(serves().await);
}

fn pod(spec: &Value, status: &Value) -> Pod {
    let metadata = json!({"name": "orders-restore-reader-7f-x"});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
}

fn container(state: &Value) -> Value {
    json!({"containerStatuses": [{"name": "r", "image": "i", "imageID": "", "ready": false,
                                  "restartCount": 0, "state": state}]})
}

/// Puts the sidecar of `carts` there, which runs and uses the volume, or does not run.
fn put_sidecar(table: &FakeApiServer, ready: i32) {
    let pod = json!({"containers": [], "volumes": [
        {"name": "backups", "persistentVolumeClaim": {"claimName": "carts-pvc"}}]});
    let path = "/apis/apps/v1/namespaces/shop/deployments/carts-backup-sidecar";
    let metadata = json!({"name": "carts-backup-sidecar", "namespace": "shop", "uid": "d-1"});
    table.put(
        path,
        json!({"metadata": metadata, "status": {"readyReplicas": ready},
               "spec": {"selector": {}, "template": {"spec": pod}}}),
    );
}

#[tokio::test]
async fn it_must_run_beside_a_sidecar_that_uses_the_volume_and_keeps_its_node_once_it_has_started()
{
    let table = FakeApiServer::default();
    let is_bound = || {
        let deployment = table.get(DEPLOYMENT).unwrap();
        super::is_bound(&serde_json::from_value(deployment).unwrap())
    };
    put_sidecar(&table, 0);
    apply(&table).await;
    assert!(!is_bound(), "the node of that sidecar may be down");
    put_sidecar(&table, 1);
    apply(&table).await;
    assert!(is_bound());
    let template = table.get(DEPLOYMENT).unwrap()["spec"]["template"]["metadata"].clone();
    put_pod(&table, "new", &template["annotations"]);
    let path = format!("{PODS}/new");
    let mut started = table.get(&path).unwrap();
    started["status"] = container(&json!({"running": {}}));
    table.put(&path, started);
    put_sidecar(&table, 0);
    assert_eq!(apply(&table).await, Vec::<String>::new());
    assert!(is_bound());
}

#[test]
fn a_volume_is_in_use_by_a_sidecar_that_runs_and_has_it() {
    let sidecar = |ready: i32, claim: &str| -> Deployment {
        let pod = json!({"containers": [], "volumes": [
            {"name": "backups", "persistentVolumeClaim": {"claimName": claim}}]});
        serde_json::from_value(json!({
            "metadata": {"name": "carts-backup-sidecar"},
            "spec": {"selector": {}, "template": {"spec": pod}},
            "status": {"readyReplicas": ready},
        }))
        .unwrap()
    };
    assert!(has_volume(&sidecar(1, "carts-pvc"), "carts-pvc"));
    assert!(!has_volume(&sidecar(0, "carts-pvc"), "carts-pvc"), "its node may be down");
    assert!(!has_volume(&sidecar(1, "carts-pvc"), "copied"));
}

#[test]
fn the_message_says_what_the_pod_waits_for() {
    let spec = json!({"containers": [], "nodeName": "rack-7", "volumes": [
        {"name": "backups", "persistentVolumeClaim": {"claimName": "carts-pvc"}}]});
    let creating = container(&json!({"waiting": {"reason": "ContainerCreating"}}));
    let problem = pod_problem(&pod(&spec, &creating)).unwrap();
    assert!(problem.starts_with("ContainerCreating on node rack-7"), "{problem}");
    assert!(problem.contains("PersistentVolumeClaim carts-pvc"), "{problem}");
    let in_a_bucket = json!({"containers": [], "nodeName": "rack-7"});
    let problem = pod_problem(&pod(&in_a_bucket, &creating));
    assert_eq!(problem.as_deref(), Some("ContainerCreating"));
    let message = "the volume is attached to another node";
    let unscheduled = json!({"conditions": [{"type": "PodScheduled", "status": "False",
                                             "message": message}]});
    assert_eq!(pod_problem(&pod(&spec, &unscheduled)).as_deref(), Some(message));
    assert_eq!(pod_problem(&pod(&spec, &json!({}))), None);
    let away = NodeState::Away("2026-11-24T03:00:00Z".parse().unwrap());
    assert!(node_problem("rack-7", &away).unwrap().contains("rack-7 is not ready"));
    assert_eq!(node_problem("rack-7", &NodeState::Ready), None);
}
