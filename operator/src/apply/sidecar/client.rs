//! The clients of a cluster's sidecar and of its restore server, and the Secrets that they need.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use api::names::{annotations, objects, ports};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::Deployment;
use kube::runtime::reflector::ObjectRef;

use crate::apply::sidecar::BackupContext;
use crate::apply::sidecar::memory::CachedSecrets;
use crate::certificates::secrets;
use crate::certificates::sidecar_secrets::{ClientCertificate, SidecarSecrets};
use crate::clock;
use crate::error::Error;
use crate::k8s::cache::{Cache, Cached};
use crate::k8s::owner::is_owned;
use crate::pace::Pace;
use crate::sidecar::client::{self, SidecarClient};
use crate::sidecar::watch::{SidecarPods, SidecarReport};
use crate::spec::backup::ValidatedBackup;

/// How long the content of the Secrets is cached, since no watch sees them.
const CACHED_FOR: SignedDuration = SignedDuration::from_mins(5);
/// The same while backups fail, or before a restore: a user may be correcting the credentials.
const CACHED_FOR_WHILE_FAILING: SignedDuration = SignedDuration::from_secs(10);
/// How often the Secret with the encryption keys is looked for. No backup can be restored without it.
const KEY_CHECK_INTERVAL: SignedDuration = SignedDuration::from_secs(50);

impl BackupContext<'_> {
    /// The backups with the credentials of their store. Creates and renews the Secrets of the sidecar.
    pub async fn with_access(&self, backup: &ValidatedBackup) -> Result<ValidatedBackup, Error> {
        let is_failing = self.memory.watches.is_failing(&self.cluster.uid);
        let cached_for =
            if is_failing { CACHED_FOR_WHILE_FAILING } else { Pace::now().stretch(CACHED_FOR) };
        self.with_access_within(backup, cached_for).await
    }

    /// The same for the backups of a restore.
    pub async fn with_restore_access(
        &self,
        place: &ValidatedBackup,
    ) -> Result<ValidatedBackup, Error> {
        self.with_access_within(place, CACHED_FOR_WHILE_FAILING).await
    }

    /// The same from the cache, however old that is.
    pub fn with_cached_access(&self, place: &ValidatedBackup) -> Option<ValidatedBackup> {
        let known = self.memory.secrets(&self.cluster.uid)?;
        let access = known.access(place)?.clone();
        Some(ValidatedBackup { access, ..place.clone() })
    }

    async fn with_access_within(
        &self,
        backup: &ValidatedBackup,
        cached_for: SignedDuration,
    ) -> Result<ValidatedBackup, Error> {
        let (now, uid) = (clock::now(), &self.cluster.uid);
        let with = |access| ValidatedBackup { access, ..backup.clone() };
        let known = self.memory.secrets(uid);
        if let Some(known) = &known
            && let Some(access) = known.access(backup)
            && now.duration_since(known.at) < cached_for
            && Box::pin(self.still_has_key(backup, known, now)).await?
        {
            return Ok(with(access.clone()));
        }
        let secrets = SidecarSecrets::new(self.client, self.cluster);
        let defaults = &self.memory.defaults;
        let ready = secrets.ensure(backup, &defaults.namespace, defaults.proxy.as_ref(), now);
        let ready = Box::pin(ready).await?;
        let is_same = |known: &CachedSecrets| known.identity == ready.identity;
        let clients = known.filter(is_same).map_or_default(|known| known.clients);
        let found = Some(with(ready.access.clone()));
        let identity = ready.identity;
        let read = CachedSecrets { at: now, key_seen: now, found, identity, clients };
        self.memory.set_secrets(uid, read);
        Ok(with(ready.access))
    }

    /// False if the Secret with the encryption keys has been deleted since it was read.
    async fn still_has_key(
        &self,
        backup: &ValidatedBackup,
        known: &CachedSecrets,
        now: Timestamp,
    ) -> Result<bool, Error> {
        let Some(key) = &backup.key else { return Ok(true) };
        if now.duration_since(known.key_seen) < Pace::now().stretch(KEY_CHECK_INTERVAL) {
            return Ok(true);
        }
        let secret = secrets::read(self.client, &self.cluster.name.namespace, &key.name).await?;
        if secret.is_some() {
            let seen = CachedSecrets { key_seen: now, ..known.clone() };
            self.memory.set_secrets(&self.cluster.uid, seen);
        }
        Ok(secret.is_some())
    }

    /// What the sidecar reported last. Starts to watch the sidecar once it has an address and a certificate.
    pub async fn watch(&self) -> Result<SidecarReport, Error> {
        let Some(client) = self.any_sidecar().await? else { return Ok(SidecarReport::default()) };
        let name = objects::backup_sidecar(&self.cluster.name.name);
        let pods = self.cached(&self.caches.deployments, &name).and_then(|it| pods_of(&it));
        let mut pods = SidecarPods { is_outdated: self.is_outdated(), ..pods.unwrap_or_default() };
        pods.config.take_if(|_| self.has_outdated_template());
        Ok(self.memory.watches.watch(&self.key(), &self.cluster.uid, &client, pods))
    }

    /// The client of the cluster's own sidecar; `None` while it has no address or no certificate, or is outdated.
    pub async fn sidecar(&self) -> Result<Option<Arc<SidecarClient>>, Error> {
        if self.is_outdated() {
            return Ok(None);
        }
        self.any_sidecar().await
    }

    async fn any_sidecar(&self) -> Result<Option<Arc<SidecarClient>>, Error> {
        let name = &self.cluster.name;
        let host = objects::backup_sidecar_host(&name.name, &name.namespace);
        self.client_of(&objects::backup_sidecar(&name.name), host).await
    }

    /// The client of the restore server; `None` while it has no address or no certificate.
    pub async fn restore_server(&self) -> Result<Option<Arc<SidecarClient>>, Error> {
        let name = &self.cluster.name;
        let host = objects::restore_reader_host(&name.name, &name.namespace);
        self.client_of(&objects::restore_reader(&name.name), host).await
    }

    async fn client_of(
        &self,
        service: &str,
        host: String,
    ) -> Result<Option<Arc<SidecarClient>>, Error> {
        let Some(address) = self.address(service) else { return Ok(None) };
        let Some(mut known) = self.secrets().await? else { return Ok(None) };
        if let Some((same, client)) = known.clients.get(&host)
            && *same == address
        {
            return Ok(Some(Arc::clone(client)));
        }
        let ClientCertificate { trusted, own } = &known.identity;
        let client = client::connect(address, &host, trusted, own)
            .map_err(Error::sidecar("preparing to call it"))?;
        let client = Arc::new(client);
        known.clients.insert(host, (address, Arc::clone(&client)));
        self.memory.set_secrets(&self.cluster.uid, known);
        Ok(Some(client))
    }

    /// The Secrets from the cache. Without them, the client certificate is read.
    async fn secrets(&self) -> Result<Option<CachedSecrets>, Error> {
        if let Some(known) = self.memory.secrets(&self.cluster.uid) {
            return Ok(Some(known));
        }
        let identity = SidecarSecrets::new(self.client, self.cluster).identity().await?;
        Ok(identity.map(|identity| CachedSecrets::new(identity, clock::now())))
    }

    fn address(&self, service: &str) -> Option<SocketAddr> {
        let service = self.cached(&self.caches.services, service)?;
        let ip: IpAddr = service.spec.as_ref()?.cluster_ip.as_deref()?.parse().ok()?;
        Some(SocketAddr::new(ip, ports::SIDECAR))
    }

    /// The object of this name, if the cluster owns it.
    pub fn cached<K: Cached>(&self, cache: &Cache<K>, name: &str) -> Option<Arc<K>> {
        let there = cache.get(&ObjectRef::new(name).within(&self.cluster.name.namespace))?;
        is_owned(there.meta(), &self.cluster.uid).then_some(there)
    }
}

