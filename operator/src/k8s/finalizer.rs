//! The operator's finalizers on objects.

use api::names::finalizers;
use kube::{Client, Resource, ResourceExt};
use serde_json::json;

use crate::error::Error;
use crate::k8s::is_not_found;
use crate::k8s::objects::{Namespaced, Objects};
use crate::k8s::watches::GuardedCluster;

pub fn is_on(object: &impl Resource, finalizer: &str) -> bool {
    object.meta().finalizers.iter().flatten().any(|other| other == finalizer)
}

/// Adds the finalizer and returns the changed object. Fails with [`Error::Conflict`] if the object has changed since
/// it was read.
pub async fn add<K: Namespaced>(client: &Client, object: &K, finalizer: &str) -> Result<K, Error> {
    let mut all = object.finalizers().to_vec();
    all.push(finalizer.to_owned());
    write(client, object, &all).await
}

/// Removes the finalizer. Returns `None` if the object does not exist any more.
pub async fn remove<K: Namespaced>(
    client: &Client,
    object: &K,
    finalizer: &str,
) -> Result<Option<K>, Error> {
    let left: Vec<String> =
        object.finalizers().iter().filter(|other| *other != finalizer).cloned().collect();
    match write(client, object, &left).await {
        Ok(object) => Ok(Some(object)),
        Err(error) if is_not_found(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Kubernetes replaces the whole list, so the object must not have changed since it was read.
async fn write<K: Namespaced>(
    client: &Client,
    object: &K,
    finalizers: &[String],
) -> Result<K, Error> {
    let change = json!({"metadata": {"finalizers": finalizers}});
    Objects::in_namespace_of(client, object)
        .patch_unchanged(object, change, "changing the finalizers")
        .await
}

pub fn holds_deletion(cluster: &GuardedCluster) -> bool {
    let is_deleted = cluster.meta().deletion_timestamp.is_some();
    is_deleted && finalizers::OF_CLUSTERS.iter().any(|finalizer| is_on(cluster, finalizer))
}
