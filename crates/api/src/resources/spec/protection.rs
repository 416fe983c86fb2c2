//! The parts of a backup policy that protect stored backups: encryption, a copy, and restore drills.

use serde::{Deserialize, Serialize};

use super::retention::Retention;
use super::stores::{AzureSource, GcsSource, S3Source};
use crate::resources::duration::Duration;
#[cfg(feature = "crd")]
use crate::resources::rules;

/// The keys with which backups and the change log are encrypted. Set escrow, keySecret or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::ENCRYPTION)))]
pub struct EncryptionPolicy {
    /// Up to four age public keys (age1…) whose secret keys you keep outside Kubernetes. Each backup contains the
    /// cluster's key file, encrypted to them, so any one of them can recover it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 4), inner(length(max = 4096)), extend("x-kubernetes-validations" = rules::ESCROW))
    )]
    pub escrow: Vec<String>,

    /// A Secret in the cluster's namespace with an age identity file under key.txt. Its last key encrypts, and all of
    /// its keys decrypt. Default: the operator creates CLUSTER-backup-key, which outlives the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub key_secret: Option<String>,

    /// Also store the client CA, the connection Secret, root's password and the JWT key in each backup, so that clients
    /// keep their credentials if the cluster is rebuilt in another Kubernetes. Anyone with the backup key can then
    /// issue certificates for the running cluster. Default: false.
    ///
    /// Entries that you added to the connection Secret are left out, and so is the peer CA, which a rebuilt cluster
    /// does not need. A changed Secret causes a backup even if etcd is idle: at most one in five minutes, and none
    /// with suspend. The kubelet takes a minute or two to show the sidecar the change. If a Secret cannot be
    /// attached, the backup is stored without it, and BackupHealthy reports SecretsNotSaved.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub include_secrets: bool,
}

/// The store for the copy of the backups and the change log. Set one of s3, gcs and azure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::COPY)))]
pub struct CopyPolicy {
    /// A bucket in Amazon S3 or a compatible store, with the same fields as spec.backup.s3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Source>,

    /// A bucket of Google Cloud Storage, with the same fields as spec.backup.gcs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsSource>,

    /// A container of Azure Blob Storage, with the same fields as spec.backup.azure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureSource>,

    /// Number of backups to keep in the copy for each period. Default: the same rules as in the first store.
    ///
    /// While the cluster is idle, these rules are applied once an hour. Only then does the sidecar notice an older
    /// object that was deleted from the copy, or marked as damaged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
}

/// When the newest backup is restored on trial, and how long that may take.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct DrillPolicy {
    /// When to run drills, in the same form and time zone as spec.backup.schedule. Default: daily, at a time derived
    /// from the cluster's UID.
    ///
    /// Drills run only in the phase Running, and the operator's --concurrent-drills limits how many run at a time. If
    /// you change a store, its last result is discarded, and a drill runs as soon as the new store has a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 128), extend("x-kubernetes-validations" = rules::SCHEDULE))
    )]
    pub schedule: Option<String>,

    /// Recovery time objective, such as 2m. The condition RestoreProven is False if a restore takes longer. Default: no
    /// limit.
    ///
    /// The time runs from the start of the download to etcd's first write, on a node's own disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rto: Option<Duration>,
}
