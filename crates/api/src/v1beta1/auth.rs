//! Authentication: whether it is on, and the etcd user of the operator.

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use super::rules;

/// Authentication in etcd, and the etcd user of the operator and the backup sidecar.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct AuthPolicy {
    /// True: the operator turns authentication on. Clients then need the certificate, or the user and password, in the
    /// Secret CLUSTER-connection. A change from true to false turns it off. If unset, the operator does not change it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,

    /// Secret of type kubernetes.io/basic-auth with the name and password of etcd's user root. Not needed with
    /// TLS.auto, whose certificates log in as root. With enabled, the operator creates a missing Secret, and the
    /// default name is CLUSTER-root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub root_secret: Option<String>,
}
