//! Creates, updates and deletes the backup sidecar of a cluster, and reads its reports.
//!
//! Nothing here deletes backups: their store and their `PersistentVolumeClaim` stay. The finalizer is added first and
//! removed last, so a cluster without it has none of these objects.

pub mod client;
#[cfg(test)]
mod key_tests;
pub mod memory;
pub mod pod;
pub mod release;
mod stranded;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;

use api::names::{finalizers, objects};
use api::resources::{Cluster, status::RestoreCause};
use api::sidecar_protocol::store_identity;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use kube::Client;
use kube::runtime::reflector::ObjectRef;
use planner::names::ClusterName;

use crate::apply::backup_objects::BackupObjects;
use crate::apply::backup_volume::{BackupClaim, kept_class, refused_size};
use crate::apply::objects::apply_one;
use crate::apply::sidecar::memory::BackupMemory;
use crate::certificates::sidecar_secrets::SidecarSecrets;
use crate::clock;
use crate::effective::volumes::unbound;
use crate::error::Error;
use crate::k8s::delete::remove;
use crate::k8s::finalizer;
use crate::k8s::watches::Caches;
use crate::observe::members::refused_sizes::RefusedSizes;
use crate::resources::sidecar::deployment::RestartTriggers;
use crate::resources::sidecar::mode::{IncludedSecret, SidecarMode};
use crate::resources::sidecar::{config, deployment, service};
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::sidecar::watch::{ClusterKey, SidecarReport};
use crate::spec::backup::{BackupVolume, ValidatedBackup};
use crate::spec::{Effective, backup};

pub struct BackupContext<'a> {
    pub client: &'a Client,
    pub caches: &'a Caches,
    pub memory: &'a BackupMemory,
    pub cluster: &'a Effective,
}

