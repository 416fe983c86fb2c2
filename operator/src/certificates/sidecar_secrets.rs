//! The Secrets of a cluster's backup sidecar: its certificate, the operator's client certificate for it, and copied
//! credentials of the store and of its proxy.
//!
//! Secrets are not watched. So they are read whenever backups are reconciled, and every few minutes.

#[cfg(test)]
pub(crate) mod tests;

use api::names::objects;
use encryption::Keys;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Client, ResourceExt};

use crate::certificates::ca_secrets;
use crate::certificates::secrets::{self, CURRENT, OPAQUE, SecretStore, TRUSTED, pair, text};
use crate::certificates::x509::CertifiedKey;
use crate::certificates::x509::ca::CertificateAuthority;
use crate::certificates::x509::leaf::{CertificateRequest, LIFE, Purpose};
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::k8s::owner::is_owned;
use crate::resources::sidecar::proxy::{URL_KEY, uses_bucket};
use crate::spec::backup::{Credentials, KeySecret, ValidatedBackup};
use crate::spec::backup_defaults::DefaultBucket;
use crate::spec::pod_template::hash;
use crate::spec::store_access::{CaSource, CredentialKeys, CredentialsFormat, Data, StoreAccess};
use crate::spec::store_proxy::StoreProxy;
use crate::spec::{Effective, store_access};

/// The operator's certificate for calls to a sidecar.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    /// Certificates of the CAs that may sign the sidecar's certificate.
    pub trusted: String,
    pub own: CertifiedKey,
}

pub struct ReadySecrets {
    /// For calls to the sidecar.
    pub identity: ClientCertificate,
    /// For the sidecar's access to the store.
    pub access: StoreAccess,
}

pub struct SidecarSecrets<'a> {
    client: &'a Client,
    store: SecretStore<'a>,
    cluster: &'a Effective,
}

impl<'a> SidecarSecrets<'a> {
    pub fn new(client: &'a Client, cluster: &'a Effective) -> Self {
        Self { client, store: SecretStore::new(client, cluster), cluster }
    }

    pub async fn ensure(
        &self,
        backup: &ValidatedBackup,
        operators: &str,
        proxy: Option<&StoreProxy>,
        now: Timestamp,
    ) -> Result<ReadySecrets, Error> {
        let (credentials, data) = self.credentials(&backup.credentials, operators).await?;
        let (ca, trusted) = self.ca(backup.ca.as_ref()).await?;
        let (mut copy, mut more) = (None, Vec::new());
        let mut values = Vec::new();
        let mut note = |keys: Option<&CredentialKeys>, data: &Data, trusted: Option<ByteString>| {
            values.push(keys.map(|keys| keys.values(data)));
            more.push(format!(" {:?} {trusted:?}", keys.map(|keys| keys.settings(data))));
        };
        note(credentials.as_ref(), &data, trusted);
        if let Some(store) = &backup.copy {
            let (credentials, data) = self.credentials(&store.credentials, operators).await?;
            let (ca, trusted) = self.ca(store.ca.as_ref()).await?;
            note(credentials.as_ref(), &data, trusted);
            copy = Some(Box::new(StoreAccess { credentials, ca, ..StoreAccess::default() }));
        }
        if let Some(key) = &backup.key {
            more.push(format!(" {:?}", self.keys(key).await?));
        }
        if let Some(proxy) = proxy.filter(|it| it.has_login() && uses_bucket(backup)) {
            let data = [(URL_KEY.to_owned(), ByteString(proxy.url.clone().into_bytes()))];
            self.write(&objects::backup_proxy(&self.cluster.name.name), data.into()).await?;
            more.push(format!(" {}", proxy.url));
        }
        let operator_ca = ca_secrets::of_sidecars(self.client, operators, now).await?;
        // The hash is an annotation. Without a key that only the operator has, a short password could be guessed from it.
        let key = operator_ca.current.key.expose();
        let is_given = credentials.is_some() || ca.is_some() || more.len() > 1;
        let settings = format!("{key}{}", more.concat());
        let version = is_given.then(|| hash(&format!("{settings} {values:?}")));
        let settings_version = is_given.then(|| hash(&settings));
        let access = StoreAccess { version, settings_version, credentials, ca, copy };
        let name = &self.cluster.name.name;
        let server = server_certificate(self.cluster);
        self.certificate(&operator_ca, &objects::backup_server_tls(name), server, now).await?;
        let (client, secret) = (client_certificate(self.cluster), objects::backup_client_tls(name));
        let own = self.certificate(&operator_ca, &secret, client, now).await?;
        let identity = ClientCertificate { trusted: operator_ca.trusted, own };
        Ok(ReadySecrets { identity, access })
    }

