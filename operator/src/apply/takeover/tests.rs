//! A namespace as a tool has restored it, in a fake API server.

use api::resources::status::Problem;
use futures::StreamExt;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::observe::earlier_cluster::problem;

const CLUSTERS: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters";
const CLAIMS: &str = "/api/v1/namespaces/shop/persistentvolumeclaims";
const PODS: &str = "/api/v1/namespaces/shop/pods";

fn cluster(annotations: &Value, status: &Value) -> Value {
    let storage =
        json!({"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": "1Gi"}}}}});
    json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "kv", "namespace": "shop", "uid": "new", "resourceVersion": "4",
                     "annotations": annotations},
        "spec": {"size": 3, "storage": storage}, "status": status,
    })
}

fn approval(uid: &str) -> Value {
    json!({"etcd.coreos.com/take-over": uid})
}

/// An object of a member of the earlier cluster, without an owner.
fn left(kind: &str, name: &str, member: &str) -> Value {
    let annotations =
        json!({"etcd.coreos.com/holds-data-of": "c1a5", "etcd.coreos.com/namespace": "shop"});
    json!({
        "apiVersion": "v1", "kind": kind,
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}"),
                     "resourceVersion": "1", "annotations": annotations, "labels": {
            "app": "etcd", "etcd_cluster": "kv", "etcd_node": member,
            "app.kubernetes.io/managed-by": "etcd-operator", "etcd.coreos.com/cluster-uid": "old"}},
    })
}

/// The volumes of two members, the pod of one, and this cluster.
fn restored(cluster: Value) -> FakeApiServer {
    let table = FakeApiServer::with(&[(&format!("{CLUSTERS}/kv"), cluster)]);
    for member in ["kv-0000", "kv-0001"] {
        let claim = format!("data-{member}");
        table.put(&format!("{CLAIMS}/{claim}"), left("PersistentVolumeClaim", &claim, member));
    }
    table.put(&format!("{PODS}/kv-0001"), left("Pod", "kv-0001", "kv-0001"));
    table
}

/// The problem that is reported, and then the changes.
async fn reconcile(table: &FakeApiServer) -> (Option<Problem>, Vec<String>) {
    Box::pin(reconcile_once(table)).await
}

async fn reconcile_once(table: &FakeApiServer) -> (Option<Problem>, Vec<String>) {
    let (client, _server) = table.serve();
    let (caches, triggers) = Caches::watch(&client, Some("shop"), false);
    let _watching = AbortOnDropHandle::new(tokio::spawn(async move {
        tokio::join!(
            triggers.clusters.map(drop).collect::<()>(),
            triggers.claims.map(drop).collect::<()>(),
            triggers.pods.map(drop).collect::<()>(),
        )
    }));
    caches.clusters.wait_until_ready().await.unwrap();
    caches.claims.filled().await;
    caches.pods.filled().await;
    let cluster = table.get(&format!("{CLUSTERS}/kv")).unwrap();
    let cluster: Cluster = serde_json::from_value(cluster).unwrap();
    let problem = problem(&caches, &cluster);
    let has_changed = carry_out(&client, &caches, &cluster).await.unwrap();
    let changes = table.changes();
    assert_eq!(has_changed, !changes.is_empty());
    (problem, changes)
}

#[tokio::test]
async fn nothing_changes_until_the_user_has_answered() {
    let table = restored(cluster(&json!({}), &json!({})));
    assert_eq!(reconcile(&table).await, (None, vec![]));
}

#[tokio::test]
async fn volumes_that_appear_after_the_search_call_an_empty_start_off_unless_the_user_chose_it() {
    for (answer, writes) in [("earlier", 1), ("new", 0)] {
        let status = json!({"nextMember": 2, "records": {"start": {"emptyGeneration": 1}}});
        let mut object = cluster(&json!({annotations::START_EMPTY: answer}), &status);
        object["metadata"]["generation"] = json!(1);
        assert_eq!(reconcile(&restored(object)).await.1.len(), writes, "{answer}");
    }
}

