//! The init container that restores a backup in the first member: `etcd-restore-init run` in etcd's own image, where
//! it finds the version of etcd and, if it needs one, its etcdutl.
//!
//! The init container `guard` runs first and copies the program to the data volume.

use k8s_openapi::api::core::v1::{Container, EnvVar, SecretVolumeSource, Volume, VolumeMount};

use crate::k8s::containers::RESTORE_CONTAINER;
use crate::resources::member_start::RestoreOrigin;
use crate::resources::mounts::{DATA_DIR, DATA_MOUNT, DATA_VOLUME, container_security, mount};
use crate::resources::pod_settings::etcd_settings;
use crate::resources::pre_stop;
use crate::spec::Effective;
use crate::spec::held_encryption::HeldEncryption;

const TLS_VOLUME: &str = "restore-tls";
const TLS_MOUNT: &str = "/etc/etcd-restore/tls";
const KEY_VOLUME: &str = "restore-key";
const KEY_MOUNT: &str = "/etc/etcd-restore/key";

/// Builds the init container. A data directory that it restored before stays as it is.
pub fn container(cluster: &Effective, number: u32, origin: &RestoreOrigin) -> Container {
    Container {
        name: RESTORE_CONTAINER.into(),
        image: Some(cluster.image.clone()),
        command: Some(pre_stop::program([])),
        args: Some(args(cluster, number, origin)),
        env: Some(env(cluster)),
        // No more than etcd gets, so the pod requests nothing extra. etcdutl would need about as much.
        resources: cluster.pod.resources.clone(),
        volume_mounts: Some(mounts(origin.key_secret.is_some())),
        security_context: Some(container_security()),
        ..Container::default()
    }
}

/// The value of [`api::names::annotations::RESTORE_SPEC`]. Unlike a hash, it also differs after a change was reverted.
pub fn spec_version(cluster: &Effective) -> String {
    let held = if cluster.held_encryption == HeldEncryption::No { "" } else { "-held" };
    format!("{}{held}", cluster.generation)
}

pub fn mounts(has_key: bool) -> Vec<VolumeMount> {
    let key = has_key.then(|| mount(KEY_VOLUME, KEY_MOUNT, true));
    [mount(DATA_VOLUME, DATA_MOUNT, false), mount(TLS_VOLUME, TLS_MOUNT, true)]
        .into_iter()
        .chain(key)
        .collect()
}

pub fn common_args(cluster: &Effective, has_key: bool) -> impl Iterator<Item = String> + use<> {
    let key = has_key.then(|| format!("--key-file={KEY_MOUNT}/{}", api::names::objects::KEY_FILE));
    let etcdutl = cluster.restores_with_etcdutl.then(|| "--etcdutl=etcdutl".to_owned());
    std::iter::once(format!("--tls-dir={TLS_MOUNT}")).chain(key).chain(etcdutl)
}

pub fn env(cluster: &Effective) -> Vec<EnvVar> {
    let ours = [
        ("SSL_CERT_FILE", format!("{}/ca-certificates.crt", pre_stop::FOLDER)),
        // With the quota, the program checks whether the restored database has room, so that etcd accepts writes
        // from the start.
        ("ETCD_QUOTA_BACKEND_BYTES", etcd_settings(cluster).quota_backend_bytes.to_string()),
    ];
    let all = ours.into_iter().chain(fault::environment());
    all.map(|(name, value)| EnvVar { name: name.into(), value: Some(value), value_from: None })
        .collect()
}

fn args(cluster: &Effective, number: u32, origin: &RestoreOrigin) -> Vec<String> {
    let member = cluster.name.member(number);
    let mut args = vec![
        "run".to_owned(),
        format!("--from={}", origin.from),
        format!("--backup={}", origin.backup),
        format!("--manifest-digest={}", origin.manifest_digest),
        format!("--data-dir={DATA_DIR}"),
        format!("--name={member}"),
        format!("--initial-advertise-peer-urls={}", cluster.peer_url(number)),
    ];
    args.extend(common_args(cluster, origin.key_secret.is_some()));
    args.extend([
        format!("--at={}", up_to(origin)),
        // The operator has chosen the data, and has asked the user about any doubt.
        "--strict=false".to_owned(),
        // This ID is stored in the data directory. After a restart of the pod, a directory with the same ID is used
        // as it is.
        format!("--restore-id={}/{member}/{}", cluster.uid, restored_from(origin)),
    ]);
    args.extend(origin.uid.iter().map(|uid| format!("--uid={uid}")));
    // A recovery takes what is left of the change log, and the report says what is missing.
    args.extend(origin.up_to.is_none().then(|| "--allow-inexact".to_owned()));
    args.extend(origin.without_passwords.then(|| "--without-passwords".to_owned()));
    args.extend(origin.skips_leased.then(|| "--skip-leased".to_owned()));
    args.push(match origin.raised_by {
        Some(number) => format!("--bump-revision={number}"),
        None => "--keep-revisions".to_owned(),
    });
    args
}

fn up_to(origin: &RestoreOrigin) -> String {
    origin.up_to.map_or_else(|| "latest".to_owned(), |revision| revision.to_string())
}

fn restored_from(origin: &RestoreOrigin) -> String {
    match origin.up_to {
        Some(revision) => format!("{}/{revision}", origin.backup),
        None => origin.backup.clone(),
    }
}

/// The volumes with the certificate for the sidecar, and with the key file. etcd's container mounts neither.
pub fn volumes(tls_secret: &str, key_secret: Option<&str>) -> impl Iterator<Item = Volume> {
    std::iter::once(volume(TLS_VOLUME, tls_secret))
        .chain(key_secret.map(|secret| volume(KEY_VOLUME, secret)))
}

fn volume(name: &str, secret: &str) -> Volume {
    Volume {
        name: name.into(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(secret.to_owned()),
            // The container reads the files by the pod's group.
            default_mode: Some(0o440),
            // The Secret is deleted after the restore, but the pod may restart later.
            optional: Some(true),
            items: None,
        }),
        ..Volume::default()
    }
}