    pub async fn ensure_reader(&self, operators: &str, now: Timestamp) -> Result<(), Error> {
        let operator_ca = ca_secrets::of_sidecars(self.client, operators, now).await?;
        let name = &self.cluster.name;
        let host = objects::restore_reader_host(&name.name, &name.namespace);
        let common_name = objects::restore_reader(&name.name);
        let request =
            CertificateRequest { common_name, names: vec![host], purpose: Purpose::Server };
        let secret = objects::restore_reader_tls(&name.name);
        self.certificate(&operator_ca, &secret, request, now).await.map(drop)
    }

    pub async fn remove_reader(&self) -> Result<(), Error> {
        self.store.delete(&objects::restore_reader_tls(&self.cluster.name.name)).await
    }

    /// Reads the operator's client certificate, and writes nothing.
    pub async fn identity(&self) -> Result<Option<ClientCertificate>, Error> {
        let name = objects::backup_client_tls(&self.cluster.name.name);
        let secret = self.store.get(&name).await?;
        let secret = secret.filter(|secret| is_owned(&secret.metadata, &self.cluster.uid));
        Ok(secret.and_then(|secret| {
            let (trusted, own) = (text(&secret, TRUSTED)?, pair(&secret, CURRENT)?);
            Some(ClientCertificate { trusted, own })
        }))
    }

    /// Deletes the sidecar's Secrets. The user's own stay.
    pub async fn remove(&self) -> Result<(), Error> {
        let name = &self.cluster.name.name;
        for secret in [
            objects::backup_server_tls(name),
            objects::backup_client_tls(name),
            objects::backup_credentials(name),
            objects::backup_proxy(name),
        ] {
            self.store.delete(&secret).await?;
        }
        Ok(())
    }

    async fn certificate(
        &self,
        operator_ca: &CertificateAuthority,
        name: &str,
        request: CertificateRequest,
        now: Timestamp,
    ) -> Result<CertifiedKey, Error> {
        let requests = [(CURRENT, request)];
        let secret =
            ca_secrets::certificates(&self.store, name, operator_ca, &requests, LIFE, now).await?;
        pair(&secret, CURRENT).ok_or(Error::Conflict { what: "writing a certificate" })
    }

    /// Finds the store's credentials: their keys, and the data of their Secret. A Secret that the operator's flags name is
    /// copied into the cluster's namespace first.
    async fn credentials(
        &self,
        credentials: &Credentials,
        operators: &str,
    ) -> Result<(Option<CredentialKeys>, Data), Error> {
        let (secret, form) = match credentials {
            Credentials::None => return Ok((None, Data::new())),
            Credentials::Own { secret, form } => {
                (self.named(secret, "for the store's credentials").await?, *form)
            }
            Credentials::Operators(bucket) => {
                (self.copied(bucket, operators).await?, CredentialsFormat::Aws)
            }
        };
        let (name, data) = (secret.name_any(), secret.data.unwrap_or_default());
        let keys = store_access::credentials(&name, &data, form)
            .map_err(|why| Error::Unusable { kind: "Secret", name, why })?;
        Ok((Some(keys), data))
    }

    /// Finds the CAs of the store: their key, and its value.
    async fn ca(
        &self,
        source: Option<&CaSource>,
    ) -> Result<(Option<(CaSource, String)>, Option<ByteString>), Error> {
        const FOR: &str = "for the store's CA";
        let Some(source) = source else { return Ok((None, None)) };
        let (kind, name, mut data) = match source {
            CaSource::Secret(name) => {
                ("Secret", name, self.named(name, FOR).await?.data.unwrap_or_default())
            }
            CaSource::ConfigMap(name) => {
                let maps = Objects::<ConfigMap>::new(self.client, &self.cluster.name.namespace);
                let map = maps.get(name, "reading the store's CA").await?;
                let map = map.ok_or_else(|| self.missing("ConfigMap", name, FOR))?;
                let texts = map.data.unwrap_or_default().into_iter();
                let data = texts.map(|(key, text)| (key, ByteString(text.into_bytes())));
                ("ConfigMap", name, data.collect())
            }
        };
        let key = store_access::ca(&data).map_err(|why| Error::Unusable {
            kind,
            name: name.clone(),
            why,
        })?;
        let trusted = data.remove(&key);
        Ok((Some((source.clone(), key)), trusted))
    }

