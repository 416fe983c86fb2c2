//! The owner of the objects of a cluster.

use api::names::labels;
use api::resources::Cluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::Resource;
use serde_json::{Value, json};

use crate::resources::metadata;
use crate::spec::Spec;

/// Whether Kubernetes deletes the object without the operator: it is being deleted already, or an earlier cluster
/// with the same name owned it.
pub fn is_garbage(meta: &ObjectMeta, cluster: &Spec) -> bool {
    let is_earlier = |owner: &OwnerReference| {
        owner.kind == Cluster::kind(&()) && owner.name == cluster.name.name
    };
    meta.deletion_timestamp.is_some() || meta.owner_references.iter().flatten().any(is_earlier)
}

pub fn owned_by(cluster: &Spec) -> Value {
    let owners = metadata(cluster, String::new()).owner_references;
    json!({"labels": {labels::CLUSTER_UID: cluster.uid}, "ownerReferences": owners})
}
