//! The `Backup` resource: one snapshot, asked for by a person or recorded by the schedule.

#![allow(clippy::duplicated_attributes, reason = "each column names its type")]

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use super::rules;

/// The requested backup. The cluster cannot be changed: create a new object for a new backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(kube::CustomResource, schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::BACKUP_SPEC)))]
#[cfg_attr(
    feature = "crd",
    kube(
        group = "etcd.coreos.com",
        version = "v1beta1",
        kind = "Backup",
        plural = "backups",
        shortname = "etcdbackup",
        shortname = "etcdbackups",
        namespaced,
        doc = "A snapshot of an etcd cluster. Create one to take a backup now. The operator also creates one for each \
               scheduled backup. It outlives its cluster, so that a restore can refer to it.",
        status = "BackupStatus",
        derive = "PartialEq",
        printcolumn(
            name = "Cluster",
            type_ = "string",
            json_path = ".spec.clusterName",
            description = "The cluster that was backed up."
        ),
        printcolumn(
            name = "Phase",
            type_ = "string",
            json_path = ".status.phase",
            description = "The state of the backup. Stored means that it can be restored."
        ),
        printcolumn(
            name = "Revision",
            type_ = "integer",
            json_path = ".status.revision",
            description = "The last revision in the backup."
        ),
        printcolumn(
            name = "Size",
            type_ = "string",
            json_path = ".status.size",
            description = "The size of the database in the backup."
        ),
        printcolumn(
            name = "Taken",
            type_ = "date",
            json_path = ".status.finishTime",
            description = "How long ago it was stored."
        ),
        printcolumn(
            name = "Kept",
            type_ = "boolean",
            json_path = ".status.kept",
            priority = 1,
            description = "Whether it is kept from retention."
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
pub struct BackupSpec {
    /// Name of the cluster, in the same namespace. The cluster needs spec.backup, which names the store.
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 48), extend("x-kubernetes-validations" = rules::CLUSTER_NAME))
    )]
    pub cluster_name: String,

    /// What happens to the stored snapshot when this object is deleted. Retain keeps it, until
    /// the cluster's policy removes it. Delete removes it too.
    ///
    /// With Retain, the operator recreates this object while the cluster exists. Delete works only while the cluster
    /// has a sidecar, and deletes nothing in the copy.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,

    /// True: retention never deletes the stored snapshot, even after this object is deleted. False removes that
    /// protection, and ends the 14 days for which a requested backup or one from before most keys vanished is held. If
    /// unset, the protection does not change.
    ///
    /// The backup is protected once status.kept is true, and returns to retention within a day of being set to false.
    /// deletionPolicy Delete still deletes a kept backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<bool>,
}

/// What happens to the stored snapshot when its object is deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum DeletionPolicy {
    /// The snapshot is kept.
    #[default]
    Retain,
    /// The snapshot is deleted.
    Delete,
}

/// The state of the backup.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct BackupStatus {
    /// Pending: not started. Uploading: in progress. Stored: complete, checked while it was written, and ready to be
    /// restored. Verified: read back. Proven: restored in a drill. Failed: see message.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "BackupPhase"))]
    pub phase: Option<BackupPhase>,

    /// The current activity, or why the backup failed and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// The name of the backup in the store: the revision in hexadecimal, a dash and the start time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,

    /// The store's URL with the path of the snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,

    /// The store's URL, with the endpoint as its only option.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,

    /// The stores that have the backup, first and copy, if the cluster has spec.backup.copy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stores: Vec<String>,

    /// UID of the cluster that was backed up. A cluster recreated under the same name has another UID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,

    /// Why it was taken: scheduled, on-demand, before-recovery, before-upgrade, before-hibernation,
    /// before-restore or final.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,

    /// etcd version of the member that it was taken from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_version: Option<String>,

    /// The last revision in the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,

    /// The revision up to which history was compacted. Values can be read from here to revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compact_revision: Option<i64>,

    /// Human-readable size of the database, such as 1.1 GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,

    /// Size of the database in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub raw_size_bytes: Option<i64>,

    /// Compressed size in the store, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored_size_bytes: Option<i64>,

    /// SHA-256 of the manifest, by which a restore pins the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest_digest: Option<String>,

    /// True if retention never deletes the backup.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub kept: bool,

    /// True once keep: false has taken effect.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub released: bool,

    /// When the backup started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_time: Option<Time>,

    /// When the backup finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finish_time: Option<Time>,

    /// The metadata.generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Ready: the backup is stored. Reconciling: it is in progress. Stalled: it failed.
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

/// The progress of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum BackupPhase {
    /// Not started.
    Pending,
    /// In progress.
    Uploading,
    /// Complete, its structure checked while it was written.
    Stored,
    /// Read back.
    Verified,
    /// Restored in a drill.
    Proven,
    /// Not taken.
    Failed,
    /// A phase that a newer operator wrote.
    #[serde(other)]
    #[cfg_attr(feature = "crd", schemars(skip))]
    Unknown,
}

impl BackupPhase {
    /// The word as the API writes it, for reasons of conditions.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Uploading => "Uploading",
            Self::Stored => "Stored",
            Self::Verified => "Verified",
            Self::Proven => "Proven",
            Self::Failed => "Failed",
            Self::Unknown => "Unknown",
        }
    }
}
