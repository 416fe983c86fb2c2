//! Compares a spec with a backup: what would block a rebuild, and what would come back differently. Pure.
//!
//! A rebuild and a running cluster both ask [`compare`].

mod backup;
mod finding;
mod secrets_command;
mod site;
#[cfg(test)]
mod tests;
mod unproven;

use etcd_version::Version;

pub use self::backup::BackupFacts;
pub use self::finding::{Finding, NeededSecret, SecretSource};
pub use self::secrets_command::secrets_command;
pub use self::site::{Address, lost_with_kubernetes};
pub use self::unproven::{is_copied, needs_copy, sites, why_restore_is_unproven};
use crate::decisions::restored_spec::key_secret;
use crate::names::objects;
use crate::resources::cluster::ClusterSpec;
use crate::resources::quantity;
use crate::resources::spec::etcd::EtcdPolicy;
use crate::resources::spec::storage::StoragePolicy;
pub use crate::resources::spec::stores::Site;
use crate::sidecar_protocol::attachments::SavedSecret;
pub use crate::sidecar_protocol::client_settings::ClientSettings;
use crate::sidecar_protocol::client_settings::serves_tls;

/// What a new cluster with this name and spec would need, or do differently, if it started from the backup.
pub fn compare(name: &str, spec: &ClusterSpec, backup: &BackupFacts) -> Vec<Finding> {
    let settings = [
        key(name, spec, backup),
        tls(spec, backup),
        version(spec, backup),
        size(spec, backup),
        authentication(spec, backup),
        certificates(spec, backup),
    ];
    let secrets =
        SavedSecret::ALL.map(|kind| secret(kind, name, spec, backup).map(Finding::Secret));
    settings.into_iter().chain(secrets).flatten().collect()
}

/// Whether a rebuild from this spec waits for generated Secrets that only the rebuild command brings back.
pub fn needs_command(name: &str, spec: &ClusterSpec) -> bool {
    let findings = compare(name, spec, &BackupFacts::expected(spec));
    findings.iter().filter_map(Finding::secret).any(|it| it.source == SecretSource::Backup)
}

/// etcd's quota on a volume of this size. By default it is at most half the volume, which leaves room to defragment.
pub fn quota(etcd: &EtcdPolicy, volume_size: Option<&str>) -> u64 {
    let quota = etcd.settings().quota_backend_bytes;
    let half = volume_size.and_then(quantity::bytes).and_then(|it| u64::try_from(it / 2).ok());
    half.filter(|_| etcd.quota_backend_bytes.is_none()).map_or(quota, |half| quota.min(half))
}

fn key(cluster: &str, spec: &ClusterSpec, backup: &BackupFacts) -> Option<Finding> {
    let encryption = spec.backup.as_ref().and_then(|policy| policy.encryption.as_ref());
    let named = spec.restore.as_ref().and_then(|restore| restore.key_secret.clone());
    let key = match named.or_else(|| encryption?.key_secret.clone()) {
        Some(name) => (!name.is_empty()).then_some((name, SecretSource::User)),
        None => encryption.map(|_| (objects::backup_key(cluster), SecretSource::Backup)),
    };
    let own_key = spec.backup.as_ref().and_then(|policy| key_secret(cluster, policy));
    match (key, backup.is_encrypted) {
        (None, false) => None,
        (None, true) => Some(Finding::NoKey),
        (Some(_), false) => Some(Finding::NotEncrypted),
        (Some((name, _)), true) if backup.has_key_of_spec && Some(&name) != own_key.as_ref() => {
            Some(Finding::OtherKey(name))
        }
        (Some((name, source)), true) => {
            let is_saved = encryption.is_some_and(|it| !it.escrow.is_empty());
            Some(Finding::Secret(NeededSecret { name, kind: None, source, is_saved }))
        }
    }
}

