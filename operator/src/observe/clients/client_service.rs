//! Whether the Service for clients exists.

use api::names::objects;
use k8s_openapi::api::core::v1::Service;
use kube::runtime::reflector::ObjectRef;
use kube::{Client, ResourceExt};

use crate::k8s::cache::Cache;
use crate::k8s::objects::Objects;
use crate::k8s::owner::is_owned;
use crate::observe::state::ClusterState;

/// The name of the Service, if the cluster has served and does not own one of that name.
///
/// The cache may not have a Service that was just created, so the API server confirms that it is missing. If that call
/// fails, nothing shows that clients can connect.
pub async fn missing(
    client: &Client,
    cache: &Cache<Service>,
    current: &ClusterState,
) -> Option<String> {
    let (namespace, name) = (&current.name.namespace, objects::client_service(&current.name.name));
    let uid = current.cluster.uid().unwrap_or_default();
    let cached = cache.get(&ObjectRef::new(&name).within(namespace));
    if !current.observed.has_served() || cached.is_some_and(|it| is_owned(&it.metadata, &uid)) {
        return None;
    }
    let services = Objects::<Service>::new(client, namespace);
    let there = services.get(&name, "reading the Service for clients").await.ok().flatten();
    there.is_none_or(|it| !is_owned(&it.metadata, &uid)).then_some(name)
}

#[cfg(test)]
mod tests {
    use kube::runtime::watcher::Event;
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::observe::state::fixture::state;

    const PATH: &str = "/api/v1/namespaces/shop/services/kv-client";

    fn service(uid: &str) -> Value {
        let owner = json!({"apiVersion": "v1", "kind": "Cluster", "name": "kv", "uid": uid});
        json!({"metadata": {"name": "kv-client", "namespace": "shop", "ownerReferences": [owner]}})
    }

    #[tokio::test]
    async fn only_the_clusters_own_service_counts_and_a_cache_that_lags_does_not_hide_it() {
        for (served, cached, stored, is_missing) in [
            (false, None, None, false),
            (true, Some("u-1"), None, false),
            (true, None, Some("u-1"), false),
            (true, Some("u-0"), Some("u-1"), false),
            (true, None, None, true),
            (true, Some("u-0"), Some("u-0"), true),
        ] {
            let (server, cache) = (FakeApiServer::with(&[]), Cache::<Service>::default());
            if let Some(uid) = cached {
                cache.apply(Event::Apply(from_value(service(uid)).unwrap()));
            }
            if let Some(uid) = stored {
                server.put(PATH, service(uid));
            }
            let (client, _serving) = server.serve();
            let current = state(&json!({"size": 1}), &json!({"served": served}));
            let found = missing(&client, &cache, &current).await;
            let expected = is_missing.then_some("kv-client");
            assert_eq!(found.as_deref(), expected, "{served} {cached:?} {stored:?}");
        }
    }
}
