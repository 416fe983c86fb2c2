//! Credentials and CAs with which a sidecar opens the store, as variables and files.

use api::sidecar_protocol::paths;
use k8s_openapi::api::core::v1::{
    ConfigMapProjection, EnvVar, EnvVarSource, KeyToPath, SecretKeySelector, SecretProjection,
    VolumeProjection,
};

use crate::spec::store_access::{CaSource, CredentialKeys, REGION, StoreAccess};

/// The variable that tells the store's client where a file of this name is. For any other, it is `NAME_FILE`.
const FILES: [(&str, &str); 3] = [
    ("credentials", "AWS_SHARED_CREDENTIALS_FILE"),
    ("config", "AWS_CONFIG_FILE"),
    ("credentials.json", "GOOGLE_APPLICATION_CREDENTIALS"),
];

pub const COPY_PREFIX: &str = "COPY_";
const NO_NODE_ROLE: &str = "AWS_EC2_METADATA_DISABLED";

/// Where the credentials and the CA certificates of a store are mounted.
#[derive(Clone, Copy)]
struct Paths {
    credentials: &'static str,
    ca: &'static str,
}

const FIRST: Paths = Paths { credentials: paths::CREDENTIALS, ca: paths::STORE_CA };
const COPY: Paths = Paths { credentials: paths::COPY_CREDENTIALS, ca: paths::COPY_CA };

/// Variables with the credentials of both stores, or with the paths of their files.
pub fn env(access: &StoreAccess) -> Vec<EnvVar> {
    let mut of_copy: Vec<_> = access.copy.iter().flat_map(|copy| env_of(copy, COPY)).collect();
    // A copy without a Secret uses the node's role. Without a value of its own, it would follow the first store's.
    let needs_role = access.copy.as_ref().is_some_and(|copy| copy.credentials.is_none());
    if needs_role && access.credentials.is_some() {
        of_copy.push(value(NO_NODE_ROLE, "false"));
    }
    let prefixed = |one: EnvVar| EnvVar { name: format!("{COPY_PREFIX}{}", one.name), ..one };
    let of_copy = of_copy.into_iter().map(prefixed);
    env_of(access, FIRST).into_iter().chain(of_copy).collect()
}

fn env_of(access: &StoreAccess, paths: Paths) -> Vec<EnvVar> {
    let ca = access.ca.as_ref().map(|_| value("AWS_CA_BUNDLE", paths.ca));
    let Some(keys) = &access.credentials else { return ca.into_iter().collect() };
    let file = |(name, _): &(&str, String)| {
        let known = FILES.into_iter().find(|(file, _)| file == name);
        let variable = known.map_or_else(|| format!("{name}_FILE"), |(_, it)| it.to_owned());
        value(&variable, &format!("{}/{name}", paths.credentials))
    };
    let region = keys.region.as_ref().map(|key| from_secret(REGION, &keys.secret, key));
    // A spec that names a Secret does not want the rights of the node.
    let no_node_rights = value(NO_NODE_ROLE, "true");
    keys.files.iter().map(file).chain(region).chain([no_node_rights]).chain(ca).collect()
}

/// The files themselves. Unlike variables, the kubelet updates them in a running pod.
pub fn files(access: &StoreAccess) -> Vec<VolumeProjection> {
    let of_copy = access.copy.iter().flat_map(|copy| files_of(copy, COPY));
    files_of(access, FIRST).into_iter().chain(of_copy).collect()
}

/// The key file of encrypted backups.
pub fn key_file(secret: &str) -> VolumeProjection {
    of_secret(secret, vec![item(api::names::objects::KEY_FILE, name(paths::KEY_FILE))])
}

fn files_of(access: &StoreAccess, paths: Paths) -> Vec<VolumeProjection> {
    let folder = name(paths.credentials);
    let credentials =
        access.credentials.as_ref().map(|CredentialKeys { secret, files, .. }| {
            let items = files.iter().map(|(name, key)| item(key, &format!("{folder}/{name}")));
            of_secret(secret, items.collect())
        });
    let ca = access.ca.as_ref().map(|(source, key)| {
        let items = vec![item(key, name(paths.ca))];
        match source {
            CaSource::Secret(secret) => of_secret(secret, items),
            CaSource::ConfigMap(map) => VolumeProjection {
                config_map: Some(ConfigMapProjection {
                    name: map.clone(),
                    items: Some(items),
                    optional: Some(true),
                }),
                ..VolumeProjection::default()
            },
        }
    });
    credentials.into_iter().chain(ca).collect()
}

/// Optional, so that the pod can restart after a user has deleted the Secret. The operator reports the missing Secret.
fn of_secret(secret: &str, items: Vec<KeyToPath>) -> VolumeProjection {
    VolumeProjection {
        secret: Some(SecretProjection {
            name: secret.to_owned(),
            items: Some(items),
            optional: Some(true),
        }),
        ..VolumeProjection::default()
    }
}

pub fn name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

pub(crate) fn value(name: &str, value: &str) -> EnvVar {
    EnvVar { name: name.into(), value: Some(value.into()), value_from: None }
}

pub(crate) fn from_secret(name: &str, secret: &str, key: &str) -> EnvVar {
    let selected = SecretKeySelector { name: secret.into(), key: key.into(), optional: None };
    let source = EnvVarSource { secret_key_ref: Some(selected), ..EnvVarSource::default() };
    EnvVar { name: name.into(), value: None, value_from: Some(source) }
}

pub(crate) fn item(key: &str, path: &str) -> KeyToPath {
    KeyToPath { key: key.into(), path: path.into(), mode: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(has_secret: bool) -> StoreAccess {
        StoreAccess { credentials: has_secret.then(CredentialKeys::default), ..Default::default() }
    }

    #[test]
    fn only_a_store_with_a_secret_is_kept_from_the_role_of_the_node() {
        let [first_off, copy_off, copy_on] = [
            "AWS_EC2_METADATA_DISABLED=true",
            "COPY_AWS_EC2_METADATA_DISABLED=true",
            "COPY_AWS_EC2_METADATA_DISABLED=false",
        ];
        for (first, copy, expected) in [
            (true, true, vec![first_off, copy_off]),
            (true, false, vec![first_off, copy_on]),
            (false, true, vec![copy_off]),
            (false, false, vec![]),
        ] {
            let both = StoreAccess { copy: Some(Box::new(access(copy))), ..access(first) };
            let text = |one: EnvVar| format!("{}={}", one.name, one.value.unwrap());
            assert_eq!(env(&both).into_iter().map(text).collect::<Vec<_>>(), expected);
        }
    }
}