impl BackupContext<'_> {
    /// Reads the state of the backups. With `may_change`, creates and updates what they need. Errors are part of the
    /// state. Also returns the Cluster object, whose finalizers may have changed.
    pub async fn apply(
        &self,
        object: &Arc<Cluster>,
        may_change: bool,
        refusals: &mut RefusedSizes,
    ) -> (BackupState, Arc<Cluster>) {
        // The sidecar records where the data came from, which the status says only once the first restore has ended.
        let restore = object.status.as_ref().and_then(|status| status.restore.as_ref());
        let may_change = may_change && restore.is_none_or(|it| it.cause != RestoreCause::Manual);
        let policy = backup::validate(
            &self.cluster.held_encryption.applied_to(object),
            &self.memory.defaults,
        );
        let wanted = match policy {
            None => DesiredBackup::Nothing,
            Some(Err(problem)) => DesiredBackup::Invalid(problem),
            Some(Ok(backup)) => DesiredBackup::Valid(Box::new(backup)),
        };
        let changed = match &wanted {
            DesiredBackup::Nothing if may_change => self.remove(object).await,
            DesiredBackup::Valid(_) if may_change => self.add_finalizer(object).await,
            _ => Ok(None),
        };
        let (object, done) = match changed {
            Ok(changed) => (changed.map_or_else(|| Arc::clone(object), Arc::new), Ok(())),
            Err(error) => (Arc::clone(object), Err(error)),
        };
        let done = match (&wanted, done) {
            (DesiredBackup::Valid(backup), Ok(())) if may_change => {
                Box::pin(self.apply_objects(&object, backup, refusals)).await
            }
            (DesiredBackup::Valid(_), Ok(())) => self.check_unchanged(),
            (_, done) => done,
        };
        (Box::pin(self.state(&object, wanted, done, refusals)).await, object)
    }

    async fn state(
        &self,
        object: &Cluster,
        wanted: DesiredBackup,
        done: Result<(), Error>,
        refusals: &RefusedSizes,
    ) -> BackupState {
        let (seen, watched) = match &wanted {
            DesiredBackup::Nothing => (SidecarReport::default(), Ok(())),
            _ => match self.watch().await {
                Ok(seen) => (seen, Ok(())),
                Err(error) => (SidecarReport::default(), Err(error)),
            },
        };
        let (mut shortage, mut stranded, mut volume_lost) = (None, None, false);
        if let DesiredBackup::Valid(backup) = &wanted {
            let refused = self.update_backup_objects(backup, &seen).await;
            stranded = self.stranded(backup, &seen).await;
            let short = backup.volume.as_ref().and_then(|it| self.volume_shortage(it, refusals));
            let lost = self.backup_objects(backup, &seen).lost();
            volume_lost = lost.is_some();
            let all = [short, refused, lost, self.kept_release(&seen)].into_iter().flatten();
            shortage = Some(all.collect::<Vec<_>>().join("; ")).filter(|all| !all.is_empty());
        }
        let answers = seen.unreachable.is_none() && seen.status.is_some();
        let refusal = self.refusal().filter(|_| !answers);
        let spread = self.memory.defaults.spread.unwrap_or_default();
        let follows_spec = self.follows_spec(object, &seen);
        let error = done.and(watched).and_then(|()| self.check_image(&seen)).err();
        BackupState {
            wanted,
            seen,
            follows_spec,
            error,
            shortage,
            volume_lost,
            refusal,
            stranded,
            spread,
        }
    }

    /// Also false while a change of the encryption is held back.
    fn follows_spec(&self, object: &Cluster, seen: &SidecarReport) -> bool {
        let Some(Ok(backup)) = backup::validate(object, &self.memory.defaults) else {
            return false;
        };
        seen.config == Some(config::config_map(object, self.cluster, &backup).1)
    }

    /// The store that the spec names, if the sidecar may still have another.
    pub fn awaited_store(&self, object: &Cluster) -> Option<String> {
        let store = store_identity(&backup::place(object, &self.memory.defaults)?.ok()?.store);
        let seen = self.memory.watches.report(&self.cluster.uid);
        let is_listed = seen.backups.as_ref().is_some_and(|list| list.store == store);
        (!is_listed && !self.follows_spec(object, &seen)).then_some(store)
    }

    fn volume_shortage(&self, volume: &BackupVolume, refusals: &RefusedSizes) -> Option<String> {
        let name = objects::backup_claim(&self.cluster.name.name);
        let key = ObjectRef::new(&name).within(&self.cluster.name.namespace);
        let claim = self.caches.claims.get(&key)?;
        refused_size(&claim, volume, refusals)
            .or_else(|| unbound(&claim, clock::now()))
            .or_else(|| kept_class(&claim, volume))
    }

    /// Makes the `Backup` objects match the stored backups. A failure does not make the backups unhealthy, since a later
    /// reconcile tries again. Returns a sentence for the condition if Kubernetes refuses them.
    async fn update_backup_objects(
        &self,
        backup: &ValidatedBackup,
        seen: &SidecarReport,
    ) -> Option<String> {
        let is_current = seen.unreachable.is_none() && seen.unlisted.is_none();
        let stored = seen.backups.as_ref().filter(|_| is_current)?;
        let sidecar = self.memory.watches.client(&self.cluster.uid)?;
        match self.backup_objects(backup, seen).apply(stored, &sidecar).await {
            Ok(false) | Err(Error::Conflict { .. }) => {}
            Ok(true) => self.memory.watches.trigger(&self.key()),
            Err(error) => {
                let ClusterName { namespace, name } = &self.cluster.name;
                let message = format!("not all Backup objects were written: {}", error.message());
                tracing::warn!(namespace, name, "{message}");
                return matches!(error, Error::Kubernetes { .. }).then_some(message);
            }
        }
        None
    }

    fn backup_objects<'b>(
        &'b self,
        backup: &ValidatedBackup,
        seen: &'b SidecarReport,
    ) -> BackupObjects<'b> {
        let (client, caches, cluster) = (self.client, self.caches, self.cluster);
        BackupObjects {
            client,
            caches,
            cluster,
            store: store_identity(&backup.store),
            status: seen.status.as_deref(),
        }
    }

    fn key(&self) -> ClusterKey {
        ObjectRef::new(&self.cluster.name.name).within(&self.cluster.name.namespace)
    }

    /// Returns the changed object; `None` if it has the finalizer already.
    async fn add_finalizer(&self, object: &Cluster) -> Result<Option<Cluster>, Error> {
        if finalizer::is_on(object, finalizers::FINAL_BACKUP) {
            return Ok(None);
        }
        finalizer::add(self.client, object, finalizers::FINAL_BACKUP).await.map(Some)
    }

    async fn apply_objects(
        &self,
        object: &Cluster,
        backup: &ValidatedBackup,
        refusals: &mut RefusedSizes,
    ) -> Result<(), Error> {
        let backup = &self.with_access(backup).await?;
        if let Some(volume) = &backup.volume {
            let claim = BackupClaim::new(self.client, self.cluster);
            claim.ensure(&self.caches.claims, volume, refusals).await?;
        }
        let mode = SidecarMode {
            spread: self.memory.defaults.spread,
            proxy: self.memory.defaults.proxy.clone(),
            saved: IncludedSecret::all(&self.cluster.name.name, &object.effective_spec(), backup),
            ..SidecarMode::backup(self.cluster)
        };
        let (map, config) = config::config_map(object, self.cluster, backup);
        let triggers = RestartTriggers::new(config, backup.access.settings_version.clone());
        let image = &self.memory.defaults.sidecar_image;
        let deployment = |amounts| {
            deployment::deployment(self.cluster, &mode, backup, &triggers, image, amounts)
        };
        let deployment = Box::pin(self.accepted_deployment(backup, deployment)).await;
        let service = service::service(self.cluster, &mode);
        let (client, caches, cluster) = (self.client, self.caches, self.cluster);
        apply_one(client, &caches.config_maps, cluster, map).await?;
        apply_one(client, &caches.services, cluster, service).await?;
        // Last, since its pod needs the others.
        apply_one(client, &caches.deployments, cluster, deployment).await?;
        Box::pin(self.refresh_secrets(&mode, backup)).await
    }

    /// Deletes the sidecar and its objects. The backups and their `PersistentVolumeClaim` stay.
    /// Returns the object without its finalizer, if it had one.
    async fn remove(&self, object: &Cluster) -> Result<Option<Cluster>, Error> {
        if !finalizer::is_on(object, finalizers::FINAL_BACKUP) {
            return Ok(None);
        }
        self.memory.forget(&self.cluster.uid);
        let (client, cluster) = (self.client, self.cluster);
        let name = objects::backup_sidecar(&cluster.name.name);
        remove::<Deployment>(client, &cluster.name.namespace, &cluster.uid, &name).await?;
        remove::<Service>(client, &cluster.name.namespace, &cluster.uid, &name).await?;
        remove::<ConfigMap>(client, &cluster.name.namespace, &cluster.uid, &name).await?;
        SidecarSecrets::new(self.client, self.cluster).remove().await?;
        finalizer::remove(self.client, object, finalizers::FINAL_BACKUP).await
    }
}
