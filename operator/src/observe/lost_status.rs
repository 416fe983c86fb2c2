//! What shows that a cluster has served although its status does not say so.
//!
//! A status can be lost: a tool replaces it by an empty one, or does not restore it. Objects that
//! the operator creates only after the cluster has served still exist then, with the Cluster's UID.

use api::names::objects;
use api::resources::Cluster;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use planner::names::ClusterName;

use crate::k8s::cache::{Cache, Cached};
use crate::k8s::owner::is_owned;
use crate::k8s::watches::Caches;

/// Whether one of the objects exists that are created only after a cluster has served.
pub fn has_traces(caches: &Caches, cluster: &Cluster, name: &ClusterName) -> bool {
    let uid = cluster.uid().unwrap_or_default();
    is_there(&caches.services, &objects::client_service(&name.name), name, &uid)
        || is_there(&caches.deployments, &objects::backup_sidecar(&name.name), name, &uid)
}

fn is_there<K: Cached>(cache: &Cache<K>, object: &str, name: &ClusterName, uid: &str) -> bool {
    let there = cache.get(&ObjectRef::new(object).within(&name.namespace));
    there.is_some_and(|there| is_owned(there.meta(), uid))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Service;
    use kube::runtime::watcher;
    use serde_json::json;

    use super::*;

    /// An earlier cluster of the name may have left such an object.
    #[test]
    fn only_an_object_of_this_cluster_counts() {
        let cache = Cache::<Service>::default();
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let object = objects::client_service(&name.name);
        assert!(!is_there(&cache, &object, &name, "u-1"));
        let owner = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "name": "orders", "uid": "u-1"});
        let service: Service = serde_json::from_value(json!({"metadata": {
            "name": object, "namespace": "shop", "ownerReferences": [owner]}}))
        .unwrap();
        cache.apply(watcher::Event::Apply(service));
        assert!(is_there(&cache, &object, &name, "u-1"));
        assert!(!is_there(&cache, &object, &name, "u-2"));
        let elsewhere = ClusterName { namespace: "cart".into(), ..name };
        assert!(!is_there(&cache, &object, &elsewhere, "u-1"));
    }
}
