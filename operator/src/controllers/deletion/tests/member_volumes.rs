//! Which of the members' volumes are deleted with their Cluster.

use api::names::{annotations, labels};

use super::*;

const DATA: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-orders-0000";

/// A claim with data, as release 0.1.2 has created it.
fn data() -> Value {
    let owner = json!({"apiVersion": "v1", "kind": "Cluster", "name": "orders", "uid": "u-1"});
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "status": {"phase": "Bound"}, "metadata": {
        "name": "data-orders-0000", "namespace": "shop", "uid": "c-0", "ownerReferences": [owner],
        "labels": labels::of_member("orders", "u-1", "orders-0000"),
        "annotations": {annotations::HOLDS: "a1"},
    }})
}

fn with_storage(policy: &Value, storage: &Value) -> Value {
    let mut cluster = deleted(policy, Some(61));
    cluster["spec"]["storage"] = storage.clone();
    cluster
}

#[tokio::test]
async fn without_a_final_backup_the_volumes_stay_unless_the_spec_gives_them_up() {
    let disposable = json!({"whenDeleted": "Delete"});
    for (policy, storage, stays) in [
        (keeps(), json!({}), true),
        (keeps(), json!({"keep": false}), true),
        (keeps(), disposable.clone(), false),
        (Value::Null, json!({}), true),
        (Value::Null, disposable, false),
        (cleans_up(), json!({}), false),
        (cleans_up(), json!({"keep": true}), true),
    ] {
        let table =
            FakeApiServer::with(&[(CLUSTER, with_storage(&policy, &storage)), (DATA, data())]);
        reconcile_once(&table).await.unwrap();
        assert_eq!(finalizers(&table), json!(["other/one"]));
        assert_eq!(table.get(DATA).is_some(), stays, "{policy} {storage}");
        if let Some(claim) = table.get(DATA) {
            assert_eq!(claim["metadata"]["ownerReferences"], json!([]));
            assert!(claim["metadata"]["labels"][labels::INSTANCE].is_null());
        }
    }
}

#[tokio::test]
async fn a_final_backup_of_an_etcd_that_was_not_frozen_keeps_the_volumes() {
    let table =
        FakeApiServer::with(&[(CLUSTER, with_storage(&keeps(), &json!({}))), (DATA, data())]);
    let answers = |call: &str| match call {
        "GET /v1/backups" => (Code::OK, json!({"store": VOLUME, "backups": []})),
        _ => (Code::OK, json!({"id": "it", "state": "Stored", "backup": stored("b")})),
    };
    let _sidecar = start_sidecar(&table, answers).await;
    reconcile_once(&table).await.unwrap();
    assert_eq!(events(&table)[0].0, "FinalBackupStored");
    assert!(table.get(DATA).is_some());
}

#[tokio::test]
async fn orphaned_members_and_foreign_data_keep_even_disposable_volumes() {
    let mut cluster = with_storage(&Value::Null, &json!({"whenDeleted": "Delete"}));
    cluster["metadata"]["finalizers"] = json!([api::names::finalizers::VOLUMES]);
    let (mut orphaning, mut foreign) = (cluster.clone(), data());
    orphaning["metadata"]["finalizers"] = json!(["orphan", api::names::finalizers::VOLUMES]);
    foreign["metadata"]["annotations"][annotations::FOREIGN_DATA] = json!("of u-0");
    let orphan = json!({"metadata": {"name": "orders-backup-sidecar", "namespace": "shop"}});
    for objects in [
        vec![(CLUSTER, orphaning), (DATA, data())],
        vec![(CLUSTER, cluster.clone()), (DATA, data()), (SERVICE, orphan)],
        vec![(CLUSTER, cluster), (DATA, foreign)],
    ] {
        let table = FakeApiServer::with(&objects);
        reconcile_once(&table).await.unwrap();
        assert!(table.get(DATA).is_some(), "{objects:?}");
        assert!(!finalizers(&table).to_string().contains("volumes"), "{objects:?}");
    }
}

async fn after_deletion(cluster: Value, table: &FakeApiServer) {
    let (client, _server) = table.serve();
    let (caches, _triggers) = Caches::watch(&client, Some("shop"), false);
    let last = Arc::new(serde_json::from_value(cluster).unwrap());
    volumes::after_deletion(last, Arc::new(context(client, caches))).await;
}

#[tokio::test]
async fn an_event_says_how_to_delete_what_stays_and_an_unused_claim_is_not_left() {
    let mut cluster = with_storage(&Value::Null, &json!({}));
    cluster["status"]["hibernation"] = json!({"began": "2026-11-24T02:00:00Z"});
    let table = FakeApiServer::with(&[(DATA, data())]);
    after_deletion(cluster.clone(), &table).await;
    let (reason, note) = &events(&table)[0];
    assert_eq!(reason, "VolumesKept");
    assert!(note.contains("delete pvc -l") && note.contains("cluster-uid=u-1"), "{note}");
    assert_eq!(table.get(DATA).unwrap()["metadata"]["annotations"][annotations::FROZEN], "true");

    let mut unused = data();
    (unused["metadata"]["annotations"], unused["status"]) =
        (json!({}), json!({"phase": "Pending"}));
    let table = FakeApiServer::with(&[(DATA, unused), (CLUSTER, cluster.clone())]);
    after_deletion(cluster.clone(), &table).await;
    assert_eq!(table.changes(), Vec::<String>::new(), "the Cluster still exists");
    table.remove(CLUSTER);
    after_deletion(cluster, &table).await;
    assert_eq!(table.changes(), [format!("DELETE {DATA}")]);
}
