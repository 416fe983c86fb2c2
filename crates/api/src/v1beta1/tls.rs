//! TLS policy: the certificates of members and of the operator.

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use super::rules;

/// Where certificates come from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::TLS)))]
pub struct TlsPolicy {
    /// Certificates that you issue and renew, in Secrets.
    #[serde(rename = "static", default, skip_serializing_if = "Option::is_none")]
    pub static_tls: Option<StaticTls>,

    /// Certificates that the operator generates and renews: set auto: {}.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto: Option<AutoTls>,
}

/// Certificates that the operator makes and renews. There is nothing to choose.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct AutoTls {}

/// Certificates that you issue and renew.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct StaticTls {
    /// Secrets of the members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberSecrets>,

    /// Secret with the client certificate of the operator and the backup sidecar: etcd-client.crt, etcd-client.key and
    /// etcd-client-ca.crt, or etcd-crt.pem, etcd-key.pem and etcd-ca-crt.pem, or tls.crt, tls.key and ca.crt. Required
    /// together with member.clientSecret.
    ///
    /// If only this Secret is wrong, members still return on their volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub operator_secret: Option<String>,
}

/// Secrets of the members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct MemberSecrets {
    /// Secret with the members' peer certificate, for *.CLUSTER.NAMESPACE.svc with or without the cluster domain:
    /// peer.crt, peer.key and peer-ca.crt, or peer-crt.pem, peer-key.pem and peer-ca-crt.pem, or tls.crt, tls.key and
    /// ca.crt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub peer_secret: Option<String>,

    /// Secret with the members' server certificate, for the same names as peerSecret and for
    /// CLUSTER-client.NAMESPACE.svc: server.crt, server.key and server-ca.crt, or client-crt.pem, client-key.pem and
    /// client-ca-crt.pem, or tls.crt, tls.key and ca.crt. If unset, clients are served without TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub client_secret: Option<String>,

    /// Alias of clientSecret, from later releases of the etcd operator of 2017.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub server_secret: Option<String>,
}

impl MemberSecrets {
    /// Secret with the certificate that members show to clients, under either name.
    pub fn server(&self) -> Option<&String> {
        self.server_secret.as_ref().or(self.client_secret.as_ref())
    }
}
