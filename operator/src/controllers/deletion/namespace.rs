//! Tells the deletion of a namespace from the loss of all members. Kubernetes deletes the pods first, and the Cluster
//! only minutes later.

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Client;
use planner::{Phase, Plan};

use crate::k8s::is_namespace_ending;
use crate::k8s::objects::Objects;
use crate::observe::state::ClusterState;

/// Whether that is why the members are gone. The status advises no recovery then.
pub async fn is_ending(plan: &Plan, current: &ClusterState, client: &Client) -> bool {
    let is_down = matches!(
        plan.phase,
        Phase::NoQuorum | Phase::QuorumLost | Phase::Recovering | Phase::Unrecoverable
    );
    let are_pods_deleted =
        current.pods.values().all(|pod| pod.metadata.deletion_timestamp.is_some());
    is_down && are_pods_deleted && is_being_deleted(client, &current.name.namespace).await
}

/// The operator may not read namespaces, but the API server refuses to create objects in one that is being deleted.
async fn is_being_deleted(client: &Client, namespace: &str) -> bool {
    let metadata = ObjectMeta { name: Some("etcd-operator-dry-run".into()), ..Default::default() };
    let map = ConfigMap { metadata, ..ConfigMap::default() };
    let maps = Objects::new(client, namespace);
    let created = maps.dry_run(&map, "checking whether the namespace is being deleted").await;
    created.is_err_and(|error| is_namespace_ending(&error))
}
