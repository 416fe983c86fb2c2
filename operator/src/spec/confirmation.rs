//! Annotations by which a user confirms something. They name the Cluster's UID, so a copy in Git confirms nothing later.

use api::resources::Cluster;
use kube::ResourceExt;

/// Whether this annotation is set to the Cluster's UID.
pub fn is_confirmed(cluster: &Cluster, annotation: &str) -> bool {
    let value = cluster.annotations().get(annotation);
    value.is_some() && value == cluster.metadata.uid.as_ref()
}
