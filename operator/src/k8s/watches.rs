//! The watches. Each kind of object is watched once: the watch fills a cache, and its events trigger reconciles.
//!
//! ```text
//! watch ──> cache (read by observe)
//!      └──> trigger ──> controller
//! ```
//!
//! Caches may lag. They are enough to see whether anything needs to change. Before a change, the operator reads the
//! cluster and its pods again from the API server ([`crate::observe`]).

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use api::names::labels;
use api::resources::{Backup, Cluster, EtcdRestore};
use futures::{Stream, StreamExt, future, stream};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Node, PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{self, Store};
use kube::runtime::watcher::Event;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use crate::k8s::cache::{Cache, Cached};

/// A page of a list is in memory twice, as text and parsed. With kube's default of 500, that is 30 MB of pods.
const PAGE_SIZE: u32 = 100;

/// A `Cluster` that may be malformed. One malformed object must not stop the watch of all others.
pub type GuardedCluster = DeserializeGuard<Cluster>;

pub type GuardedBackup = DeserializeGuard<Backup>;

pub type GuardedRestore = DeserializeGuard<EtcdRestore>;

#[derive(Clone)]
pub struct Caches {
    /// The only namespace that is watched; `None` for all.
    pub namespace: Option<String>,
    pub clusters: Store<GuardedCluster>,
    /// Pods labelled as etcd members.
    pub pods: Cache<Pod>,
    /// Services labelled as an etcd cluster's.
    pub services: Cache<Service>,
    /// `PodDisruptionBudgets` labelled as an etcd cluster's.
    pub budgets: Cache<PodDisruptionBudget>,
    /// `EndpointSlices` with the addresses of the Services.
    pub slices: Cache<EndpointSlice>,
    pub backups: Cache<GuardedBackup>,
    /// All `EtcdRestore` objects in scope. Nothing waits for it, so that a role without that right stops no healing.
    pub restores: Store<GuardedRestore>,
    pub deployments: Cache<Deployment>,
    pub config_maps: Cache<ConfigMap>,
    /// `PersistentVolumeClaims` of backup volumes.
    pub claims: Cache<PersistentVolumeClaim>,
    /// Nodes; `None` if the operator may not read nodes.
    pub nodes: Option<Store<Node>>,
}

pub type Trigger<K> =
    std::pin::Pin<Box<dyn Stream<Item = Result<K, watcher::Error>> + Send + 'static>>;

pub struct Triggers {
    pub clusters: Trigger<GuardedCluster>,
    pub pods: Trigger<Pod>,
    pub services: Trigger<Service>,
    pub budgets: Trigger<PodDisruptionBudget>,
    pub slices: Trigger<EndpointSlice>,
    pub backups: Trigger<GuardedBackup>,
    pub restores: Trigger<GuardedRestore>,
    pub deployments: Trigger<Deployment>,
    pub config_maps: Trigger<ConfigMap>,
    pub claims: Trigger<PersistentVolumeClaim>,
    pub nodes: Option<Trigger<Node>>,
}

impl Caches {
    /// Whether the operator has work: a cluster that can be parsed and is not being deleted.
    pub fn hold_clusters(&self) -> bool {
        let is_work = |guarded: &GuardedCluster| {
            let cluster = guarded.0.as_ref();
            cluster.is_ok_and(|cluster| cluster.metadata.deletion_timestamp.is_none())
        };
        self.clusters.state().iter().any(|guarded| is_work(guarded))
    }

    /// Prepares the watches. They run while their triggers are polled.
    pub fn watch(
        client: &Client,
        namespace: Option<&str>,
        watches_nodes: bool,
    ) -> (Self, Triggers) {
        let all = watcher::Config::default().page_size(PAGE_SIZE);
        let ours = all.clone().labels(&format!("{}={}", labels::APP, labels::APP_ETCD));
        let (clusters, on_clusters) = watch(scoped(client, namespace), all.clone(), |_| ());
        let (pods, on_pods) = cached(scoped(client, namespace), ours.clone());
        let (services, on_services) = cached(scoped(client, namespace), ours.clone());
        let (budgets, on_budgets) = cached(scoped(client, namespace), ours.clone());
        // The endpoint slice controller copies a service's labels to its slices.
        let (slices, on_slices) = cached(scoped(client, namespace), ours.clone());
        let (backups, on_backups) = cached(scoped(client, namespace), all.clone());
        let (restores, on_restores) = watch(scoped(client, namespace), all.clone(), |_| ());
        let (deployments, on_deployments) = cached(scoped(client, namespace), ours.clone());
        let (config_maps, on_config_maps) = cached(scoped(client, namespace), ours.clone());
        let (claims, on_claims) = cached(scoped(client, namespace), ours);
        let nodes = watches_nodes.then(|| watch(Api::all(client.clone()), all, prune_node));
        let (nodes, on_nodes) = nodes.unzip();
        let caches = Self {
            namespace: namespace.map(str::to_owned),
            clusters,
            pods,
            services,
            budgets,
            slices,
            backups,
            restores,
            deployments,
            config_maps,
            claims,
            nodes,
        };
        let triggers = Triggers {
            clusters: on_clusters,
            pods: on_pods,
            services: on_services,
            budgets: on_budgets,
            slices: on_slices,
            backups: on_backups,
            restores: on_restores,
            deployments: on_deployments,
            config_maps: on_config_maps,
            claims: on_claims,
            nodes: on_nodes,
        };
        (caches, triggers)
    }

