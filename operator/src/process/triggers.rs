//! Which changes start the reconcile of which cluster.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use futures::{StreamExt, future, stream};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::runtime::Controller;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use planner::NodeState;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::controllers::context::Context;
use crate::controllers::deletion::volumes::after_deletion;
use crate::k8s::cache::Cache;
use crate::k8s::watches::{Caches, GuardedCluster, Trigger, Triggers};
use crate::observe::nodes::state as node_state;
use crate::sidecar::watch::ClusterKey;

/// The controller of clusters. Until the caches are `filled` only the clusters themselves are triggers, because no
/// reconcile has read anything by then. So each cluster is triggered once by the first lists.
pub fn cluster_controller(
    caches: &Caches,
    triggers: Triggers,
    mut news: mpsc::Receiver<ClusterKey>,
    filled: &CancellationToken,
) -> Controller<GuardedCluster> {
    let slices = |slice: EndpointSlice| cluster_by_label(&slice);
    let claims = |claim: PersistentVolumeClaim| cluster_by_label(&claim);
    let controller = Controller::for_stream(triggers.clusters, caches.clusters.clone())
        .owns_stream(after(filled, triggers.pods))
        .owns_stream(after(filled, triggers.services))
        .owns_stream(after(filled, triggers.budgets))
        .owns_stream(after(filled, triggers.deployments))
        .owns_stream(after(filled, triggers.config_maps))
        .watches_stream(after(filled, triggers.slices), slices)
        .watches_stream(after(filled, triggers.claims), claims)
        .reconcile_on(stream::poll_fn(move |context| news.poll_recv(context)));
    let Some((changes, nodes)) = triggers.nodes.zip(caches.nodes.clone()) else {
        return controller;
    };
    let (seen, pods, filled) = (Mutex::new(HashMap::new()), caches.pods.clone(), filled.clone());
    controller.watches_stream(changes, move |node| {
        let (name, is_filled) = (node.name_any(), filled.is_cancelled());
        // The event of a deleted node has its last state, so the cache shows whether the node still exists.
        let is_gone = is_filled && nodes.get(&ObjectRef::new(&name)).is_none();
        let state = if is_gone { NodeState::Gone } else { node_state(&node) };
        clusters_on(&name, &state, &pods, &seen).into_iter().filter(move |_| is_filled)
    })
}

fn after<K: Send + 'static>(filled: &CancellationToken, changes: Trigger<K>) -> Trigger<K> {
    let filled = filled.clone();
    changes.filter(move |_| future::ready(filled.is_cancelled())).boxed()
}

/// The cluster in an object's label, for objects that no cluster owns.
fn cluster_by_label(object: &impl Resource) -> Option<ClusterKey> {
    let cluster = object.labels().get(api::names::labels::CLUSTER)?;
    Some(ObjectRef::new(cluster).within(&object.namespace()?))
}

/// The clusters with a pod on a node whose state has changed. Nodes report every few seconds, mostly without a
/// change.
fn clusters_on(
    name: &str,
    state: &NodeState,
    pods: &Cache<Pod>,
    seen: &Mutex<HashMap<String, NodeState>>,
) -> Vec<ClusterKey> {
    let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
    let before = match state {
        NodeState::Gone => seen.remove(name),
        _ => seen.insert(name.to_owned(), state.clone()),
    };
    if before.as_ref() == Some(state) {
        return Vec::new();
    }
    pods.heads(|namespace, head| {
        let cluster = head.clusters().next().filter(|_| head.node.as_deref() == Some(name))?;
        Some(ObjectRef::new(cluster).within(namespace))
    })
}

/// Handles the volumes of each Cluster that is gone, and never ends. Only the watch has the last state of such a Cluster.
pub fn deletions(triggers: &mut Triggers, ctx: &Arc<Context>) -> impl Future<Output = ()> + use<> {
    // It holds at most one entry for each Cluster, and the watch must never wait.
    let (sender, gone) = futures::channel::mpsc::unbounded();
    let (watching, ctx) = (Arc::clone(ctx), Arc::clone(ctx));
    let changes = std::mem::replace(&mut triggers.clusters, stream::empty().boxed());
    triggers.clusters = Box::pin(changes.inspect(move |change| {
        if let Ok(cluster) = change
            && watching.filled.is_cancelled()
            && watching.caches.clusters.get(&ObjectRef::from_obj(cluster)).is_none()
        {
            sender.unbounded_send(Arc::new(cluster.clone())).ok();
        }
    }));
    let gone = gone.chain(stream::pending());
    gone.for_each_concurrent(8, move |last| after_deletion(last, Arc::clone(&ctx)))
}

#[cfg(test)]
mod tests {
    use kube::runtime::watcher;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_triggers_its_clusters_when_its_state_changes_and_when_it_is_deleted() {
        let pods = Cache::<Pod>::default();
        let pod = serde_json::from_value(json!({
            "metadata": {"name": "orders-0001", "namespace": "shop",
                         "labels": {api::names::labels::CLUSTER: "orders"}},
            "spec": {"nodeName": "rack-7", "containers": []},
        }));
        pods.apply(watcher::Event::Apply(pod.unwrap()));
        let seen = Mutex::new(HashMap::new());
        let triggers = |state: NodeState| clusters_on("rack-7", &state, &pods, &seen).len();
        assert_eq!(triggers(NodeState::Ready), 1);
        assert_eq!(triggers(NodeState::Ready), 0, "the node's state has not changed");
        assert_eq!(triggers(NodeState::Gone), 1, "the node was Ready until it was deleted");
        assert!(seen.lock().unwrap().is_empty(), "a deleted node is forgotten");
    }
}
