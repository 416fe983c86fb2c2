//! The only reader and writer of Secrets.
//!
//! Secrets are read one by one, and neither listed nor watched: a role that may list Secrets may read all of them.

use std::collections::BTreeMap;

use api::names::{labels, objects};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Client, Resource, ResourceExt};
use serde_json::json;
use telemetry::Secret as Redacted;

use crate::certificates::x509::CertifiedKey;
use crate::error::{CertificateError, Error};
use crate::k8s::delete::remove;
use crate::k8s::objects::Objects;
use crate::k8s::owner::{expect_version, is_orphan, is_owned};
use crate::resources;
use crate::resources::owner::{is_garbage, owned_by};
use crate::spec::Spec;
use crate::spec::store_access::Data;
use crate::spec::tls::{CertificateRole, SecretKeys};

/// Key of the certificates that are trusted.
pub const TRUSTED: &str = "ca.crt";
/// Keys of a certificate and its private key.
pub const CURRENT: PairKeys = ("tls.crt", "tls.key");
/// Keys of the certificate for clients of etcd's JSON API.
pub const GATEWAY: PairKeys = ("gateway.crt", "gateway.key");
/// Keys of a CA's successor.
pub const NEXT: PairKeys = ("next.crt", "next.key");
pub const TLS: &str = "kubernetes.io/tls";
pub const BASIC_AUTH: &str = "kubernetes.io/basic-auth";
/// The type of all other Secrets.
pub const OPAQUE: &str = "Opaque";

pub type PairKeys = (&'static str, &'static str);

#[derive(Clone, PartialEq, Eq)]
pub struct SecretContent {
    pub secret: String,
    pub keys: SecretKeys,
    /// Certificates of the trusted CAs, as PEM.
    pub ca_bundle: String,
    /// The certificate and its intermediates, as PEM.
    pub certificate: String,
    /// The private key, as PEM.
    pub key: Redacted<String>,
}

impl SecretContent {
    /// Finds the certificate under any of the [known names](CertificateRole::families). The error says which keys
    /// are missing.
    pub fn find(name: &str, secret: &Secret, role: CertificateRole) -> Result<Self, String> {
        let has = |key: &str| secret.data.as_ref().is_some_and(|data| data.contains_key(key));
        let missing = |keys: &SecretKeys| {
            let all = [keys.ca_bundle, keys.certificate, keys.key];
            all.into_iter().filter(|key| !has(key)).collect::<Vec<_>>()
        };
        let families = role.families();
        let mut ranked: Vec<_> = families.iter().map(|keys| (missing(keys), *keys)).collect();
        ranked.sort_by_key(|(missing, _)| missing.len());
        match ranked.into_iter().next() {
            Some((none, keys)) if none.is_empty() => {
                let read = |key| text(secret, key).unwrap_or_default();
                Ok(Self {
                    secret: name.to_owned(),
                    keys,
                    ca_bundle: read(keys.ca_bundle),
                    certificate: read(keys.certificate),
                    key: Redacted::new(read(keys.key)),
                })
            }
            Some((some, _)) if some.len() < 3 => {
                Err(format!("Secret {name} lacks {}: add it", some.join(" and ")))
            }
            _ => {
                let [late, ..] = families;
                Err(format!(
                    "Secret {name} has no certificate under a known key: it needs {}, {} and {}",
                    late.certificate, late.key, late.ca_bundle
                ))
            }
        }
    }
}

#[derive(Clone, Copy)]
pub struct SecretStore<'a> {
    client: &'a Client,
    cluster: &'a Spec,
}

impl<'a> SecretStore<'a> {
    pub fn new(client: &'a Client, cluster: &'a Spec) -> Self {
        Self { client, cluster }
    }

    /// Reads a Secret of any owner.
    pub async fn get(&self, name: &str) -> Result<Option<Secret>, Error> {
        read(self.client, &self.cluster.name.namespace, name).await
    }

    /// Reads a Secret of the cluster, see [`Self::claim`].
    pub async fn owned(&self, name: &str) -> Result<Option<Secret>, Error> {
        let Some(there) = self.get(name).await? else { return Ok(None) };
        self.claim(name, there).await.map(Some)
    }

    /// Refuses a Secret of another owner, and takes over one that an earlier cluster of the name has left. Adds or
    /// removes the owner reference, as [`Self::outlives`] says. Nothing is changed for a cluster that is paused.
    pub async fn claim(&self, name: &str, there: Secret) -> Result<Secret, Error> {
        let (meta, cluster) = (&there.metadata, self.cluster);
        let has_owner = is_owned(meta, &cluster.uid);
        if !has_owner && !is_orphan(meta, &cluster.name.name) {
            let what = "waiting until the Secret of an earlier cluster is deleted";
            let clash = Error::Clash { kind: "Secret", name: name.to_owned() };
            return Err(if is_garbage(meta, cluster) { Error::Conflict { what } } else { clash });
        }
        let metadata = match (self.outlives(name), has_owner) {
            _ if cluster.desired.paused => return Ok(there),
            (false, true) => return Ok(there),
            (true, false) if self.is_labelled(&there) => return Ok(there),
            (false, false) => owned_by(cluster),
            (true, _) => {
                let labels = json!({labels::CLUSTER_UID: cluster.uid, labels::INSTANCE: null});
                json!({"labels": labels, "ownerReferences": null})
            }
        };
        let change = json!({"metadata": metadata});
        self.objects().patch_unchanged(&there, change, "setting the owner of a Secret").await
    }

    /// Whether the Secret has this cluster's UID, and not that of an earlier cluster of the name.
    pub fn is_labelled(&self, secret: &Secret) -> bool {
        secret.labels().get(labels::CLUSTER_UID) == Some(&self.cluster.uid)
    }

