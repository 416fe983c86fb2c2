//! What is known of a cached object without parsing it.

use api::names::labels;
use api::resources::{Backup, Cluster};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::DeserializeGuard;
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub trait Cached: Resource<DynamicType = ()> + Clone + DeserializeOwned + 'static {
    const REMEMBERS_DELETED: bool = false;

    fn to_json(&self) -> Option<Vec<u8>>;

    fn named_cluster(&self) -> Option<&str> {
        None
    }

    /// The node that it runs on.
    fn node(&self) -> Option<&str> {
        None
    }
}

/// What objects are selected by.
#[derive(Debug)]
pub struct Head {
    pub uid: Box<str>,
    /// The clusters that it names: by its label, as its owner, or in its spec.
    clusters: Box<[Box<str>]>,
    pub cluster_uid: Option<Box<str>>,
    component: Option<Box<str>>,
    pub node: Option<Box<str>>,
    pub is_deleted: bool,
    pub is_owned: bool,
    /// Whether it has the label [`labels::INSTANCE`].
    pub has_instance: bool,
}

impl Head {
    pub(super) fn of(object: &impl Cached) -> Self {
        let label = |key| object.labels().get(key).map(String::as_str);
        let owners = object.owner_references().iter().filter(|it| it.kind == Cluster::kind(&()));
        let named = label(labels::CLUSTER).into_iter().chain(object.named_cluster());
        let mut clusters: Vec<_> = named.chain(owners.map(|it| it.name.as_str())).collect();
        clusters.dedup();
        Self {
            uid: object.uid().unwrap_or_default().into(),
            clusters: clusters.into_iter().map(Box::from).collect(),
            cluster_uid: label(labels::CLUSTER_UID).map(Box::from),
            component: label(labels::COMPONENT).map(Box::from),
            node: object.node().map(Box::from),
            is_deleted: object.meta().deletion_timestamp.is_some(),
            is_owned: !object.owner_references().is_empty(),
            has_instance: label(labels::INSTANCE).is_some(),
        }
    }

    /// The names of the clusters that it belongs to; as a rule, one.
    pub fn clusters(&self) -> impl Iterator<Item = &str> {
        self.clusters.iter().map(AsRef::as_ref)
    }

    pub fn is_of(&self, cluster: &str) -> bool {
        self.clusters().any(|name| name == cluster)
    }

    pub fn is_of_uid(&self, uid: &str) -> bool {
        self.cluster_uid.as_deref() == Some(uid)
    }

    pub fn is_component(&self, component: &str) -> bool {
        self.component.as_deref() == Some(component)
    }
}

fn json(object: &impl Serialize) -> Option<Vec<u8>> {
    serde_json::to_vec(object).ok()
}

macro_rules! cached {
    ($($kind:ty),*) => {$(
        impl Cached for $kind {
            fn to_json(&self) -> Option<Vec<u8>> {
                json(self)
            }
        }
    )*};
}

cached!(ConfigMap, Deployment, EndpointSlice, PersistentVolumeClaim, PodDisruptionBudget, Service);

impl Cached for Pod {
    const REMEMBERS_DELETED: bool = true;

    fn to_json(&self) -> Option<Vec<u8>> {
        json(self)
    }

    fn node(&self) -> Option<&str> {
        self.spec.as_ref()?.node_name.as_deref()
    }
}

impl Cached for DeserializeGuard<Backup> {
    fn to_json(&self) -> Option<Vec<u8>> {
        json(self.0.as_ref().ok()?)
    }

    fn named_cluster(&self) -> Option<&str> {
        Some(&self.0.as_ref().ok()?.spec.cluster_name)
    }
}
