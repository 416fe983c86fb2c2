//! Removes the label `app.kubernetes.io/instance` from objects without an owner. These are the
//! `PersistentVolumeClaims` of backup volumes, those that `spec.storage.keep` keeps, and the
//! `Backup` objects that record stored backups.
//!
//! Argo CD deletes an object with that label and without an owner, since it seems to have been
//! removed from Git. New objects are created without the label. Earlier releases wrote it, and a
//! restored namespace may bring it back, also where the cluster itself is gone.

use std::time::Duration;

use api::names::labels::{CLUSTER, INSTANCE, MANAGED_BY, MANAGED_BY_OPERATOR};
use api::resources::Backup;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Client, Resource, ResourceExt};
use serde_json::json;

use crate::controllers::other_operator::OtherOperators;
use crate::error::Error;
use crate::k8s::cache::{Cache, Cached, Head};
use crate::k8s::objects::{Namespaced, Objects};
use crate::k8s::watches::{Caches, GuardedCluster};

/// The time between two checks. They send no request unless a cache holds such an object.
const PAUSE: Duration = Duration::from_secs(30);

/// Removes the label wherever it appears, as long as this replica leads.
pub async fn unlabel(client: &Client, caches: &Caches, other_operators: &OtherOperators) -> ! {
    let unlabelling = Unlabelling { client, clusters: &caches.clusters, other_operators };
    loop {
        unlabelling.all::<_, PersistentVolumeClaim>(&caches.claims).await;
        unlabelling.all::<_, Backup>(&caches.backups).await;
        tokio::time::sleep(PAUSE).await;
    }
}

struct Unlabelling<'a> {
    client: &'a Client,
    clusters: &'a Store<GuardedCluster>,
    other_operators: &'a OtherOperators,
}

impl Unlabelling<'_> {
    /// Objects of the kind `K`, which the cache holds as `C`.
    async fn all<C: Cached, K: Namespaced>(&self, cache: &Cache<C>) {
        let may_be = |head: &Head| head.has_instance && !head.is_owned;
        for object in cache.anywhere(may_be).into_iter().filter(|it| is_in_danger(it.as_ref())) {
            match self.one::<K>(object.as_ref()).await {
                Ok(()) | Err(Error::Conflict { .. }) => {}
                Err(error) => {
                    let (namespace, name) = (object.namespace(), object.name_any());
                    let (kind, error) = (K::kind(&()), error.message());
                    tracing::warn!(%kind, namespace, name, error, "cannot remove the label {INSTANCE}");
                }
            }
        }
    }

    async fn one<K: Namespaced>(&self, object: &impl Resource) -> Result<(), Error> {
        let namespace = object.namespace().unwrap_or_default();
        // The objects of that namespace are another operator's.
        let is_others =
            self.other_operators.cached_holder(self.client, &namespace).await?.is_some();
        if is_others || self.is_paused(object) {
            return Ok(());
        }
        let change = json!({"metadata": {"labels": {INSTANCE: null}}});
        let objects = Objects::<K>::new(self.client, &namespace);
        objects.patch_if_there(object, change, "removing a label").await
    }

    /// Whether the object's cluster is paused, so that nothing may change.
    fn is_paused(&self, object: &impl Resource) -> bool {
        let Some(cluster) = object.labels().get(CLUSTER) else { return false };
        let key = ObjectRef::new(cluster).within(&object.namespace().unwrap_or_default());
        let there = self.clusters.get(&key);
        there.is_some_and(|it| it.0.as_ref().is_ok_and(|cluster| cluster.spec.paused))
    }
}

/// Whether the operator created this object, and Argo CD may delete it.
fn is_in_danger(object: &impl Resource) -> bool {
    object.owner_references().is_empty()
        && object.meta().deletion_timestamp.is_none()
        && object.labels().contains_key(INSTANCE)
        && object.labels().get(MANAGED_BY).is_some_and(|by| by == MANAGED_BY_OPERATOR)
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher};
    use serde_json::Value;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;

    const CLAIMS: &str = "/api/v1/namespaces/shop/persistentvolumeclaims";

    fn claim(name: &str, cluster: &str, more: &Value) -> Value {
        let mut claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {
            "name": name, "namespace": "shop", "uid": format!("uid-{name}"), "labels": {
                "app": "etcd", "etcd_cluster": cluster, "app.kubernetes.io/instance": cluster,
                "app.kubernetes.io/managed-by": "etcd-operator"}}});
        let meta = claim["metadata"].as_object_mut().unwrap();
        meta.extend(more.as_object().unwrap().clone());
        claim
    }

    #[tokio::test]
    async fn only_what_the_operator_made_without_an_owner_loses_the_label_by_which_argo_cd_prunes()
    {
        let owner = json!([{"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "name": "orders", "uid": "u-1"}]);
        let theirs = json!({"app.kubernetes.io/instance": "app", "etcd_cluster": "orders"});
        let all = [
            claim("orders-pvc", "orders", &json!({})),
            claim("gone-pvc", "gone", &json!({})),
            claim("still-pvc", "still", &json!({})),
            claim("data-orders-0000", "orders", &json!({"ownerReferences": owner})),
            claim("of-git", "orders", &json!({"labels": theirs})),
        ];
        let table = FakeApiServer::default();
        let cache = Cache::<PersistentVolumeClaim>::default();
        for object in &all {
            let name = object["metadata"]["name"].as_str().unwrap();
            table.put(&format!("{CLAIMS}/{name}"), object.clone());
            let object = serde_json::from_value(object.clone()).unwrap();
            cache.apply(watcher::Event::Apply(object));
        }
        let (clusters, mut writer) = reflector::store::<GuardedCluster>();
        let paused = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "still", "namespace": "shop"},
            "spec": {"size": 1, "paused": true}});
        let paused = serde_json::from_value(paused).unwrap();
        writer.apply_watcher_event(&watcher::Event::Apply(paused));

        let (client, _server) = table.serve();
        let other_operators = OtherOperators::new(Some("shop"), "shop");
        let unlabelling =
            Unlabelling { client: &client, clusters: &clusters, other_operators: &other_operators };
        unlabelling.all::<_, PersistentVolumeClaim>(&cache).await;

        let mut changed = table.changes();
        changed.sort();
        assert_eq!(
            changed,
            ["gone-pvc", "orders-pvc"].map(|name| format!("PATCH {CLAIMS}/{name}"))
        );
        let labels =
            table.get(&format!("{CLAIMS}/orders-pvc")).unwrap()["metadata"]["labels"].clone();
        assert!(labels[INSTANCE].is_null() && labels["etcd_cluster"] == "orders", "{labels}");
    }
}
