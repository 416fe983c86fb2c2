//! Which clusters get the condition `Rebuildable`, and which get its alert. Pure.

use api::resources::{ClusterSpec, spec::StorageType};

/// Whether the spec has a setting whose purpose is a rebuild.
pub fn is_expected(spec: &ClusterSpec) -> bool {
    let encryption = spec.backup.as_ref().and_then(|policy| policy.encryption.as_ref());
    spec.restore.as_ref().is_some_and(|restore| restore.if_no_backup.is_some())
        || encryption.is_some_and(|it| it.include_secrets)
}

/// Whether the operator works out if a rebuild would succeed.
pub fn is_forecast(spec: &ClusterSpec) -> bool {
    is_expected(spec)
        || spec.backup.as_ref().is_some_and(|it| {
            it.copy.is_some() || it.storage_type() != StorageType::PersistentVolume
        })
}
