//! The `EtcdRestore` resource: a restore of a running cluster in place, and what the cluster's status records of it.

#![allow(clippy::duplicated_attributes, reason = "each column names its type")]

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use serde::{Deserialize, Serialize};

use super::pinned_backup::PinnedBackup;
#[cfg(feature = "crd")]
use super::rules;
use super::spec::restore_source::{RestoreLocation, RestoreTarget};

/// What to restore. Set target, backup or location; location can have a target too. The spec cannot be changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(kube::CustomResource, schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::IN_PLACE)))]
#[cfg_attr(
    feature = "crd",
    kube(
        group = "etcd.coreos.com",
        version = "v1beta1",
        kind = "EtcdRestore",
        plural = "etcdrestores",
        namespaced,
        doc = "Restores a running cluster in place, once. The cluster keeps its name, Services and Secrets. Its present \
               data is backed up first, so another EtcdRestore can undo this one.",
        status = "EtcdRestoreStatus",
        derive = "PartialEq",
        selectable = ".spec.clusterName",
        printcolumn(
            name = "Cluster",
            type_ = "string",
            json_path = ".spec.clusterName",
            description = "The cluster that is restored."
        ),
        printcolumn(
            name = "Phase",
            type_ = "string",
            json_path = ".status.phase",
            description = "The state of the restore."
        ),
        printcolumn(
            name = "Revision",
            type_ = "integer",
            json_path = ".status.selected.revision",
            description = "The revision whose data is restored."
        ),
        printcolumn(
            name = "Undo",
            type_ = "string",
            json_path = ".status.undoBackup",
            description = "The Backup with the data from before."
        ),
        printcolumn(
            name = "Message",
            type_ = "string",
            json_path = ".status.message",
            priority = 1,
            description = "What is happening, or why it failed."
        ),
        printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
    )
)]
pub struct EtcdRestoreSpec {
    /// Name of the cluster, in the same namespace. The cluster needs spec.backup.
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 48)))]
    pub cluster_name: String,

    /// The metadata.uid of that cluster. If set, any other cluster of the name is left alone. Set it if you keep this
    /// object in Git.
    ///
    /// A restore is also skipped if its cluster does not exist or has never reached its size, or if one of the
    /// cluster's last ten restores had the same name and spec, and succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 64)))]
    pub cluster_uid: Option<String>,

    /// The revision or time to restore, from the cluster's own backups or from location.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<RestoreTarget>,

    /// Name of a Backup in this namespace. Exactly that backup is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 253)))]
    pub backup: Option<String>,

    /// A location with the backups of any cluster. Without a target, its newest data is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<RestoreLocation>,

    /// A Secret with the key file of another cluster's encrypted backups, under key.txt. Default: the key of this
    /// cluster's spec.backup.encryption. An empty string means that those backups are not encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 253)))]
    pub key_secret: Option<String>,

    /// If the target is not stored exactly, restore the last stored point before it. By default the restore fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_inexact: bool,

    /// Restore data without authentication into a cluster that has it. Anybody who reaches the cluster can then read the
    /// data until authentication is switched on again. By default the restore fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_passwords: bool,

    /// True leaves out all leases and their keys, such as locks and leader keys. False gives them back to their former
    /// holders. If unset, the sidecar builds the database in its /tmp, and the restore fails if one has changed hands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skip_leased: Option<bool>,
}