    /// Whether this Secret stays when the cluster is deleted. Clients depend on the CA and on their passwords, so these
    /// last as long as the data from which the cluster can be created again.
    fn outlives(&self, name: &str) -> bool {
        let of_clients = [objects::client_ca, objects::connection, objects::users];
        self.cluster.keeps_data && of_clients.iter().any(|of| of(&self.cluster.name.name) == name)
    }

    /// Writes a Secret of the cluster over `there`, the one that [`Self::owned`] has read. A Secret that has changed
    /// since is a conflict.
    pub async fn write(
        &self,
        name: &str,
        type_: &str,
        data: Data,
        there: Option<&Secret>,
    ) -> Result<Secret, Error> {
        let wanted = secret(self.cluster, name, type_, data);
        let mut wanted = if self.outlives(name) { without_owner(wanted) } else { wanted };
        expect_version(wanted.meta_mut(), there.map(Resource::meta));
        self.objects().apply(&wanted, "applying a Secret").await
    }

    /// Like [`Self::write`] for an opaque Secret, and removes the `optional` keys that `data` lacks. Applying does not
    /// remove a key that another field manager has written, as kubectl has in a Secret that was exported from a backup.
    pub async fn write_exactly(
        &self,
        name: &str,
        data: Data,
        optional: &[&str],
        there: Option<&Secret>,
    ) -> Result<Secret, Error> {
        let keys = there.and_then(|there| there.data.as_ref()).into_iter().flat_map(Data::keys);
        let unwanted: Vec<_> = keys
            .filter(|key| optional.contains(&key.as_str()) && !data.contains_key(*key))
            .collect();
        let Some(there) = there.filter(|_| !unwanted.is_empty()) else {
            return self.write(name, OPAQUE, data, there).await;
        };
        let mut change: BTreeMap<_, _> = data.iter().map(|(key, it)| (key, Some(it))).collect();
        change.extend(unwanted.into_iter().map(|key| (key, None)));
        self.objects().patch_unchanged(there, json!({"data": change}), "changing a Secret").await
    }

    pub async fn create_for_good(
        &self,
        name: &str,
        type_: &str,
        data: Data,
    ) -> Result<Secret, Error> {
        let mut wanted = without_owner(secret(self.cluster, name, type_, data));
        expect_version(wanted.meta_mut(), None);
        self.objects().apply(&wanted, "applying a Secret").await
    }

    /// Deletes a Secret if the cluster owns it.
    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        let cluster = self.cluster;
        remove::<Secret>(self.client, &cluster.name.namespace, &cluster.uid, name).await
    }

    fn objects(&self) -> Objects<Secret> {
        Objects::new(self.client, &self.cluster.name.namespace)
    }
}

pub fn secret(cluster: &Spec, name: &str, type_: &str, data: Data) -> Secret {
    Secret {
        metadata: resources::metadata(cluster, name.to_owned()),
        type_: Some(type_.to_owned()),
        data: Some(data),
        ..Secret::default()
    }
}

fn without_owner(mut secret: Secret) -> Secret {
    secret.metadata.owner_references = None;
    secret.metadata.labels = secret.metadata.labels.map(labels::without_owner);
    secret
}

/// Reads a Secret of any owner.
pub async fn read(client: &Client, namespace: &str, name: &str) -> Result<Option<Secret>, Error> {
    Objects::new(client, namespace).get(name, "reading a Secret").await
}

/// Writes a Secret of the operator itself over `there`, the one that was read. A Secret that has changed since is a
/// conflict. The Secret is replaced as a whole, since the operator's role has no `patch` in this namespace.
pub async fn replace(
    client: &Client,
    namespace: &str,
    name: &str,
    data: Data,
    there: Option<Secret>,
) -> Result<Secret, Error> {
    let secrets = Objects::new(client, namespace);
    let is_new = there.is_none();
    let before = there.unwrap_or_default();
    let wanted = Secret {
        metadata: ObjectMeta { name: Some(name.to_owned()), ..before.metadata },
        type_: before.type_.or(Some(OPAQUE.into())),
        data: Some(data),
        ..Secret::default()
    };
    if is_new {
        secrets.create(&wanted, "creating a Secret").await
    } else {
        secrets.replace(&wanted, "replacing a Secret").await
    }
}

/// A random password of 32 characters.
pub fn new_password() -> Result<String, Error> {
    let mut bytes = [0; 16];
    let random = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    random.fill(&mut bytes).map_err(|_| CertificateError::Make(rcgen::Error::RingUnspecified))?;
    Ok(format!("{:032x}", u128::from_ne_bytes(bytes)))
}

pub fn text(secret: &Secret, key: &str) -> Option<String> {
    let bytes = secret.data.as_ref()?.get(key)?;
    String::from_utf8(bytes.0.clone()).ok()
}

pub fn pair(secret: &Secret, (certificate, key): PairKeys) -> Option<CertifiedKey> {
    Some(CertifiedKey {
        certificate: text(secret, certificate)?,
        key: Redacted::new(text(secret, key)?),
    })
}

pub fn data<'a>(
    trusted: &str,
    pairs: impl IntoIterator<Item = (PairKeys, &'a CertifiedKey)>,
) -> Data {
    let value = |text: &str| ByteString(text.as_bytes().to_vec());
    let pairs = pairs.into_iter().flat_map(|((certificate, key), pair)| {
        [(certificate, value(&pair.certificate)), (key, value(pair.key.expose()))]
    });
    let all = std::iter::once((TRUSTED, value(trusted))).chain(pairs);
    all.map(|(key, value)| (key.to_owned(), value)).collect()
}
