//! How clients outside of Kubernetes reach the cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;

/// The Service for clients, named CLUSTER-client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct ServicePolicy {
    /// Type of the Service. Default: ClusterIP, which is only reachable inside Kubernetes.
    ///
    /// A change to NodePort or LoadBalancer needs TLS that refuses plain clients, auth.enabled, or TLS.enabled: false.
    /// The Service gets the type once that is in force. A Service that is already exposed stays so.
    #[serde(rename = "type", default, skip_serializing_if = "Option::is_none")]
    pub type_: Option<ServiceType>,

    /// Annotations of the Service, such as those that a cloud's load balancers read.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("maxProperties" = 32, "x-kubernetes-validations" = rules::POD_ANNOTATIONS))
    )]
    pub annotations: BTreeMap<String, String>,

    /// DNS names and IP addresses that clients outside Kubernetes use to reach the cluster. With TLS.auto they are
    /// added to the members' certificate; your own certificates must already contain them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxItems" = 32,
            "items" = rules::client_name(),
            "x-kubernetes-list-type" = "set"
        ))
    )]
    pub names: Vec<String>,
}

/// Types of the Service for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
// In the CRD, this description would replace that of the field.
#[cfg_attr(feature = "crd", schemars(description = ""))]
pub enum ServiceType {
    /// An address that only pods reach.
    ClusterIP,
    /// Also a port of every node.
    NodePort,
    /// Also a load balancer of the cloud.
    LoadBalancer,
}

impl ServiceType {
    /// The type as Kubernetes spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ClusterIP => "ClusterIP",
            Self::NodePort => "NodePort",
            Self::LoadBalancer => "LoadBalancer",
        }
    }
}