    /// Returns once every cache has its first list. Only one task may call this: kube wakes only the last of several
    /// waiting tasks (`DelayedInit` keeps one waker).
    pub async fn ready(&self) {
        let nodes = async {
            match &self.nodes {
                Some(nodes) => nodes.wait_until_ready().await.is_ok(),
                None => true,
            }
        };
        // An error means that the writer was dropped: the controller has ended, and the process ends too.
        let (..) = tokio::join!(
            self.clusters.wait_until_ready(),
            self.pods.filled(),
            self.services.filled(),
            self.budgets.filled(),
            self.slices.filled(),
            self.backups.filled(),
            self.deployments.filled(),
            self.config_maps.filled(),
            self.claims.filled(),
            nodes,
        );
    }
}

fn scoped<K>(client: &Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// Removes the list of images, which is most of a node's size. The operator reads only conditions and taints.
fn prune_node(node: &mut Node) {
    if let Some(status) = &mut node.status {
        status.images = None;
    }
}

/// The events of a watch. The back-off restarts a failed one, so errors are only logged.
fn events<K>(api: Api<K>, config: watcher::Config) -> impl Stream<Item = Event<K>> + Send
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
{
    watcher(api, config)
        .default_backoff()
        // `managedFields` are half of an object's size, and the operator does not read them.
        .modify(|object| object.meta_mut().managed_fields = None)
        .filter_map(|event| {
            if let Err(error) = &event {
                tracing::warn!(kind = %K::kind(&()), %error, "a watch failed and is restarted");
            }
            future::ready(event.ok())
        })
}

fn cached<K: Cached + Debug + Send + Sync>(
    api: Api<K>,
    config: watcher::Config,
) -> (Cache<K>, Trigger<K>) {
    let cache = Cache::default();
    let writer = cache.clone();
    let changed = events(api, config).flat_map(move |event| stream::iter(writer.apply(event)));
    (cache, changed.map(Ok).boxed())
}

/// For kinds that stay parsed: those that a controller reads from kube's store, and nodes, which every reconcile reads.
fn watch<K>(api: Api<K>, config: watcher::Config, prune: fn(&mut K)) -> (Store<K>, Trigger<K>)
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + Sync + 'static,
{
    let (store, mut writer) = reflector::store();
    let changed = events(api, config)
        .flat_map(move |event| stream::iter(apply(&mut writer, event.modify(prune))));
    (store, changed.map(|object| Ok(Arc::unwrap_or_clone(object))).boxed())
}

/// Writes an event into the store, and returns the objects that it has changed or removed there.
///
/// The store shows a new list only when it is complete, and the controller drops a trigger for an object that is not in
/// the store. So a list triggers nothing before its end. Unchanged objects are left out, since a restart of the API server
/// must not start a reconcile of every cluster.
fn apply<K>(writer: &mut Writer<K>, event: Event<K>) -> Vec<Arc<K>>
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    let store = writer.as_reader();
    let last_list = if matches!(event, Event::InitDone) { store.state() } else { Vec::new() };
    writer.apply_watcher_event(&event);
    match event {
        Event::Apply(object) | Event::Delete(object) => vec![Arc::new(object)],
        Event::Init | Event::InitApply(_) => Vec::new(),
        Event::InitDone => differences(last_list, store.state()),
    }
}

/// The objects that were added, changed or removed.
fn differences<K: Resource>(before: Vec<Arc<K>>, mut after: Vec<Arc<K>>) -> Vec<Arc<K>> {
    let key = |object: &K| (object.namespace(), object.name_any());
    let mut before: BTreeMap<_, _> = before.into_iter().map(|it| (key(&it), it)).collect();
    after.retain(|object| {
        let version = before.remove(&key(object)).and_then(|it| it.resource_version());
        version.is_none() || version != object.resource_version()
    });
    // The store has no order.
    after.sort_by_cached_key(|object| key(object));
    after.extend(before.into_values());
    after
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadFrom {
    /// The caches, which may lag. They are enough to see whether anything needs to change.
    Cached,
    /// The API server. Every change is decided on these values.
    Fresh,
}
