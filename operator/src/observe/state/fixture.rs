//! A cluster without pods, for tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::resources::Cluster;
use k8s_openapi::api::core::v1::Node;
use planner::Observed;
use serde_json::{Value, json};

use super::ClusterState;
use crate::observe::etcd::EtcdState;
use crate::observe::nodes::Nodes;
use crate::observe::record;
use crate::spec::validate;

/// The cluster `shop/kv` with the UID `u-1`.
pub fn state(spec: &Value, status: &Value) -> ClusterState {
    let metadata = json!({"name": "kv", "namespace": "shop", "uid": "u-1", "generation": 5});
    let cluster = json!({"metadata": metadata, "spec": spec, "status": status});
    let cluster: Cluster = serde_json::from_value(cluster).unwrap();
    let name = validate(&cluster).followed.name;
    let record = record::read(&cluster, &name, &Nodes::of(&[] as &[Node]));
    ClusterState {
        cluster: Arc::new(cluster),
        name,
        pods: BTreeMap::new(),
        claims: BTreeMap::new(),
        image_pulls: BTreeMap::new(),
        etcd: EtcdState::default(),
        copied: None,
        observed: Observed { record, ..Observed::default() },
        restore_request: None,
        certificates: Arc::default(),
    }
}

/// A backup of the cluster with this UID, as the status records it.
pub fn pinned(uid: &str, id: &str) -> Value {
    json!({
        "id": id, "manifestDigest": "ab", "revision": 42, "finishTime": "2026-11-24T03:00:00Z",
        "location": format!("s3://b/v1/shop/kv/{uid}/snapshots/{id}"),
    })
}
