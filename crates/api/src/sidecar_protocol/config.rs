//! The configuration file of `etcd-backup-sidecar serve`, and the announcement that overrides a part of it.

use serde::{Deserialize, Serialize};

use super::provenance::Provenance;
use crate::resources::spec::backup::BackupPolicy;

/// The configuration file. The operator writes it into a `ConfigMap`, and its hash into the pod template of the
/// sidecar, so that a change restarts the sidecar.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SidecarConfig {
    /// The cluster, which also determines the path in the store.
    pub cluster: ClusterIdentity,
    /// The store, the schedule and the retention.
    pub policy: BackupPolicy,
    /// Whether the policy is a Cluster's, in which an omitted change log and retention have defaults.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_defaults: bool,
    /// The store's URL, as `--store` takes it.
    pub store: String,
    /// Client URLs to find a first member, such as `http://kv.shop.svc:2379`.
    pub endpoints: Vec<String>,
    /// The name that the certificates of members at `endpoints` must be for, because the URL contains a Service.
    /// Default: the host in the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_server_name: Option<String>,
    /// The DNS name that the certificate of a client must have, because one CA signs the certificates of all
    /// clusters. By default, every client with a certificate of the CA is served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_name: Option<String>,
    /// The hexadecimal ID that etcd has for the cluster, if it is known. Members with another ID are not backed up.
    /// The sidecar reads this field again for each backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_cluster_id: Option<String>,
    /// The spec of the cluster without secrets, for the manifest. The sidecar reads this field again for each backup.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub spec: serde_json::Value,
    /// Where the cluster's data came from. The sidecar reads this field again for each backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provenance: Option<Box<Provenance>>,
}

/// Identifies a cluster, also among clusters with the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterIdentity {
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// UID of the `Cluster` object.
    pub uid: String,
}

/// The body of `PUT /v1/etcd`, which tells the sidecar that a restore has replaced the etcd cluster. The mounted
/// configuration and DNS take up to a minute to show that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Announcement {
    /// The hexadecimal ID that etcd has for the new cluster. It replaces the one in the configuration.
    pub etcd_cluster_id: String,
    /// Client URLs of its members, which are tried together with the configured endpoints.
    #[serde(default)]
    pub endpoints: Vec<String>,
}
