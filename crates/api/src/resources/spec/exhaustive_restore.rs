//! The exhaustive copy of `spec.restore`, which lacks `ifNoBackup`. New fields go into `restore.rs`.
//!
//! It is not in `compat` because two released items that are still in use have this type: the request
//! [`crate::later::Origin`] and [`crate::restored::spec`].

use serde::{Deserialize, Serialize};

use super::restore as today;
use super::restore_source::{RestoreLocation, RestoreTarget};
use super::stores::StorageType;
#[cfg(feature = "crd")]
use crate::resources::rules;

/// The backup that a new cluster starts from. Changes take effect until clients reach the cluster. Keep this field
/// until the cluster has its own backup. Set one of backupClusterName, backup and location.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::RESTORE)))]
pub struct RestorePolicy {
    /// The cluster whose newest backup is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 48), extend("x-kubernetes-validations" = rules::BACKUP_CLUSTER_NAME))
    )]
    pub backup_cluster_name: Option<String>,

    /// The store of that backup: PersistentVolume, S3, GCS or Azure, the same as backup.storageType.
    #[serde(default)]
    pub storage_type: StorageType,

    /// Name of a Backup in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 253)))]
    pub backup: Option<String>,

    /// A location with backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<RestoreLocation>,

    /// The revision or time to restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<RestoreTarget>,

    /// A Secret with the key file of the encrypted backups, under key.txt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 253)))]
    pub key_secret: Option<String>,

    /// Continue from the backup's own revision.
    #[serde(default)]
    pub keep_revisions: bool,
}

impl today::RestorePolicy {
    /// The exhaustive type of the same name, which lacks the newer fields.
    pub fn released(&self) -> RestorePolicy {
        RestorePolicy {
            backup_cluster_name: self.backup_cluster_name.clone(),
            storage_type: self.storage_type,
            backup: self.backup.clone(),
            location: self.location.clone(),
            target: self.target.clone(),
            key_secret: self.key_secret.clone(),
            keep_revisions: self.keep_revisions,
        }
    }
}