/// The state of the restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct EtcdRestoreStatus {
    /// Pending: waits for its turn or for the cluster. Checking: the requested data is being read, and nothing was
    /// changed. Saving: writes are refused while the present data is backed up. Restoring: the members are being
    /// replaced. Succeeded: the cluster serves the requested data. Failed: the cluster has the data that it had before.
    /// Skipped: the object was not meant for this cluster, and nothing was changed.
    ///
    /// A Pending restore waits for an earlier one, a quorum, a member's node, the end of an upgrade, usable
    /// certificates or an admission webhook, and fails after an hour. Checking also tests that this etcd version can
    /// start on the data. While backups are failing, etcd keeps serving in Saving until one is stored. In Succeeded,
    /// the restored data has a backup, but other members may still be joining.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "EtcdRestorePhase"))]
    pub phase: Option<EtcdRestorePhase>,

    /// The current activity, the result, or why the restore failed and what to do.
    ///
    /// A restore fails before etcd is frozen if Kubernetes refuses a new member's pod or claim in a dry run, in which
    /// the present members' quota counts as free. It fails if the undo backup is not uploading two minutes or more
    /// after the start, is not stored after an hour, or if a member's node fails before it is stored. While the old
    /// members still run, it fails if a certificate is unusable, if the sidecar does not answer two minutes after
    /// that backup, or an hour after it.
    ///
    /// Later, it fails if the new claim is not bound after two minutes, or after recovery.replaceAfter while a
    /// provisioner works on it. It also fails if the first member cannot restore the data in three attempts, if etcd
    /// crashes on it, or if the operator cannot log in. The cluster then returns to its old volumes if a majority of
    /// them is left, and otherwise to the undo backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// UID of the cluster that is restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,

    /// The data that is restored, once it was read and found intact.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "SelectedData"))]
    pub selected: Option<SelectedData>,

    /// The Backup with all data from before. To undo this restore, create an EtcdRestore with this name in spec.backup.
    /// Retention keeps the backup until you set keep: false on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undo_backup: Option<String>,

    /// When the restore began to change the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_time: Option<Time>,

    /// When the cluster accepted writes again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finish_time: Option<Time>,

    /// The metadata.generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Ready: it succeeded. Reconciling: it is in progress. Stalled: it failed. A skipped restore has none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "x-kubernetes-list-type" = "map",
            "x-kubernetes-list-map-keys" = ["type"]
        ))
    )]
    pub conditions: Vec<Condition>,
}

/// The progress of a restore in place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum EtcdRestorePhase {
    /// Waits for its turn or for the cluster.
    Pending,
    /// The requested data is being read.
    Checking,
    /// The present data is being backed up.
    Saving,
    /// The members are being replaced.
    Restoring,
    /// The cluster serves the requested data.
    Succeeded,
    /// The cluster has the data that it had before.
    Failed,
    /// Not meant for this cluster.
    Skipped,
    /// A phase that a newer operator wrote.
    #[serde(other)]
    #[cfg_attr(feature = "crd", schemars(skip))]
    Unknown,
}

impl EtcdRestorePhase {
    /// The word as the API writes it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Checking => "Checking",
            Self::Saving => "Saving",
            Self::Restoring => "Restoring",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
            Self::Skipped => "Skipped",
            Self::Unknown => "Unknown",
        }
    }

    /// Whether nothing more happens.
    pub const fn is_final(self) -> bool {
        !matches!(self, Self::Pending | Self::Checking | Self::Saving | Self::Restoring)
    }
}

/// The data that a restore in place restores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct SelectedData {
    /// The backup from which the restore begins.
    pub backup: PinnedBackup,

    /// The revision whose data is restored.
    pub revision: i64,

    /// The same in a sentence, with anything that differs from the request.
    pub message: String,

    /// The highest revision in the backups of the source. The restored cluster continues above it.
    #[serde(default)]
    pub highest_revision: i64,

    /// True if the data is not read from the cluster's own backups.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,

    /// True if the keys with leases are left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_leased: bool,
}

/// A restore in place, as the cluster records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct InPlaceRestoreStatus {
    /// Name of the EtcdRestore.
    pub name: String,

    /// UID of the EtcdRestore.
    pub uid: String,

    /// A hash of its spec. The same name and spec are not restored a second time.
    #[serde(default)]
    pub asked: String,

    /// The data that is restored.
    pub selected: SelectedData,

    /// When it began.
    pub began: Time,

    /// When it ended, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished: Option<Time>,

    /// Why it was given up, if it was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,

    /// The backup with all data from before. After a successful restore, no recovery uses this backup or an older one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<PinnedBackup>,
}

impl InPlaceRestoreStatus {
    /// Whether the cluster has served the requested data.
    pub fn has_succeeded(&self) -> bool {
        self.finished.is_some() && self.failure.is_none()
    }
}
