//! The `PersistentVolumeClaim` of the backup volume. The operator creates it, adopts one that
//! exists, and makes it larger when the policy asks for more.
//!
//! It is never made smaller, and is deleted only with the last archive on it. A condition reports
//! what Kubernetes refuses, and the backups continue with the volume that there is.

#[cfg(test)]
pub(crate) mod tests;

use api::names::{annotations, labels, objects};
use api::resources::quantity::bytes;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::runtime::reflector::ObjectRef;
use kube::{Client, ResourceExt};

use crate::apply::volume_sizes::request_size;
use crate::error::Error;
use crate::k8s::cache::Cache;
use crate::k8s::objects::Objects;
use crate::observe::members::refused_sizes::RefusedSizes;
use crate::observe::pods::volumes::requested;
use crate::resources::sidecar::volume;
use crate::spec::Effective;
use crate::spec::backup::BackupVolume;

const KIND: &str = "PersistentVolumeClaim";

pub struct BackupClaim<'a> {
    claims: Objects<PersistentVolumeClaim>,
    cluster: &'a Effective,
    name: String,
}

impl<'a> BackupClaim<'a> {
    pub fn new(client: &Client, cluster: &'a Effective) -> Self {
        let claims = Objects::new(client, &cluster.name.namespace);
        Self { claims, cluster, name: objects::backup_claim(&cluster.name.name) }
    }

    /// Creates the `PersistentVolumeClaim` or makes it larger. One that exists is adopted, since an
    /// earlier cluster's backups are on it.
    pub async fn ensure(
        &self,
        cache: &Cache<PersistentVolumeClaim>,
        volume: &BackupVolume,
        refusals: &mut RefusedSizes,
    ) -> Result<(), Error> {
        let name = self.name.clone();
        let key = ObjectRef::new(&name).within(&self.cluster.name.namespace);
        let there = match cache.get(&key) {
            Some(there) => Some(there.as_ref().clone()),
            None => self.read().await?,
        };
        match there {
            None => self.create(volume).await,
            Some(there) if !is_ours(&there, &self.cluster.name.name) => {
                Err(Error::Clash { kind: KIND, name })
            }
            Some(there) if is_outdated(&there, volume) => self.delete(&there).await,
            Some(there) if there.metadata.deletion_timestamp.is_some() => {
                Err(Error::BackupsGoing { claim: name, volume: volume_name(&there) })
            }
            Some(there) if can_grow(&there, volume) => {
                request_size(&self.claims, &there, &size(volume), refusals).await
            }
            Some(_) => Ok(()),
        }
    }

    /// Deletes the `PersistentVolumeClaim`, with the backups on it.
    pub async fn remove(&self) -> Result<(), Error> {
        let there = self.read().await?;
        let ours = there.filter(|there| is_ours(there, &self.cluster.name.name));
        let Some(there) = ours else { return Ok(()) };
        self.delete(&there).await
    }

    /// The next reconcile creates the `PersistentVolumeClaim` again, if the policy asks for it.
    async fn delete(&self, there: &PersistentVolumeClaim) -> Result<(), Error> {
        self.claims.delete(there, "deleting the backup volume's claim").await
    }

    async fn read(&self) -> Result<Option<PersistentVolumeClaim>, Error> {
        self.claims.get(&self.name, "reading the backup volume's claim").await
    }

    async fn create(&self, volume: &BackupVolume) -> Result<(), Error> {
        let wanted = volume::claim(self.cluster, volume);
        self.claims.create(&wanted, "creating the backup volume's claim").await.map(drop)
    }
}

/// Why the volume does not have the size that the policy asks for, if Kubernetes refused that size.
pub fn refused_size(
    claim: &PersistentVolumeClaim,
    volume: &BackupVolume,
    refusals: &RefusedSizes,
) -> Option<String> {
    let wanted = size(volume);
    let why = refusals.why(claim, &wanted).filter(|_| can_grow(claim, volume))?;
    let has = requested(claim)?;
    Some(format!(
        "the backup volume stays at {has}, because Kubernetes refuses to resize it to {wanted}: {why}"
    ))
}

fn size(volume: &BackupVolume) -> String {
    format!("{}Mi", volume.mebibytes)
}

/// Whether a `PersistentVolumeClaim` is for the backups of a cluster of this name, whatever the
/// cluster's UID.
fn is_ours(claim: &PersistentVolumeClaim, cluster: &str) -> bool {
    let label = |key| claim.labels().get(key).map(String::as_str);
    label(labels::APP) == Some(labels::APP_ETCD) && label(labels::CLUSTER) == Some(cluster)
}

/// Whether a `PersistentVolumeClaim` without a volume requests another size or class than the
/// policy. Kubernetes rejects a change of such a request, and there is no data yet. If the policy
/// named no class, Kubernetes has filled in the default one.
fn is_outdated(claim: &PersistentVolumeClaim, volume: &BackupVolume) -> bool {
    let was_named = claim.annotations().contains_key(annotations::STORAGE_CLASS);
    let is_of_class = match &volume.class {
        Some(wanted) => class(claim) == Some(wanted),
        None => !was_named,
    };
    let is_of_size = requested(claim).and_then(bytes) == Some(volume.bytes());
    phase(claim) == Some("Pending") && !(is_of_class && is_of_size)
}

/// A volume that exists stays in its class. The message says so if the policy names another class.
pub fn kept_class(claim: &PersistentVolumeClaim, volume: &BackupVolume) -> Option<String> {
    let (has, wanted) = (class(claim)?, volume.class.as_deref()?);
    let is_kept = phase(claim) == Some("Bound") && has != wanted;
    is_kept.then(|| {
        format!(
            "the backup volume stays in StorageClass {has}, because Kubernetes cannot move it to {wanted}"
        )
    })
}

fn class(claim: &PersistentVolumeClaim) -> Option<&str> {
    claim.spec.as_ref()?.storage_class_name.as_deref()
}

fn volume_name(claim: &PersistentVolumeClaim) -> String {
    let bound = claim.spec.as_ref().and_then(|spec| spec.volume_name.clone());
    bound.unwrap_or_else(|| "VOLUME".into())
}

fn phase(claim: &PersistentVolumeClaim) -> Option<&str> {
    claim.status.as_ref()?.phase.as_deref()
}

/// Whether a `PersistentVolumeClaim` with a volume requests less than the policy asks for. Without
/// a volume, Kubernetes rejects a larger request.
fn can_grow(claim: &PersistentVolumeClaim, volume: &BackupVolume) -> bool {
    let asks = requested(claim).and_then(bytes);
    phase(claim) == Some("Bound") && asks.is_some_and(|asks| asks < volume.bytes())
}
