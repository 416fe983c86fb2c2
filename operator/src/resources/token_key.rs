//! The key for JSON Web Tokens in a member's pod: its Secret as a volume, and etcd's flag.

use k8s_openapi::api::core::v1::{KeyToPath, SecretVolumeSource, Volume, VolumeMount};

use crate::resources::mounts::mount;
use crate::spec::Effective;

const VOLUME: &str = "member-jwt-key";
const FOLDER: &str = "/etc/etcdtls/member/jwt";
const FILE: &str = "key.pem";

/// etcd's flag. etcd reads the key only when it starts.
pub fn etcd_arg(cluster: &Effective) -> Option<String> {
    let jwt = cluster.etcd.jwt.as_ref()?;
    let ttl = jwt.ttl.map_or_default(|ttl| format!(",ttl={ttl}"));
    let method = jwt.sign_method.as_str();
    Some(format!("--auth-token=jwt,priv-key={FOLDER}/{FILE},sign-method={method}{ttl}"))
}

pub fn etcd_mount(cluster: &Effective) -> Option<VolumeMount> {
    cluster.etcd.jwt.as_ref().map(|_| mount(VOLUME, FOLDER, true))
}

pub fn volume(cluster: &Effective) -> Option<Volume> {
    let jwt = cluster.etcd.jwt.as_ref()?;
    let item = KeyToPath { key: jwt.key().to_owned(), path: FILE.into(), mode: None };
    let secret = SecretVolumeSource {
        secret_name: Some(jwt.key_secret.clone()),
        // etcd reads the file by the pod's group.
        default_mode: Some(0o440),
        items: Some(vec![item]),
        optional: None,
    };
    Some(Volume { name: VOLUME.into(), secret: Some(secret), ..Volume::default() })
}
