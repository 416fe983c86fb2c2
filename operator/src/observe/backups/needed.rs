//! Keeps retention and changes of `spec.backup` from cutting a cluster off from its data, while that is only in a backup.
//!
//! A sidecar with a key refuses unencrypted backups, and one without a key cannot read encrypted ones. So turning
//! encryption on or off waits until the cluster runs again, unless the backup needs that very change.

#[cfg(test)]
mod tests;

use api::names::objects;
use api::names::reason::Reason;
use api::resources::status::Problem;
use api::resources::{PinnedBackup, spec::EncryptionPolicy};
use api::sidecar_protocol::SidecarConfig;
use jiff::Timestamp;
use kube::{ResourceExt, runtime::reflector::ObjectRef};
use planner::Archive;

use crate::error::SidecarError;
use crate::k8s::{owner::is_owned, watches::Caches};
use crate::observe::backups::restore_kind::{RestoreKind, Server};
use crate::observe::state::ClusterState;
use crate::resources::sidecar::CONFIG_KEY;
use crate::sidecar::client::SidecarClient;
use crate::sidecar::pins::BackupPin;
use crate::sidecar::watch::SidecarWatches;
use crate::spec::held_encryption::HeldEncryption;
use crate::spec::in_place;

pub async fn held_encryption(
    current: &ClusterState,
    caches: &Caches,
    watches: &SidecarWatches,
) -> HeldEncryption {
    let Some(backup) = needed(current) else { return HeldEncryption::No };
    let Some(policy) = &current.cluster.spec.backup else { return HeldEncryption::No };
    let Some(config) = configuration(current, caches) else { return HeldEncryption::No };
    let running = config.policy.encryption;
    if running.is_some() == policy.encryption.is_some() {
        return HeldEncryption::No;
    }
    let is_encrypted = match watches.client(&current.cluster.uid().unwrap_or_default()) {
        Some(sidecar) => is_encrypted(sidecar.manifest(&backup.id, None).await),
        None => None,
    };
    hold(running, is_encrypted)
}

/// Keeps retention away from the backup that the members will start from. Any later backup could push it out, even one
/// of the same revision.
pub async fn pin(
    current: &ClusterState,
    sidecar: &SidecarClient,
    pinned: &mut BackupPin,
    now: Timestamp,
) {
    // The last backup before a restore in place is already kept for good.
    let Some(backup) = own_target(current).or(needed(current)) else { return };
    if !pinned.is_due(&backup.id, now) {
        return;
    }
    match sidecar.manifest(&backup.id, None).await {
        Ok(_) => pinned.pinned(&backup.id, None, now),
        Err(error) => {
            let (namespace, name) = (&current.name.namespace, &current.name.name);
            tracing::debug!(namespace, name, "backup {} is not pinned yet: {error}", backup.id);
            pinned.failed(&backup.id, now);
        }
    }
}

/// The backup that the cluster's own sidecar will have to serve.
fn needed(current: &ClusterState) -> Option<&PinnedBackup> {
    let status = current.cluster.status.as_ref()?;
    let last = status.hibernation.as_ref().and_then(|it| it.backup.as_ref());
    let read = match RestoreKind::of(current).server() {
        Server::Sidecar => status.restore.as_ref().and_then(|it| it.backup.as_ref()),
        Server::ForSpec | Server::ForRequest => None,
    };
    last.or(read).or(own_target(current))
}

/// The backup that the running restore in place has selected, if it is one of this cluster.
fn own_target(current: &ClusterState) -> Option<&PinnedBackup> {
    let selected = &in_place::running(&current.cluster)?.selected;
    (!selected.external).then_some(&selected.backup)
}

fn configuration(current: &ClusterState, caches: &Caches) -> Option<SidecarConfig> {
    let name = objects::backup_sidecar(&current.name.name);
    let map = caches.config_maps.get(&ObjectRef::new(&name).within(&current.name.namespace))?;
    is_owned(&map.metadata, &current.cluster.uid()?).then_some(())?;
    serde_json::from_str(map.data.as_ref()?.get(CONFIG_KEY)?).ok()
}

/// What the sidecar's answer to a request for the manifest says. `None` if it says nothing.
fn is_encrypted(manifest: Result<Vec<u8>, SidecarError>) -> Option<bool> {
    match manifest {
        Ok(bytes) => {
            let manifest: serde_json::Value = serde_json::from_slice(&bytes).ok()?;
            Some(manifest.get("encryption").is_some())
        }
        Err(SidecarError::Refused { reason, .. }) if reason == "NotEncrypted" => Some(false),
        Err(_) => None,
    }
}

/// `running` is what the sidecar has, and the spec asks for the opposite.
fn hold(running: Option<EncryptionPolicy>, is_encrypted: Option<bool>) -> HeldEncryption {
    match (running, is_encrypted) {
        (None, Some(true)) | (Some(_), Some(false)) => HeldEncryption::No,
        (None, Some(false) | None) => HeldEncryption::Off,
        (Some(policy), Some(true) | None) => HeldEncryption::On(policy),
    }
}

/// What the status says about a change that waits, and about one that has hidden the data.
pub fn problems(current: &ClusterState, held: &HeldEncryption) -> Vec<Problem> {
    waiting(held).into_iter().chain(missing(current)).collect()
}

fn waiting(held: &HeldEncryption) -> Option<Problem> {
    let (change, state) = match held {
        HeldEncryption::No => return None,
        HeldEncryption::Off => ("adding", "is not encrypted"),
        HeldEncryption::On(_) => ("removing", "needs the key"),
    };
    Some(Problem::new(
        Reason::EncryptionWaits,
        format!(
            "{change} spec.backup.encryption takes effect once the members run again, because the backup that they \
             start from {state}"
        ),
    ))
}

/// Only the last backup before the members stopped counts: a recovery has others to fall back to.
fn missing(current: &ClusterState) -> Option<Problem> {
    let backup = current.cluster.status.as_ref()?.hibernation.as_ref()?.backup.as_ref()?;
    let Archive::Known { backups, unusable, .. } = &current.observed.archive else { return None };
    let mut listed = backups.iter().map(|it| &it.id).chain(unusable.iter().map(|it| &it.id));
    if listed.any(|id| *id == backup.id) {
        return None;
    }
    Some(Problem::new(
        Reason::LastBackupMissing,
        format!(
            "the data is only in backup {} at {}, which is not in the store that spec.backup names: if you changed \
             the store, revert that; otherwise copy the backup into it",
            backup.id, backup.location
        ),
    ))
}
