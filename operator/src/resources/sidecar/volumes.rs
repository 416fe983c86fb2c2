//! The volumes of a sidecar's pod: one folder with all settings, and the backups.

use api::sidecar_protocol::paths;
use k8s_openapi::api::core::v1::{
    ConfigMapProjection, EmptyDirVolumeSource, KeyToPath, PersistentVolumeClaimVolumeSource,
    ProjectedVolumeSource, SecretProjection, Volume, VolumeMount, VolumeProjection,
};

use crate::resources::certificates::items;
use crate::resources::mounts::mount;
use crate::resources::sidecar::mode::{IncludedSecret, SidecarMode};
use crate::resources::sidecar::store::{item, name};
use crate::resources::sidecar::{CONFIG_KEY, store};
use crate::spec::backup::ValidatedBackup;
use crate::spec::tls::TlsSecret;

const SETTINGS: &str = "settings";
const BACKUPS: &str = "backups";
const WAITING: &str = "waiting-changes";
/// Keys of a Secret with a certificate.
const TLS_KEYS: [&str; 3] = ["ca.crt", "tls.crt", "tls.key"];
/// Keys of a Secret with a user of etcd.
const USER_KEYS: [&str; 2] = ["username", "password"];

pub fn mounts(mode: &SidecarMode, backup: &ValidatedBackup) -> Vec<VolumeMount> {
    let mut mounts = vec![VolumeMount {
        name: SETTINGS.into(),
        mount_path: folder(paths::CONFIG).to_owned(),
        read_only: Some(true),
        ..VolumeMount::default()
    }];
    if backup.volume.is_some() || !mode.copied.is_empty() {
        mounts.push(VolumeMount {
            name: BACKUPS.into(),
            mount_path: paths::VOLUME.into(),
            ..VolumeMount::default()
        });
    }
    // For changes that wait while the store is unreachable, and for commands that rebuild a database.
    mounts.push(mount(WAITING, "/tmp", false));
    mounts
}

/// The volumes of the pod. Configuration, certificates and credentials are in one volume, and the kubelet updates its
/// files when their objects change.
pub fn volumes(mode: &SidecarMode, backup: &ValidatedBackup) -> Vec<Volume> {
    let mut sources = vec![config(&mode.name), tls(&mode.tls_secret)];
    sources.extend(store::files(&backup.access));
    sources.extend(backup.key.iter().map(|key| store::key_file(&key.name)));
    sources.extend(mode.etcd.client.as_ref().map(etcd_tls));
    sources.extend(mode.etcd.user.clone().map(etcd_user));
    sources.extend(mode.saved.iter().map(included));
    let settings = Volume {
        name: SETTINGS.into(),
        projected: Some(ProjectedVolumeSource {
            sources: Some(sources),
            // The program reads the files as a member of the pod's group.
            default_mode: Some(0o440),
        }),
        ..Volume::default()
    };
    let backups = backup.volume.as_ref().map(|_| Volume {
        name: BACKUPS.into(),
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name: mode.claim.clone(),
            read_only: None,
        }),
        ..Volume::default()
    });
    let waiting = Volume {
        name: WAITING.into(),
        empty_dir: Some(EmptyDirVolumeSource::default()),
        ..Volume::default()
    };
    let copy = (!mode.copied.is_empty()).then(|| Volume {
        name: BACKUPS.into(),
        empty_dir: Some(EmptyDirVolumeSource::default()),
        ..Volume::default()
    });
    std::iter::once(settings).chain(backups).chain(copy).chain([waiting]).collect()
}

fn config(from: &str) -> VolumeProjection {
    VolumeProjection {
        config_map: Some(ConfigMapProjection {
            name: from.to_owned(),
            items: Some(vec![item(CONFIG_KEY, name(paths::CONFIG))]),
            optional: None,
        }),
        ..VolumeProjection::default()
    }
}

fn tls(from: &str) -> VolumeProjection {
    secret(from.to_owned(), &TLS_KEYS, name(paths::TLS), None)
}

/// The certificate for calls to etcd, in the files that the sidecar reads.
fn etcd_tls(bundle: &TlsSecret) -> VolumeProjection {
    let folder = name(paths::ETCD_TLS);
    let inside = |item: KeyToPath| KeyToPath { path: format!("{folder}/{}", item.path), ..item };
    let items = items(bundle).into_iter().map(inside).collect();
    VolumeProjection {
        secret: Some(SecretProjection {
            name: bundle.secret.clone(),
            items: Some(items),
            optional: None,
        }),
        ..VolumeProjection::default()
    }
}

/// Optional, since a cluster without authentication has no such Secret.
fn etcd_user(from: String) -> VolumeProjection {
    secret(from, &USER_KEYS, name(paths::ETCD_USER), Some(true))
}

/// Optional, since the Secret or some of its entries may appear later. An attachment's name is also its path.
fn included(secret: &IncludedSecret) -> VolumeProjection {
    let items = secret.entries.iter().map(|(key, path)| item(key, path)).collect();
    VolumeProjection {
        secret: Some(SecretProjection {
            name: secret.name.clone(),
            items: Some(items),
            optional: Some(true),
        }),
        ..VolumeProjection::default()
    }
}

fn secret(from: String, keys: &[&str], folder: &str, optional: Option<bool>) -> VolumeProjection {
    let items = keys.iter().map(|key| item(key, &format!("{folder}/{key}"))).collect();
    VolumeProjection {
        secret: Some(SecretProjection { name: from, items: Some(items), optional }),
        ..VolumeProjection::default()
    }
}

fn folder(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(folder, _)| folder)
}
