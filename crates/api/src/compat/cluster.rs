//! The root type with today's status and the exhaustive spec. Today's code uses [`crate::cluster::Cluster`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};

use super::spec::ClusterSpec;
use crate::resources::status::ClusterStatus;

/// An etcd cluster.
#[derive(Clone, Debug, PartialEq, Deserialize, Resource)]
#[resource(inherit = super::spec::Cluster)]
pub struct Cluster {
    /// Its name, labels and annotations.
    pub metadata: ObjectMeta,
    /// The desired state.
    pub spec: ClusterSpec,
    /// The observed state.
    pub status: Option<ClusterStatus>,
}

impl Cluster {
    /// A cluster without a status.
    pub fn new(name: &str, spec: ClusterSpec) -> Self {
        let metadata = ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() };
        Self { metadata, spec, status: None }
    }
}

impl Serialize for Cluster {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("apiVersion", &Self::api_version(&()))?;
        object.serialize_entry("kind", &Self::kind(&()))?;
        object.serialize_entry("metadata", &self.metadata)?;
        object.serialize_entry("spec", &self.spec)?;
        if let Some(status) = &self.status {
            object.serialize_entry("status", status)?;
        }
        object.end()
    }
}
