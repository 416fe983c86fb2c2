//! What the operator's sidecar attaches to an encrypted backup, so that the Cluster can be rebuilt from the store.
//!
//! The version of etcd is not among the files, because the signed manifest has it.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::names::{labels, objects};
use crate::resources::cluster::ClusterSpec;

/// The attachment with the Cluster's `spec`, as JSON.
pub const SPEC: &str = "cluster/spec.json";

/// The folder of the attachments that hold Secrets.
pub const SECRETS: &str = "secrets";

/// The only entry of the Secret with the declared users. It is a JSON object, whose `version` changes with it.
pub const USERS: &str = "users.json";

const USER: [&str; 2] = ["username", "password"];
/// `ca.crt` has every CA that is trusted. `retired.crt` is there only while a leaked CA is being replaced.
const CA: [&str; 6] = ["ca.crt", "tls.crt", "tls.key", "next.crt", "next.key", "retired.crt"];
const CONNECTION: [&str; 8] =
    ["endpoints", "ca.crt", "tls.crt", "tls.key", "gateway.crt", "gateway.key", USER[0], USER[1]];
/// The entry of the JWT key may have a longer name than an attachment.
const JWT_FILE: &str = "key";

/// A Secret that `includeSecrets` saves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SavedSecret {
    /// The CA of clients and servers, with `TLS.auto`.
    ClientCa,
    /// The password of etcd's user root.
    Root,
    /// What applications connect with.
    Connection,
    /// The key that signs JSON Web Tokens.
    Jwt,
    /// The names and passwords of the users in `spec.auth.users`.
    Users,
}

impl SavedSecret {
    /// All of them.
    pub const ALL: [Self; 5] =
        [Self::ClientCa, Self::Root, Self::Connection, Self::Jwt, Self::Users];

    /// The Secret's name. `None` if a cluster with this spec has no such Secret.
    pub fn name(self, cluster: &str, spec: &ClusterSpec) -> Option<String> {
        match self {
            Self::ClientCa => {
                spec.enabled_tls()?.auto.as_ref().map(|_| objects::client_ca(cluster))
            }
            Self::Root => {
                let named = spec.auth.as_ref().and_then(|auth| auth.root_secret.clone());
                Some(named.unwrap_or_else(|| objects::root_secret(cluster)))
            }
            Self::Connection => Some(objects::connection(cluster)),
            Self::Users => Some(objects::users(cluster)),
            Self::Jwt => Some(spec.etcd.as_ref()?.jwt.as_ref()?.key_secret.clone()),
        }
    }

    /// The names of its attachments, such as `secrets/root/password`. A backup has those whose entries existed.
    pub fn attachments(self) -> Vec<String> {
        self.files().iter().map(|file| self.attachment(file)).collect()
    }

    /// The entries of the Secret, each with the name of its attachment.
    pub fn entries(self, spec: &ClusterSpec) -> Vec<(String, String)> {
        let jwt = spec.etcd.as_ref().and_then(|etcd| etcd.jwt.as_ref());
        let entry = |file: &str| match jwt {
            Some(jwt) if self == Self::Jwt => jwt.key().to_owned(),
            _ => file.to_owned(),
        };
        self.files().iter().map(|file| (entry(file), self.attachment(file))).collect()
    }

    /// The Secret in the form in which a new cluster takes it over, without a namespace. `read` returns an attachment
    /// by its name. `None` if the backup has nothing of this Secret.
    pub fn rebuild(
        self,
        cluster: &str,
        spec: &ClusterSpec,
        read: impl Fn(&str) -> Option<Vec<u8>>,
    ) -> Option<Secret> {
        let name = self.name(cluster, spec)?;
        let entries = self.entries(spec).into_iter();
        let data: BTreeMap<_, _> =
            entries.filter_map(|(entry, file)| Some((entry, ByteString(read(&file)?)))).collect();
        let is_generated = match self {
            Self::ClientCa | Self::Connection | Self::Users => true,
            Self::Root => name == objects::root_secret(cluster),
            Self::Jwt => false,
        };
        let type_ = if self == Self::Root { "kubernetes.io/basic-auth" } else { "Opaque" };
        (!data.is_empty()).then(|| Secret {
            metadata: ObjectMeta {
                name: Some(name),
                labels: is_generated.then(|| labels_of(cluster)),
                ..ObjectMeta::default()
            },
            type_: Some(type_.to_owned()),
            data: Some(data),
            ..Secret::default()
        })
    }

    fn files(self) -> &'static [&'static str] {
        match self {
            Self::ClientCa => &CA,
            Self::Root => &USER,
            Self::Connection => &CONNECTION,
            Self::Jwt => &[JWT_FILE],
            Self::Users => &[USERS],
        }
    }

    /// The name of the attachment with this entry.
    pub fn attachment(self, file: &str) -> String {
        let folder = match self {
            Self::ClientCa => "client-ca",
            Self::Root => "root",
            Self::Connection => "connection",
            Self::Jwt => "jwt",
            Self::Users => "users",
        };
        format!("{SECRETS}/{folder}/{file}")
    }
}

/// The labels by which the next cluster of this name takes over a Secret that has no owner.
pub fn labels_of(cluster: &str) -> BTreeMap<String, String> {
    let mut all = labels::without_owner(labels::of_cluster(cluster, ""));
    all.remove(labels::CLUSTER_UID);
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_get_the_names_and_entries_of_the_spec() {
        let spec = json!({
            "size": 3,
            "auth": {"rootSecret": "admin"},
            "etcd": {"jwt": {"keySecret": "tokens", "key": "signing.pem"}},
        });
        let spec: crate::resources::ClusterSpec = serde_json::from_value(spec).unwrap();
        let read = |name: &str| name.ends_with("key").then(|| name.as_bytes().to_vec());
        let [ca, root, connection, jwt, _] =
            SavedSecret::ALL.map(|it| it.rebuild("kv", &spec, read));
        assert_eq!((ca, root), (None, None));
        assert_eq!(SavedSecret::Root.name("kv", &spec).unwrap(), "admin");
        assert_eq!(connection.unwrap().metadata.labels, Some(labels_of("kv")));
        let jwt = jwt.unwrap();
        assert_eq!((jwt.metadata.name.unwrap(), jwt.metadata.labels), ("tokens".into(), None));
        assert_eq!(jwt.data.unwrap()["signing.pem"].0, b"secrets/jwt/key");
    }
}
