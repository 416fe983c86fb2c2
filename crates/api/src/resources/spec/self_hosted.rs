//! Self-hosted mode: an etcd on the Kubernetes that it serves.

use serde::{Deserialize, Serialize};

/// The self-hosted mode of the 2017 etcd operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct SelfHostedPolicy {
    /// Client URL of the one-member etcd to move from. That member stays until you confirm with kubectl etcd resolve
    /// that its clients have moved. Default: a new cluster.
    #[serde(default)]
    #[cfg_attr(feature = "crd", schemars(length(max = 2048)))]
    pub boot_member_client_endpoint: String,
}
