//! The spec of a new cluster that starts from the backups of an old one.

use serde_json::Value;

use crate::names::objects;
use crate::resources::spec::backup::BackupPolicy;
use crate::resources::spec::restore::RestorePolicy;
use crate::resources::spec::restore_source::{ClaimSource, RestoreLocation};
use crate::resources::spec::stores::StorageType;

/// These fields describe how the old cluster began, or a state that it was left in.
const OF_OLD_CLUSTER: [&str; 4] = ["adopt", "selfHosted", "paused", "hibernated"];

/// The old spec with this `restore`. It is JSON, so that the fields of later releases are kept. `version` is the one
/// that has written the data, which differs from `spec.version` during an upgrade.
pub fn spec(
    mut old: Value,
    version: Option<&str>,
    restore: &RestorePolicy,
) -> serde_json::Result<Value> {
    let Some(fields) = old.as_object_mut() else {
        return Err(serde::de::Error::custom("the spec is not an object"));
    };
    fields.retain(|name, _| !OF_OLD_CLUSTER.contains(&name.as_str()));
    fields.extend(version.map(|version| ("version".to_owned(), version.into())));
    fields.insert("restore".to_owned(), serde_json::to_value(restore)?);
    Ok(old)
}

/// The Secret with the key file of a cluster's backups. `None` if they are not encrypted.
pub fn key_secret(cluster: &str, policy: &BackupPolicy) -> Option<String> {
    let encryption = policy.encryption.as_ref()?;
    Some(encryption.key_secret.clone().unwrap_or_else(|| objects::backup_key(cluster)))
}

/// The backups of a cluster in its first store.
pub fn first_store(cluster: &str, policy: &BackupPolicy) -> RestoreLocation {
    let base = RestoreLocation { cluster_name: cluster.to_owned(), ..RestoreLocation::default() };
    match policy.storage_type() {
        StorageType::S3 => {
            RestoreLocation { s3: Some(policy.s3.clone().unwrap_or_default()), ..base }
        }
        StorageType::Gcs => RestoreLocation { gcs: policy.gcs.clone(), ..base },
        StorageType::Azure => RestoreLocation { azure: policy.azure.clone(), ..base },
        StorageType::PersistentVolume => {
            let claim_name = objects::backup_claim(cluster);
            RestoreLocation { pv: Some(ClaimSource { claim_name }), ..base }
        }
    }
}

/// The backups of a cluster in its copy, if it has one.
pub fn second_store(cluster: &str, policy: &BackupPolicy) -> Option<RestoreLocation> {
    let copy = policy.copy.clone()?;
    Some(RestoreLocation {
        cluster_name: cluster.to_owned(),
        s3: copy.s3,
        gcs: copy.gcs,
        azure: copy.azure,
        ..RestoreLocation::default()
    })
}