fn pods_of(deployment: &Deployment) -> Option<SidecarPods> {
    let status = deployment.status.as_ref()?;
    let is_available = status.available_replicas.unwrap_or_default() > 0;
    let is_rolled_out = is_available
        && status.observed_generation == deployment.metadata.generation
        && status.replicas == status.updated_replicas;
    let template = deployment.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref());
    let config = template.and_then(|it| it.annotations.as_ref()?.get(annotations::CONFIG_HASH));
    let config = config.filter(|_| is_rolled_out).cloned();
    Some(SidecarPods { is_available, config, is_outdated: false })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_configuration_is_known_only_when_no_old_pod_can_answer() {
        for (observed, replicas, available, expected) in
            [(1, 1, 1, None), (2, 2, 1, None), (2, 1, 0, None), (2, 1, 1, Some("new"))]
        {
            let deployment = json!({
                "metadata": {"generation": 2},
                "spec": {"selector": {}, "template": {"metadata": {"annotations": {annotations::CONFIG_HASH: "new"}}}},
                "status": {"observedGeneration": observed, "replicas": replicas, "updatedReplicas": 1,
                           "availableReplicas": available},
            });
            let pods = pods_of(&from_value(deployment).unwrap()).unwrap();
            assert_eq!(pods.config.as_deref(), expected);
        }
    }
}