    /// Reads the key file of encrypted backups. The operator's own Secret is created if it is missing, and never changed.
    async fn keys(&self, key: &KeySecret) -> Result<Keys, Error> {
        let missing = |problem: String| Error::KeyMissing { name: key.name.clone(), problem };
        let secret = match self.store.get(&key.name).await? {
            Some(secret) => secret,
            None if key.is_generated => {
                let data =
                    [(objects::KEY_FILE.to_owned(), ByteString(Keys::generate().into_bytes()))];
                self.store.create_for_good(&key.name, OPAQUE, data.into()).await?
            }
            None => {
                let remedy = format!(
                    "kubectl -n {} create secret generic {} --from-file={}",
                    self.cluster.name.namespace,
                    key.name,
                    objects::KEY_FILE
                );
                return Err(missing(format!("is missing; create it with `{remedy}`")));
            }
        };
        let file = secret.data.unwrap_or_default().remove(objects::KEY_FILE);
        let file = file.ok_or_else(|| {
            missing(format!("has no {}; add the key file under that name", objects::KEY_FILE))
        })?;
        Keys::parse(objects::KEY_FILE, &file.0)
            .map_err(|error| missing(format!("cannot be used: {error}")))
    }

    /// Reads a Secret that the spec names.
    async fn named(&self, secret: &str, purpose: &str) -> Result<Secret, Error> {
        let there = self.store.get(secret).await?;
        there.ok_or_else(|| self.missing("Secret", secret, purpose))
    }

    fn missing(&self, kind: &'static str, name: &str, purpose: &str) -> Error {
        let namespace = &self.cluster.name.namespace;
        let remedy = format!("the spec names it {purpose}: create it in the namespace {namespace}");
        Error::Missing { kind, name: name.to_owned(), remedy }
    }

    /// Copies the credentials of the operator's flags.
    async fn copied(&self, bucket: &DefaultBucket, operators: &str) -> Result<Secret, Error> {
        let data = self.flags(bucket, operators).await?;
        self.write(&objects::backup_credentials(&self.cluster.name.name), data).await
    }

    async fn write(&self, name: &str, data: Data) -> Result<Secret, Error> {
        match self.store.owned(name).await? {
            Some(there) if there.data.as_ref() == Some(&data) => Ok(there),
            there => self.store.write(name, OPAQUE, data, there.as_ref()).await,
        }
    }

    /// Reads the Secret and the `ConfigMap` that the operator's flags name.
    async fn flags(&self, bucket: &DefaultBucket, operators: &str) -> Result<Data, Error> {
        let missing = |kind, name: &str, key| Error::Missing {
            kind,
            name: name.to_owned(),
            remedy: format!(
                "the operator's flags name it: create it in the namespace {operators}, with the \
                 key {key}"
            ),
        };
        let secret = secrets::read(self.client, operators, &bucket.secret).await?;
        let maps = Objects::<ConfigMap>::new(self.client, operators);
        let map = maps.get(&bucket.config, "reading the store's configuration").await?;
        let credentials = secret.and_then(|secret| secret.data?.remove("credentials"));
        let config = map.and_then(|map| map.data?.remove("config"));
        let credentials =
            credentials.ok_or_else(|| missing("Secret", &bucket.secret, "credentials"))?;
        let config = config.ok_or_else(|| missing("ConfigMap", &bucket.config, "config"))?;
        let config = ByteString(config.into_bytes());
        Ok([("credentials".to_owned(), credentials), ("config".to_owned(), config)].into())
    }
}

fn server_certificate(cluster: &Effective) -> CertificateRequest {
    let (name, namespace) = (&cluster.name.name, &cluster.name.namespace);
    let service = objects::backup_sidecar(name);
    let host = objects::backup_sidecar_host(name, namespace);
    let short = format!("{service}.{namespace}");
    CertificateRequest {
        common_name: service.clone(),
        names: vec![host, short, service],
        purpose: Purpose::Server,
    }
}

/// The sidecar of a cluster serves only a client with this name.
fn client_certificate(cluster: &Effective) -> CertificateRequest {
    let host = objects::backup_client_host(&cluster.name.name, &cluster.name.namespace);
    CertificateRequest { common_name: host.clone(), names: vec![host], purpose: Purpose::Client }
}
