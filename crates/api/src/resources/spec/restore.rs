//! `spec.restore`.

use serde::{Deserialize, Serialize};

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
    /// The cluster whose newest backup is restored. A recreated cluster can use its own name. If several clusters had
    /// the name in this namespace, the one that existed at the target is used, or else the last one that was not
    /// declined. If that may lack writes of an earlier one, the restore waits until you choose one.
    ///
    /// The restore also waits if it cannot tell which cluster existed at the target. A declined cluster is used only if
    /// you ask for its UID, one of its backups or revisions, or a time before the first backup of the cluster that
    /// declined it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 48), extend("x-kubernetes-validations" = rules::BACKUP_CLUSTER_NAME))
    )]
    pub backup_cluster_name: Option<String>,

    /// The type of the store in spec.backup, which holds that backup. You can omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_type: Option<StorageType>,

    /// Name of a Backup in this namespace. Only that backup is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 253)))]
    pub backup: Option<String>,

    /// A location with backups. The Cluster and its Backup objects do not have to exist any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<RestoreLocation>,

    /// The revision or time to restore. Default: the newest.
    ///
    /// If that moment is not stored, the cluster asks before it uses the last one before it. Cannot be combined with
    /// backup. A time in the future stays refused until you change the spec. Without a target, the restore waits for you to
    /// choose a backup if the last changes are only in a damaged one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<RestoreTarget>,

    /// A Secret with the key file of the encrypted backups, under key.txt. Default: the key of spec.backup.encryption,
    /// if that is set. An empty string means that the backups are not encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 253)))]
    pub key_secret: Option<String>,

    /// Continue from the backup's own revision. By default the revision is raised by more than a billion, so that a
    /// client that remembers an old revision does not miss changes. Set this only for a copy that no client of the old
    /// cluster will use.
    ///
    /// With true, an old watch receives nothing until etcd reaches its revision, and a Kubernetes API server keeps
    /// serving objects that were lost.
    #[serde(default)]
    pub keep_revisions: bool,

    /// Leave out all leases and their keys, such as locks and leader keys, so that no former holder gets one back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_leased: bool,

    /// What a new cluster does if no store holds anything under its name: StartEmpty or Wait. With either value,
    /// spec.restore can stay in Git, and restores the latest data whenever the Cluster is recreated.
    ///
    /// The cluster waits while a store fails, a key is missing, kept volumes may be newer, or the original may still be
    /// running. A wrong prefix looks like a first installation, so change the value to Wait after the first backup.
    ///
    /// If several clusters had the name, the one that has all stored writes that you have not declined is restored. If
    /// there is none, the cluster waits for your choice. Backups that do not record what their cluster began from are
    /// selected as for backupClusterName. If the backup volume is gone, the copy is restored. Without spec.version,
    /// the cluster gets the etcd version of the backup.
    ///
    /// backupClusterName must be the cluster's own name. Cannot be combined with target, keepRevisions or
    /// backup.cleanupBackupsOnClusterDelete. StartEmpty needs a bucket, as the store or as its copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_no_backup: Option<IfNoBackup>,
}

impl RestorePolicy {
    /// Without `ifNoBackup`, so that two policies are equal if they ask for the same data.
    #[must_use]
    pub fn without_fallback(self) -> Self {
        Self { if_no_backup: None, ..self }
    }
}

/// What a new cluster does if its stores hold nothing under its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
// In the CRD, this description would replace that of the field.
#[cfg_attr(feature = "crd", schemars(description = ""))]
pub enum IfNoBackup {
    /// It starts without data.
    StartEmpty,
    /// It waits for a backup.
    Wait,
}
