//! Labels and annotations that the spec sets on members' pods. They follow the spec while the pods
//! run. So does the time for which a pod may stay on a node that is away.
//!
//! An annotation on the pod lists the keys that were set. The operator can then remove these keys,
//! and leaves those of others alone.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::names::{annotations, labels};
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt};
use serde_json::{Map, Value, json};

use crate::error::Error;
use crate::k8s::is_refused;
use crate::k8s::objects::Objects;
use crate::observe::state::ClusterState;
use crate::resources::pod::{ManagedKeys, managed_keys};
use crate::resources::pod_settings::without_time_limits;
use crate::spec::Effective;

pub async fn follow_spec(
    client: &Client,
    cluster: &Effective,
    current: &ClusterState,
) -> Result<(), Error> {
    let pods = Objects::<Pod>::new(client, &cluster.name.namespace);
    let staying = current.pods.values().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    for pod in staying {
        if let Some(meta) = difference(pod, cluster) {
            pods.patch_if_there(pod.as_ref(), json!({"metadata": meta}), "labelling a pod").await?;
        }
        if let Some(all) = without_time_limits(cluster, pod) {
            let change = json!({"spec": {"tolerations": all}});
            match pods.patch_if_there(pod.as_ref(), change, "changing a pod's tolerations").await {
                // Then the pod keeps the tolerations that Kubernetes has set, until it is
                // recreated.
                Err(error) if is_refused(&error) => {}
                changed => changed?,
            }
        }
    }
    Ok(())
}

/// The change of a pod's metadata, as a merge patch.
fn difference(pod: &Pod, cluster: &Effective) -> Option<Map<String, Value>> {
    let noted = pod.annotations().get(annotations::GIVEN);
    let before: ManagedKeys =
        noted.and_then(|noted| serde_json::from_str(noted).ok()).unwrap_or_default();
    let ours = labels::of_member("", "", "");
    let labels =
        changes(pod.labels(), &before.labels, &cluster.pod.labels, |key| ours.contains_key(key));
    let is_ours =
        |key: &str| key.starts_with(annotations::PREFIX) || key == annotations::ETCD_VERSION;
    let wanted = &cluster.pod.annotations;
    let mut annotations = changes(pod.annotations(), &before.annotations, wanted, is_ours);
    if labels.is_empty() && annotations.is_empty() {
        return None;
    }
    annotations.insert(annotations::GIVEN.into(), json!(managed_keys(cluster)));
    let parts = [("labels", labels), ("annotations", annotations)];
    Some(parts.map(|(key, map)| (key.to_owned(), Value::Object(map))).into_iter().collect())
}

/// The keys with their new values, or null for keys that are removed.
fn changes(
    there: &BTreeMap<String, String>,
    before: &BTreeSet<String>,
    wanted: &BTreeMap<String, String>,
    is_ours: impl Fn(&str) -> bool,
) -> Map<String, Value> {
    let new = wanted.iter().filter(|(key, value)| there.get(*key) != Some(value));
    let new = new.map(|(key, value)| (key.clone(), json!(value)));
    let gone = before.iter().filter(|key| !wanted.contains_key(*key) && there.contains_key(*key));
    let gone = gone.map(|key| (key.clone(), Value::Null));
    new.chain(gone).filter(|(key, _)| !is_ours(key)).collect()
}
