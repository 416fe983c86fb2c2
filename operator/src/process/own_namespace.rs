//! Removes finalizers when the operator's own namespace is deleted.
//!
//! Kubernetes deletes the pods of a namespace first, including the operator's, and everything else only when no pod
//! is left (KEP-5080, since 1.33). A finalizer that is left then would keep the namespace for ever. So a replica
//! that stops removes the finalizers while it still has the rights. No last backup is taken.

use std::fmt::Debug;
use std::time::Duration;

use api::names::finalizers::{OF_CLUSTERS, STORED_BACKUP};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::ListParams;
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use crate::error::Error;
use crate::k8s::watches::{GuardedBackup, GuardedCluster};
use crate::k8s::{finalizer, with_timeout};

/// Time limit, as part of the ten seconds that Kubernetes gives the pod. The reconciles before this and the release
/// of the Lease after it take up to four.
const LIMIT: Duration = Duration::from_secs(5);
/// Number of objects in one list call.
const PAGE: u32 = 500;
/// Number of objects that are changed at the same time.
const AT_A_TIME: usize = 8;

/// Removes the operator's finalizers from all objects in this namespace, if the namespace is being deleted.
pub async fn release(client: &Client, namespace: &str) {
    let releasing = async {
        if !is_ending(client, namespace).await? {
            return Ok(());
        }
        tracing::info!(
            namespace,
            "the namespace is being deleted: its clusters are deleted without a last backup"
        );
        for finalizer in OF_CLUSTERS {
            remove_all::<GuardedCluster>(client, namespace, finalizer).await?;
        }
        remove_all::<GuardedBackup>(client, namespace, STORED_BACKUP).await
    };
    let error = match tokio::time::timeout(LIMIT, releasing).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.message(),
        Err(_) => format!("it took longer than {LIMIT:?}"),
    };
    tracing::warn!(
        namespace,
        error,
        "finalizers may remain and block the deletion of the namespace"
    );
}

async fn is_ending(client: &Client, namespace: &str) -> Result<bool, Error> {
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let there = with_timeout("reading the operator's namespace", namespaces.get(namespace)).await?;
    Ok(there.metadata.deletion_timestamp.is_some())
}

async fn remove_all<K>(client: &Client, namespace: &str, finalizer: &str) -> Result<(), Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let mut params = ListParams::default().limit(PAGE);
    loop {
        let page = with_timeout("listing objects with a finalizer", api.list(&params)).await?;
        let held = page.items.into_iter().filter(|object| finalizer::is_on(object, finalizer));
        let released = held.map(|object| remove_one(client, &api, object, finalizer));
        stream::iter(released).buffer_unordered(AT_A_TIME).try_collect::<()>().await?;
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params = params.continue_token(&token),
            None => return Ok(()),
        }
    }
}

/// Removes the finalizer from one object. A conflict is repeated, since another replica may do the same at the same
/// time.
async fn remove_one<K>(
    client: &Client,
    api: &Api<K>,
    mut object: K,
    finalizer: &str,
) -> Result<(), Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned,
{
    while finalizer::is_on(&object, finalizer) {
        match finalizer::remove(client, &object, finalizer).await {
            Err(Error::Conflict { .. }) => {}
            outcome => return outcome.map(drop),
        }
        let there = with_timeout("reading an object", api.get_opt(&object.name_any())).await?;
        let Some(there) = there else { return Ok(()) };
        object = there;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use api::names::finalizers::FINAL_BACKUP;
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;

    const NAMESPACE: &str = "/api/v1/namespaces/shop";
    const CLUSTERS: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters";
    const BACKUPS: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/backups";

    fn object(kind: &str, name: &str, finalizers: &[&str]) -> Value {
        // The spec is malformed: the finalizer must be removed all the same.
        json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": kind, "spec": {"size": "none"},
            "metadata": {"name": name, "namespace": "shop", "finalizers": finalizers}})
    }

    /// The changes when the operator stops in this namespace.
    async fn written(namespace: Value) -> (Vec<String>, FakeApiServer) {
        let kv = format!("{CLUSTERS}/kv");
        let api_server = FakeApiServer::with(&[
            (NAMESPACE, namespace),
            (&kv, object("Cluster", "kv", &["other/one", FINAL_BACKUP])),
            (&format!("{CLUSTERS}/plain"), object("Cluster", "plain", &[])),
            (&format!("{BACKUPS}/now"), object("Backup", "now", &[STORED_BACKUP])),
        ]);
        let (client, _server) = api_server.serve();
        release(&client, "shop").await;
        (api_server.changes(), api_server)
    }

    #[tokio::test]
    async fn finalizers_are_removed_only_when_the_operators_namespace_is_deleted() {
        let metadata = |more: Value| {
            let mut metadata = json!({"name": "shop"});
            metadata.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            json!({"metadata": metadata})
        };
        let (changes, _) = written(metadata(json!({}))).await;
        assert_eq!(changes, Vec::<String>::new(), "the operator only restarts");
        let ending = metadata(json!({"deletionTimestamp": "2026-11-24T03:00:00Z"}));
        let (changes, api_server) = written(ending).await;
        assert_eq!(changes, [format!("PATCH {CLUSTERS}/kv"), format!("PATCH {BACKUPS}/now")]);
        let left = &api_server.get(&format!("{CLUSTERS}/kv")).unwrap()["metadata"]["finalizers"];
        assert_eq!(*left, json!(["other/one"]), "a finalizer of another owner stays");
    }
}
