//! How a cluster's pods are made and placed.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, EnvVar, EnvVarSource, LocalObjectReference, PodSecurityContext, ResourceRequirements,
    Toleration, TopologySpreadConstraint,
};
use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;

/// Settings and placement of the members' pods. Labels, annotations, tolerations, image pull secrets, security context
/// and service account apply to all pods of the cluster, including the backup pods.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct PodPolicy {
    /// Labels that a node must have to run a member. Default: any node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxProperties" = 32,
            "additionalProperties" = rules::label_value(),
            "x-kubernetes-map-type" = "atomic",
            "x-kubernetes-validations" = rules::NODE_SELECTOR
        ))
    )]
    pub node_selector: BTreeMap<String, String>,

    /// True: two members of this cluster never run on one node, and a member without a free node stays Pending. False:
    /// members share a node only if no other node is available.
    ///
    /// While all members are healthy, the operator spreads out those that share a node. It retries a failed move
    /// after an hour, or after a day with volumes. If this field is true and every node has a member, a member that
    /// is being replaced leaves before the new one joins. That needs three or more members; with fewer, add a node.
    #[serde(default)]
    pub anti_affinity: bool,

    /// CPU and memory of every container in the pod. Default: requests of 50m CPU and 128Mi memory, and no limits. If
    /// the namespace's LimitRange refuses these, its defaults apply. {}: no requests or limits.
    ///
    /// Keep the CPU request above that of the backup sidecar, so that etcd has priority over a backup. Without
    /// volumes, an ephemeral-storage limit must be at least twice the database quota, or Kubernetes evicts all
    /// members at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,

    /// Labels added to the pods, besides the operator's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxProperties" = 32,
            "additionalProperties" = rules::label_value(),
            "x-kubernetes-validations" = rules::POD_LABELS
        ))
    )]
    pub labels: BTreeMap<String, String>,

    /// Annotations added to the pods, besides the operator's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("maxProperties" = 32, "x-kubernetes-validations" = rules::POD_ANNOTATIONS))
    )]
    pub annotations: BTreeMap<String, String>,

    /// Tolerations of the pods.
    ///
    /// The backup sidecar and the restore reader tolerate node.kubernetes.io/unreachable for 5 seconds, and
    /// node.kubernetes.io/not-ready for 30. A toleration that names such a key replaces that, and also applies to members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("maxItems" = 32, "x-kubernetes-list-type" = "atomic"))
    )]
    pub tolerations: Vec<Toleration>,

    /// Affinity of the pods. The rule of antiAffinity is added. The backup sidecar gets the same nodeAffinity,
    /// nodeSelector and tolerations. podAffinity and podAntiAffinity apply only to members. podAntiAffinity does not
    /// separate a member from the one that replaces it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,

    /// How evenly members spread over zones or nodes. Without a labelSelector the members of this cluster
    /// are counted. A member that replaces another one does not count that one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxItems" = 16,
            "x-kubernetes-list-type" = "map",
            "x-kubernetes-list-map-keys" = ["topologyKey", "whenUnsatisfiable"]
        ))
    )]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,

    /// PriorityClass of the members, the backup sidecar and the restore reader. Default: the cluster's default class.
    ///
    /// The last two run without it if Kubernetes refuses it for them, or if members need its quota. To try again,
    /// remove the annotation etcd.coreos.com/priority-class-refused from their Deployment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 253)))]
    pub priority_class_name: Option<String>,

    /// Image pull Secrets in the cluster's namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxItems" = 16,
            "x-kubernetes-list-type" = "map",
            "x-kubernetes-list-map-keys" = ["name"]
        ))
    )]
    pub image_pull_secrets: Vec<LocalObjectReference>,

    /// Environment variables for etcd settings that have no field here, such as ETCD_HEARTBEAT_INTERVAL. Settings that
    /// the operator manages are refused.
    ///
    /// etcd ignores an unknown variable. An invalid value keeps it from starting, and the log of the container etcd
    /// says why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxItems" = 64,
            "x-kubernetes-list-type" = "map",
            "x-kubernetes-list-map-keys" = ["name"]
        ))
    )]
    pub etcd_env: Vec<EtcdVariable>,

    /// Security context of the pods. Unset fields keep the operator's defaults: runAsUser, runAsGroup and fsGroup
    /// 65532, runAsNonRoot, seccompProfile RuntimeDefault. Members never run as root, and their root file system is
    /// read-only.
    ///
    /// Members keep access to their data under a new runAsUser, except on hostPath volumes: change the folder's owner
    /// there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("x-kubernetes-validations" = rules::SECURITY_CONTEXT))
    )]
    pub security_context: Option<PodSecurityContext>,

    /// True: Kubernetes assigns the user and the groups, as OpenShift does from the range of each namespace. The
    /// operator then sets runAsUser, runAsGroup and fsGroup only where securityContext names them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub assigned_user: bool,

    /// Service account of the pods, in the cluster's namespace. Its token is not mounted. Default: the account named
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SERVICE_ACCOUNT))
    )]
    pub service_account_name: Option<String>,
}

/// One variable of etcd's environment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct EtcdVariable {
    /// ETCD_ and the name of etcd's flag, in capitals and with underscores: ETCD_LOG_LEVEL for --log-level.
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 128), extend("x-kubernetes-validations" = rules::ETCD_VARIABLE))
    )]
    pub name: String,

    /// The value, as a string: quote numbers and booleans.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,

    /// Where the value comes from, instead of value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_from: Option<EnvVarSource>,
}

impl From<EtcdVariable> for EnvVar {
    fn from(EtcdVariable { name, value, value_from }: EtcdVariable) -> Self {
        Self { name, value, value_from }
    }
}