#[tokio::test]
async fn approved_volumes_and_pods_are_taken_over_and_no_number_is_used_again() {
    let table = restored(cluster(&approval("old"), &json!({})));
    let (problem, changes) = reconcile(&table).await;
    assert_eq!(problem, None);
    assert_eq!(
        changes,
        [
            format!("PUT {CLUSTERS}/kv/status"),
            format!("PATCH {CLAIMS}/data-kv-0000"),
            format!("PATCH {CLAIMS}/data-kv-0001"),
            format!("PATCH {PODS}/kv-0001"),
        ]
    );
    assert_eq!(table.get(&format!("{CLUSTERS}/kv")).unwrap()["status"]["nextMember"], 2);
    let uid = |path: &str| {
        table.get(path).unwrap()["metadata"]["labels"]["etcd.coreos.com/cluster-uid"].clone()
    };
    assert_eq!(
        [uid(&format!("{CLAIMS}/data-kv-0000")), uid(&format!("{PODS}/kv-0001"))],
        ["new"; 2]
    );
    let pod = table.get(&format!("{PODS}/kv-0001")).unwrap();
    assert_eq!(pod["metadata"]["ownerReferences"][0]["uid"], "new");
    let (problem, changes) = reconcile(&table).await;
    assert_eq!((problem, changes), (None, vec![]), "it is done");
}

/// Its members would be mistaken for those that run in the original namespace.
#[tokio::test]
async fn volumes_that_needed_a_certificate_are_opened_only_with_consent() {
    let off = json!({"enabled": false});
    for (tls, mode, consent, is_taken) in [
        (&off, "Secure", "", false),
        (&json!({"plainClients": "Allow"}), "Secure", "", false),
        (&off, "Secure", "new", true),
        (&off, "Plain", "", true),
        (&Value::Null, "Secure", "", true),
    ] {
        let mut cluster = cluster(&approval("old"), &json!({}));
        cluster["metadata"]["annotations"][annotations::ALLOW_PLAIN_CLIENTS] = json!(consent);
        cluster["spec"]["TLS"] = tls.clone();
        let mut claim = left("PersistentVolumeClaim", "data-kv-0000", "kv-0000");
        claim["metadata"]["annotations"][annotations::TLS_MODE] = json!(mode);
        let path = format!("{CLAIMS}/data-kv-0000");
        let table = FakeApiServer::with(&[(&format!("{CLUSTERS}/kv"), cluster), (&path, claim)]);
        let (_, changes) = reconcile(&table).await;
        assert_eq!(changes.contains(&format!("PATCH {path}")), is_taken, "{tls} {mode} {consent}");
    }
}

#[tokio::test]
async fn what_was_restored_into_another_namespace_is_not_started_there() {
    let table = restored(cluster(&approval("old"), &json!({})));
    let path = format!("{CLAIMS}/data-kv-0000");
    let mut claim = table.get(&path).unwrap();
    claim["metadata"]["annotations"]["etcd.coreos.com/namespace"] = json!("production");
    table.put(&path, claim);
    assert_eq!(reconcile(&table).await, (None, vec![]));
}

#[tokio::test]
async fn a_cluster_with_data_of_its_own_takes_over_nothing_unless_it_is_the_same() {
    for (id, changes_something) in [("beef", false), ("c1a5", true)] {
        let status = json!({"served": true, "clusterId": id, "nextMember": 5});
        let (problem, changes) = reconcile(&restored(cluster(&approval("old"), &status))).await;
        assert_eq!(changes.is_empty(), !changes_something, "{changes:?}");
        let refused = problem.map(|problem| problem.message.contains("has data of its own"));
        assert_eq!(refused, (!changes_something).then_some(true));
    }
}

#[tokio::test]
async fn a_restored_cluster_leaves_the_volumes_alone_and_skips_their_numbers() {
    let mut object = cluster(&json!({}), &json!({}));
    object["spec"]["restore"] = json!({"backup": "nightly"});
    let table = restored(object);
    let (problem, changes) = reconcile(&table).await;
    assert_eq!((problem, changes), (None, vec![format!("PUT {CLUSTERS}/kv/status")]));
    assert_eq!(table.get(&format!("{CLUSTERS}/kv")).unwrap()["status"]["nextMember"], 2);
    assert_eq!(reconcile(&table).await.1, Vec::<String>::new());
}

#[tokio::test]
async fn a_cluster_that_takes_over_volumes_is_to_be_compared_with_its_store() {
    let mut object = cluster(&approval("old"), &json!({}));
    object["spec"]["backup"] = json!({"pv": {"volumeSizeInMB": 64}});
    let table = restored(object);
    reconcile(&table).await;
    let status = &table.get(&format!("{CLUSTERS}/kv")).unwrap()["status"];
    assert_eq!(status["records"]["isComparing"], true);
}
