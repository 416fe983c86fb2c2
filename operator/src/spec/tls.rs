//! TLS in the pods of a cluster: the Secrets with certificates, names of their keys, and the members' URLs. Pure.

use planner::names::UrlScheme;

/// TLS settings of the pods of a cluster. The default is plain HTTP.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// The members' certificate for each other.
    pub peer: Option<TlsSecret>,
    /// The members' certificate for clients.
    pub server: Option<TlsSecret>,
    /// The backup sidecar's certificate for members.
    pub client: Option<TlsSecret>,
    /// URLs of members for each other.
    pub peers: UrlScheme,
    /// URLs of members for clients.
    pub clients: UrlScheme,
    /// The annotation [`TRUSTS`](api::names::annotations::TRUSTS) of a pod that starts now.
    pub trusts: Option<String>,
    /// Secret with etcd's user and its password.
    pub user: Option<String>,
}

impl TlsSettings {
    /// Plain HTTP with the same user.
    #[must_use]
    pub fn without_certificates(&self) -> Self {
        Self { user: self.user.clone(), ..Self::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSecret {
    pub secret: String,
    pub keys: SecretKeys,
    /// Whether it also holds a certificate for the member's own connections ([`CLIENT_PAIR`]).
    pub has_client_pair: bool,
}

/// Keys of the certificate for a member's own connections. It has no names: etcd looks up the names of a client in DNS,
/// and refuses the client until DNS has them.
pub const CLIENT_PAIR: [&str; 2] = ["client.crt", "client.key"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecretKeys {
    /// Certificates of the trusted CAs.
    pub ca_bundle: &'static str,
    pub certificate: &'static str,
    pub key: &'static str,
}

/// The programs that use a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateRole {
    /// Members, for each other.
    Peer,
    /// Members, for clients.
    Server,
    /// The operator and the backup sidecar, for members.
    Operator,
}

/// The names that Kubernetes, cert-manager and this operator use.
pub const STANDARD_KEYS: SecretKeys =
    SecretKeys { ca_bundle: "ca.crt", certificate: "tls.crt", key: "tls.key" };

impl CertificateRole {
    /// The possible names of the keys: those of the 2017 operator's last releases, those of its first releases, and
    /// the usual ones.
    pub fn families(self) -> [SecretKeys; 3] {
        let [late, early] = match self {
            Self::Peer => [
                ["peer-ca.crt", "peer.crt", "peer.key"],
                ["peer-ca-crt.pem", "peer-crt.pem", "peer-key.pem"],
            ],
            Self::Server => [
                ["server-ca.crt", "server.crt", "server.key"],
                ["client-ca-crt.pem", "client-crt.pem", "client-key.pem"],
            ],
            Self::Operator => [
                ["etcd-client-ca.crt", "etcd-client.crt", "etcd-client.key"],
                ["etcd-ca-crt.pem", "etcd-crt.pem", "etcd-key.pem"],
            ],
        };
        let keys = |[ca_bundle, certificate, key]: [&'static str; 3]| SecretKeys {
            ca_bundle,
            certificate,
            key,
        };
        [keys(late), keys(early), STANDARD_KEYS]
    }
}

impl TlsSecret {
    /// A Secret that this operator has written.
    pub fn made(secret: String, has_client_pair: bool) -> Self {
        Self { secret, keys: STANDARD_KEYS, has_client_pair }
    }

    /// Each key of the Secret with the name of its file in a pod.
    pub fn files(&self) -> Vec<(&'static str, &'static str)> {
        let pair = CLIENT_PAIR.into_iter().filter(|_| self.has_client_pair);
        [
            (self.keys.ca_bundle, STANDARD_KEYS.ca_bundle),
            (self.keys.certificate, STANDARD_KEYS.certificate),
            (self.keys.key, STANDARD_KEYS.key),
        ]
        .into_iter()
        .chain(pair.map(|name| (name, name)))
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names are from the 2017 operator's documentation (`doc/user/cluster_tls.md`), of its first and its last
    /// releases.
    #[test]
    fn secrets_of_the_2017_operator_are_read_under_their_names() {
        for (role, early, late) in [
            (
                CertificateRole::Peer,
                "peer-ca-crt.pem peer-crt.pem peer-key.pem",
                "peer-ca.crt peer.crt peer.key",
            ),
            (
                CertificateRole::Server,
                "client-ca-crt.pem client-crt.pem client-key.pem",
                "server-ca.crt server.crt server.key",
            ),
            (
                CertificateRole::Operator,
                "etcd-ca-crt.pem etcd-crt.pem etcd-key.pem",
                "etcd-client-ca.crt etcd-client.crt etcd-client.key",
            ),
        ] {
            let known = role.families().map(|it| [it.ca_bundle, it.certificate, it.key].join(" "));
            assert_eq!(known, [late, early, "ca.crt tls.crt tls.key"]);
        }
    }
}
