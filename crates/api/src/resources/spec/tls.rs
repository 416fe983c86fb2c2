//! TLS policy: the certificates of members and of the operator.

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;

/// Where certificates come from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::TLS)))]
pub struct TlsPolicy {
    /// False serves plain HTTP to anyone who reaches port 2379. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,

    /// Certificates that you issue and renew, in Secrets.
    ///
    /// One self-signed certificate can serve for all three Secrets if you also put it under ca.crt. The reason
    /// CertificateEnding appears three weeks before a certificate expires, or in the last quarter of a lifetime under
    /// three months. Members that were created on etcd 3.5 get new pods once all of them run 3.6.
    ///
    /// After a CA is renewed with the same key, the reason stays until every member has a new pod.
    #[serde(rename = "static", default, skip_serializing_if = "Option::is_none")]
    pub static_tls: Option<StaticTls>,

    /// Certificates that the operator generates and renews. This is the default without static. The client certificate
    /// is in the Secret CLUSTER-connection, as ca.crt, tls.crt and tls.key. CLUSTER-client-tls has the same files.
    ///
    /// The other Secrets are CLUSTER-peer-ca and CLUSTER-client-ca (the CAs, each with its successor),
    /// CLUSTER-peer-tls and CLUSTER-server-tls (the members), and CLUSTER-operator-tls (etcd's user root). The server
    /// certificate names the Service, the members, service.names, localhost, 127.0.0.1 and ::1. Certificates last a
    /// year, and CAs ten years. Both are replaced after two thirds of that time. Members that do not trust a new CA
    /// yet get new pods first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto: Option<AutoTls>,

    /// Whether the client port also serves plain HTTP: Allow or Refuse. Default: Refuse. Set Allow to add TLS to a
    /// running cluster, move the clients to TLS, and then set Refuse, which replaces the members one at a time.
    ///
    /// Allow is only for migrating: plain clients need no certificate, and members talk to each other without TLS.
    /// Once all members refuse plain clients, Allow takes effect only if you also set the annotation
    /// etcd.coreos.com/allow-plain-clients to the Cluster's UID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plain_clients: Option<PlainClients>,
}

impl TlsPolicy {
    /// No TLS.
    pub fn disabled() -> Self {
        Self { enabled: Some(false), ..Self::default() }
    }

    /// The same policy, which names the source of its certificates.
    #[cfg(feature = "crd")]
    pub(crate) fn spelled_out(self) -> Self {
        if self.enabled == Some(false) {
            return Self::disabled();
        }
        Self { enabled: None, auto: self.static_tls.is_none().then_some(AutoTls {}), ..self }
    }
}

/// Whether the client port also serves plain HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
// In the CRD, this description would replace that of the field.
#[cfg_attr(feature = "crd", schemars(description = ""))]
pub enum PlainClients {
    /// It serves HTTP and HTTPS.
    Allow,
    /// It serves only HTTPS.
    Refuse,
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
