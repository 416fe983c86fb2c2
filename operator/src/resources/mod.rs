//! Builds the objects of a cluster from the validated spec. Pure.

pub mod certificates;
pub mod compute;
pub mod disruption_budget;
pub mod drill;
pub mod etcd_container;
pub mod image_pull;
pub mod member_start;
pub mod mounts;
pub mod no_proxy;
pub mod node_probe;
pub mod owner;
pub mod placement;
pub mod pod;
pub mod pod_settings;
pub mod pre_stop;
pub mod restore_container;
pub mod services;
pub mod sidecar;
#[cfg(test)]
pub(crate) mod tests;
pub mod token_key;
pub mod volume;

use std::collections::BTreeMap;

use api::names::labels;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use kube::Resource;

use crate::spec::Spec;

/// The program that checks the data before a member starts, and restores backups.
const RESTORE_INIT: &str = "etcd-restore-init";

/// The command for a container with one of the operator's programs. An image may contain several of them and starts
/// the operator by default.
pub fn program(name: &str) -> Vec<String> {
    vec![format!("/usr/local/bin/{name}")]
}

pub fn metadata(cluster: &Spec, name: String) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: Some(cluster.name.namespace.clone()),
        labels: Some(labels::of_cluster(&cluster.name.name, &cluster.uid)),
        owner_references: Some(vec![owner(cluster)]),
        ..ObjectMeta::default()
    }
}

/// Labels or annotations of a pod. The operator's values replace the user's.
pub fn merged(
    users: &BTreeMap<String, String>,
    operators: BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let mut all = users.clone();
    all.extend(operators);
    all
}

/// The owner reference, with which Kubernetes deletes the object together with its cluster. It does not block the
/// deletion of the `Cluster`, since that needs rights on finalizers.
fn owner(cluster: &Spec) -> OwnerReference {
    OwnerReference {
        api_version: api::resources::Cluster::api_version(&()).into_owned(),
        kind: api::resources::Cluster::kind(&()).into_owned(),
        name: cluster.name.name.clone(),
        uid: cluster.uid.clone(),
        controller: Some(true),
        block_owner_deletion: None,
    }
}

/// Selects the members of this cluster, but not those of an earlier cluster with the same name.
fn selector(cluster: &Spec) -> BTreeMap<String, String> {
    labels::member_selector(&cluster.name.name, &cluster.uid)
}

fn label_selector(cluster: &Spec) -> LabelSelector {
    LabelSelector { match_labels: Some(selector(cluster)), match_expressions: None }
}
