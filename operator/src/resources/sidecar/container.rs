//! The container of a sidecar.

use api::names::ports;
use api::sidecar_protocol::paths;
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EnvVar, HTTPGetAction, Lifecycle, LifecycleHandler, Probe,
    SleepAction,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use planner::names::ClusterName;

use crate::resources::mounts::container_security;
use crate::resources::program;
use crate::resources::sidecar::mode::SidecarMode;
use crate::resources::sidecar::store::value;
use crate::resources::sidecar::{proxy, store, volumes};
use crate::spec::backup::ValidatedBackup;
use crate::spec::tls::STANDARD_KEYS;

const API_PORT: &str = "backup-service";
const HEALTH_PORT: &str = "http";
/// The init container that copies a running etcd.
pub const COPY: &str = "copy";
const PROGRAM: &str = "etcd-backup-sidecar";

pub fn sidecar(mode: &SidecarMode, backup: &ValidatedBackup, image: &str) -> Container {
    Container {
        name: mode.container.into(),
        image: Some(image.to_owned()),
        command: Some(program(PROGRAM)),
        args: Some(args(mode, backup)),
        env: Some(env(mode, backup)),
        ports: Some(vec![port(API_PORT, ports::SIDECAR), port(HEALTH_PORT, ports::SIDECAR_HEALTH)]),
        volume_mounts: Some(volumes::mounts(mode, backup)),
        liveness_probe: Some(probe("/healthz", 10)),
        readiness_probe: Some(probe("/readyz", 2)),
        lifecycle: Some(time_to_start()),
        resources: backup.policy.resources.clone(),
        security_context: Some(container_security()),
        ..Container::default()
    }
}

/// The key file and the Secrets are passed as flags, so that a sidecar that does not know them fails instead of
/// writing backups that are plain or lack the Secrets.
fn args(mode: &SidecarMode, backup: &ValidatedBackup) -> Vec<String> {
    let key = backup.key.as_ref().map(|_| format!("--key-file={}", paths::KEY_FILE));
    let copy = copy_url(backup).map(|url| format!("--copy-to={url}"));
    let spread = mode.spread.map(|spread| format!("--spread={spread:#}"));
    let secrets = (!mode.saved.is_empty()).then(|| format!("--secrets-dir={}", paths::SECRETS));
    let flags = [key, secrets, copy, spread].into_iter().flatten();
    mode.args.iter().map(|&argument| argument.into()).chain(flags).collect()
}

fn copy_url(backup: &ValidatedBackup) -> Option<String> {
    let url = &backup.copy.as_ref()?.store;
    Some(format!("{url}{}env={}", if url.contains('?') { '&' } else { '?' }, store::COPY_PREFIX))
}

/// Takes a backup of a running etcd, which the container then serves.
pub fn copy(
    cluster: &ClusterName,
    mode: &SidecarMode,
    backup: &ValidatedBackup,
    image: &str,
) -> Container {
    let args = ["once", "--store", &backup.store, "--namespace", &cluster.namespace];
    // Any UID but that of this cluster, whose own backups are elsewhere.
    let args = args.into_iter().chain(["--cluster", &cluster.name, "--uid", "copied"]);
    Container {
        name: COPY.into(),
        image: Some(image.to_owned()),
        command: Some(program(PROGRAM)),
        args: Some(args.map(str::to_owned).collect()),
        env: Some(copy_env(mode)),
        volume_mounts: Some(volumes::mounts(mode, backup)),
        resources: backup.policy.resources.clone(),
        security_context: Some(container_security()),
        // The status says why a copy fails.
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        ..Container::default()
    }
}

fn copy_env(mode: &SidecarMode) -> Vec<EnvVar> {
    let mut env = env_of_program();
    env.push(value("ETCDCTL_ENDPOINTS", &mode.copied.join(",")));
    if mode.etcd.client.is_some() {
        let file = |name| format!("{}/{name}", paths::ETCD_TLS);
        env.push(value("ETCDCTL_CACERT", &file(STANDARD_KEYS.ca_bundle)));
        env.push(value("ETCDCTL_CERT", &file(STANDARD_KEYS.certificate)));
        env.push(value("ETCDCTL_KEY", &file(STANDARD_KEYS.key)));
    }
    if let Some(secret) = &mode.etcd.user {
        for (name, key) in [("ETCDCTL_USER", "username"), ("ETCDCTL_PASSWORD", "password")] {
            env.push(store::from_secret(name, secret, key));
        }
    }
    env
}

/// The first process of a container ignores a signal for which it has no handler yet. Without this delay a pod that is
/// deleted while it starts would stay for its whole grace period, and the next pod would wait for the volume.
fn time_to_start() -> Lifecycle {
    let sleep = Some(SleepAction { seconds: 1 });
    let pre_stop = Some(LifecycleHandler { sleep, ..LifecycleHandler::default() });
    Lifecycle { pre_stop, ..Lifecycle::default() }
}

fn env(mode: &SidecarMode, backup: &ValidatedBackup) -> Vec<EnvVar> {
    // The stores are for commands that a person runs by `kubectl exec`.
    let mut env =
        vec![value("ETCD_BACKUP_LOG_FORMAT", "json"), value("ETCD_BACKUP_STORE", &backup.store)];
    env.extend(copy_url(backup).map(|url| value("ETCD_BACKUP_COPY", &url)));
    env.extend(backup.key.as_ref().map(|_| value("ETCD_BACKUP_KEY_FILE", paths::KEY_FILE)));
    env.extend(env_of_program());
    env.extend(store::env(&backup.access));
    env.extend(proxy::env(mode, backup));
    env
}

fn env_of_program() -> Vec<EnvVar> {
    fault::environment().map(|(name, address)| value(name, &address)).into_iter().collect()
}

fn port(name: &str, number: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.into()),
        container_port: i32::from(number),
        ..ContainerPort::default()
    }
}

fn probe(path: &str, period: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.into()),
            port: IntOrString::String(HEALTH_PORT.into()),
            scheme: Some("HTTP".into()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period),
        timeout_seconds: Some(5),
        failure_threshold: Some(3),
        ..Probe::default()
    }
}
