//! Certificates in a member's pod: the Secrets as volumes, and the arguments of etcd and the init container `guard`.
//!
//! The kubelet updates the files when the Secrets change. etcd reads its certificate again for each connection, so a
//! renewed one needs no restart. It reads the trusted CAs only when it starts.

use k8s_openapi::api::core::v1::{KeyToPath, SecretVolumeSource, Volume, VolumeMount};
use planner::version::Version;

use crate::resources::mounts::mount;
use crate::spec::Effective;
use crate::spec::tls::{CLIENT_PAIR, STANDARD_KEYS, TlsSecret};

const PEER_VOLUME: &str = "member-peer-tls";
const PEER_MOUNT: &str = "/etc/etcdtls/member/peer-tls";
const SERVER_VOLUME: &str = "member-server-tls";
const SERVER_MOUNT: &str = "/etc/etcdtls/member/server-tls";

/// With this variable, etcd before 3.7 accepts other members without reverse DNS.
pub const ANY_PEER_BEFORE_3_7: &str = "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION";
/// The same variable from 3.6 on.
const ANY_PEER: &str = "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION";

pub fn etcd_args(cluster: &Effective) -> Vec<String> {
    let mut args = Vec::new();
    if let Some(server) = &cluster.tls.server {
        args.extend(flags("", SERVER_MOUNT, server));
        args.push("--client-cert-auth=true".into());
    }
    if let Some(peer) = &cluster.tls.peer {
        args.extend(flags("peer-", PEER_MOUNT, peer));
        args.push("--peer-client-cert-auth=true".into());
    }
    args
}

/// A variable for members that use their server certificate also as client certificate. That certificate has host
/// names, and etcd then requires that reverse DNS leads from the client's address to one of them, which is rare in
/// Kubernetes (`checkSAN` in `client/pkg/transport`). With the variable, etcd still checks who signed the
/// certificate. 3.5 and 3.6 know the first name, 3.6 and 3.7 the second, and 3.6 does not start with both. So pods
/// of 3.5 are recreated before an upgrade to 3.7 (`observe/revisions.rs`).
pub fn etcd_env(cluster: &Effective) -> Option<(&'static str, &'static str)> {
    let is_old = cluster.version.parse().is_ok_and(|it: Version| (it.major, it.minor) < (3, 6));
    let name = if is_old { ANY_PEER_BEFORE_3_7 } else { ANY_PEER };
    let is_shared = cluster.tls.peer.as_ref().is_some_and(|peer| !peer.has_client_pair);
    is_shared.then_some((name, "true"))
}

fn flags(prefix: &str, folder: &str, secret: &TlsSecret) -> Vec<String> {
    let file = |flag: &str, name: &str| format!("--{prefix}{flag}={folder}/{name}");
    let mut args = vec![
        file("cert-file", STANDARD_KEYS.certificate),
        file("key-file", STANDARD_KEYS.key),
        file("trusted-ca-file", STANDARD_KEYS.ca_bundle),
    ];
    if secret.has_client_pair {
        let [certificate, key] = CLIENT_PAIR;
        args.extend([file("client-cert-file", certificate), file("client-key-file", key)]);
    }
    args
}

pub fn guard_args(cluster: &Effective) -> Vec<String> {
    let Some(peer) = &cluster.tls.peer else { return Vec::new() };
    let [certificate, key] = if peer.has_client_pair {
        CLIENT_PAIR
    } else {
        [STANDARD_KEYS.certificate, STANDARD_KEYS.key]
    };
    let file = |flag: &str, name: &str| format!("--{flag}={PEER_MOUNT}/{name}");
    vec![file("cacert", STANDARD_KEYS.ca_bundle), file("cert", certificate), file("key", key)]
}

pub fn etcd_mounts(cluster: &Effective) -> Vec<VolumeMount> {
    let server = cluster.tls.server.iter().map(|_| mount(SERVER_VOLUME, SERVER_MOUNT, true));
    server.chain(guard_mounts(cluster)).collect()
}

/// Volume mounts of the init container `guard` for certificates.
pub fn guard_mounts(cluster: &Effective) -> Vec<VolumeMount> {
    cluster.tls.peer.iter().map(|_| mount(PEER_VOLUME, PEER_MOUNT, true)).collect()
}

pub fn volumes(cluster: &Effective) -> Vec<Volume> {
    let of = |name: &str, secret: &Option<TlsSecret>| {
        secret.as_ref().map(|secret| Volume {
            name: name.to_owned(),
            secret: Some(SecretVolumeSource {
                secret_name: Some(secret.secret.clone()),
                // The containers read the files by the pod's group.
                default_mode: Some(0o440),
                items: Some(items(secret)),
                optional: None,
            }),
            ..Volume::default()
        })
    };
    let tls = &cluster.tls;
    [of(SERVER_VOLUME, &tls.server), of(PEER_VOLUME, &tls.peer)].into_iter().flatten().collect()
}

pub fn items(secret: &TlsSecret) -> Vec<KeyToPath> {
    let item = |(key, path): (&str, &str)| KeyToPath {
        key: key.to_owned(),
        path: path.to_owned(),
        mode: None,
    };
    secret.files().into_iter().map(item).collect()
}