fn tls(spec: &ClusterSpec, backup: &BackupFacts) -> Option<Finding> {
    if ClientSettings::of(spec).requires_tls {
        return None;
    }
    let Some(before) = backup.clients else { return Some(Finding::TlsUnknown) };
    let finding = if serves_tls(spec) { Finding::AllowsPlainClients } else { Finding::WithoutTls };
    before.requires_tls.then_some(finding)
}

fn version(spec: &ClusterSpec, backup: &BackupFacts) -> Option<Finding> {
    let stored: Version = backup.etcd_version.parse().ok()?;
    let Some(wanted) = &spec.version else {
        return stored.is_supported().then_some(Finding::VersionFromBackup(stored));
    };
    let wanted: Version = wanted.parse().ok()?;
    // etcd reads the data of its own minor version and of the one before.
    let can_start =
        wanted.is_supported() && matches!(wanted.minor.checked_sub(stored.minor), Some(0 | 1));
    if can_start {
        (!stored.is_of(&wanted)).then_some(Finding::OtherVersion { stored, wanted })
    } else {
        Some(Finding::VersionUnfit { stored, wanted })
    }
}

/// Running members keep their larger volumes, so only a rebuild gets a size that was lowered.
fn size(spec: &ClusterSpec, backup: &BackupFacts) -> Option<Finding> {
    let volume = spec.enabled_storage().and_then(StoragePolicy::volume_size);
    let quota = quota(&spec.etcd.clone().unwrap_or_default(), volume);
    let capacity = volume.and_then(quantity::bytes).and_then(|it| u64::try_from(it).ok());
    let room = capacity.map_or(quota, |capacity| quota.min(capacity));
    (backup.size > room / 10 * 9).then_some(Finding::TooSmall { size: backup.size, room })
}

fn authentication(spec: &ClusterSpec, backup: &BackupFacts) -> Option<Finding> {
    let is_enabled = ClientSettings::of(spec).has_password;
    if !backup.has_authentication {
        return is_enabled.then_some(Finding::NoUsers);
    }
    // A certificate may name the user root.
    if !logs_in(spec) && !serves_tls(spec) {
        return Some(Finding::NoLogin);
    }
    let had_password = backup.clients.is_some_and(|before| before.has_password);
    (had_password && !is_enabled).then_some(Finding::NoClientPassword)
}

fn certificates(spec: &ClusterSpec, backup: &BackupFacts) -> Option<Finding> {
    if spec.enabled_tls()?.static_tls.is_some() {
        return Some(Finding::OwnCertificates);
    }
    (!backup.secrets.contains(&SavedSecret::ClientCa)).then_some(Finding::NewCa)
}

/// A saved Secret is needed because clients depend on it, and root's because a new password would lock the operator out.
fn secret(
    kind: SavedSecret,
    cluster: &str,
    spec: &ClusterSpec,
    backup: &BackupFacts,
) -> Option<NeededSecret> {
    let is_saved = backup.secrets.contains(&kind);
    let (is_required, is_named) = match kind {
        SavedSecret::Root => (
            logs_in(spec) && backup.has_authentication,
            spec.auth.as_ref().is_some_and(|auth| auth.root_secret.is_some()),
        ),
        SavedSecret::Jwt => (true, true),
        SavedSecret::ClientCa | SavedSecret::Connection | SavedSecret::Users => (false, false),
    };
    let source = match (is_named, is_saved) {
        (true, _) => SecretSource::User,
        (false, true) => SecretSource::Backup,
        (false, false) => SecretSource::Nowhere,
    };
    let name = kind.name(cluster, spec).filter(|_| is_saved || is_required)?;
    Some(NeededSecret { name, kind: Some(kind), source, is_saved })
}

/// Whether the operator uses root's password. With a generated CA it has root's certificate.
fn logs_in(spec: &ClusterSpec) -> bool {
    let has_root_certificate = spec.enabled_tls().is_some_and(|tls| tls.auto.is_some());
    spec.auth.as_ref().is_some_and(|auth| {
        auth.root_secret.is_some() || auth.enabled == Some(true) && !has_root_certificate
    })
}
