//! Backup policy: where snapshots go, how often, how many stay.

use k8s_openapi::api::core::v1::ResourceRequirements;
use serde::{Deserialize, Serialize};

use super::protection::{CopyPolicy, DrillPolicy, EncryptionPolicy};
use super::retention::Retention;
use super::stores::{AzureSource, GcsSource, PvSource, S3Source, StorageType};
use crate::resources::duration::Duration;
#[cfg(feature = "crd")]
use crate::resources::rules;

/// Where backups go, how often they are taken and how many are kept.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::BACKUP)))]
pub struct BackupPolicy {
    /// PersistentVolume, S3, GCS or Azure. Default: the type of the store that is set, such as S3 for s3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_type: Option<StorageType>,

    /// A volume for the backups.
    ///
    /// Only a backup's owner and the fsGroup can read its files. If the operator runs with --pv-provisioner, create
    /// its StorageClass etcd-backup-… yourself, or set storageClassName.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pv: Option<PvSource>,

    /// A bucket in Amazon S3 or a compatible store. If empty, the bucket that the operator was started with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Source>,

    /// A bucket of Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsSource>,

    /// A container of Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureSource>,

    /// Seconds between backups. Default, also for 0: 1800. A backup is skipped if nothing has changed since the last
    /// one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("x-kubernetes-validations" = rules::BACKUP_INTERVAL))
    )]
    pub backup_interval_in_second: Option<i64>,

    /// When to take backups, in the five fields of a Kubernetes CronJob, such as 0 3 * * * for every day at 03:00, or
    /// as one of @hourly, @daily, @weekly, @monthly and @yearly. Cannot be combined with backupIntervalInSecond.
    ///
    /// If several scheduled runs are missed, the sidecar takes one catch-up backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 128), extend("x-kubernetes-validations" = rules::SCHEDULE))
    )]
    pub schedule: Option<String>,

    /// Time zone of schedule, such as Europe/Berlin. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 64), extend("x-kubernetes-validations" = rules::TIME_ZONE))
    )]
    pub time_zone: Option<String>,

    /// Take no scheduled backups. A Backup object, an upgrade, a recovery or the deletion of the cluster still triggers
    /// a backup.
    ///
    /// The age of the newest backup is not checked, and the sidecar takes no backups to repair the store.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspend: bool,

    /// Number of backups to keep; older ones are deleted. 0 keeps all.
    ///
    /// Default, unless retention is set: the last 5, the last one of each of 14 days, and for 14 days each one that a
    /// Backup object has requested. If a backup volume is short of room, all but the last 5 give way, oldest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::MAX_BACKUPS)))]
    pub max_backups: Option<i64>,

    /// Number of backups to keep for each period. A backup is kept if any of these rules or maxBackups selects it. The
    /// newest backup is always kept.
    ///
    /// Retention also keeps the newest good backup, locked ones, those that were read within the last day, and those
    /// that a change log starts from. A backup that needs another key or is in an archive tier stays until a newer
    /// one can be read and no change log continues it. Retention also works in a full store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,

    /// If a backup has under half the keys of the one before, and at least 100 fewer, hold that earlier backup for 14
    /// days in both stores, regardless of retention. Default: true. Set it to false if etcd is emptied routinely.
    ///
    /// At most two backups are held: the newest, and the one with the most keys. To release one, set keep: false in its
    /// Backup object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_before_key_drop: Option<bool>,

    /// Stores every change in etcd within seconds, in addition to the backups, so that any point in time can be
    /// restored. Default: {}. To store only backups, set enabled: false.
    ///
    /// If this field is unset and a backup volume is short of room, the oldest part of the log is deleted early, and
    /// the log pauses while the next backup needs all the room.
    ///
    /// The log takes a new cluster's first backup; if it has not started after five seconds, the schedule does. It
    /// also takes one after a recovery or a restore, with the reason on-demand, and new writes can be restored once
    /// that is stored. Without a log, a restore takes a backup too, but a recovery waits for the schedule.
    ///
    /// The log does not record users and roles, so a change to them causes a backup. That backup is used for the
    /// revisions since the change, unless it would drop passwords. The first backup with authentication stays as long
    /// as the log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_log: Option<ChangeLog>,

    /// Encrypts backups and the change log before they leave the sidecar, in the age format. If unset, they are only
    /// compressed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<EncryptionPolicy>,

    /// Keeps a copy of the backups and the change log in another store. A recovery uses whichever store is left.
    ///
    /// The sidecar does not start without the copy's Secret. A damaged object is replaced with the good one from the
    /// other store, unless it is locked. An object in an archive tier is neither copied nor replaced. If the first
    /// store is full or its bucket is gone, a recovery stores the surviving member's backup in the copy. No other
    /// backup goes there directly, so repair the first store afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<CopyPolicy>,

    /// Restores the newest backup in a pod of its own on a schedule, and compares the result with the cluster. {}:
    /// daily. If unset, no drills run.
    ///
    /// A drill compares each key's name, value, revisions, version and lease at the restored revision, so a store
    /// that lags behind still passes. If etcd has compacted that revision, it compares the keys that have not changed
    /// since. A full database does not fail a drill; the message then asks for a larger quota.
    ///
    /// The pod CLUSTER-drill has the members' resources and node rules, and prefers a node without a member, whose
    /// disk it could slow. It requests ephemeral storage of twice the database, plus 256 MiB, plus nine times the
    /// stored change log since the backup. Its etcd listens only on 127.0.0.1, and requires a certificate that no
    /// other client has.
    ///
    /// If Kubernetes refuses the pod, the operator retries with a lower memory request: the size of the database, plus
    /// 512 MiB, plus four times that change log. CPU and limits stay, so a quota on limits.memory needs room for one
    /// more member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drill: Option<DrillPolicy>,

    /// Recovery point objective, such as 1h. The condition BackupHealthy is False once the newest backup is older than
    /// this. Default: three intervals, or two runs of the schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rpo: Option<Duration>,

    /// Delete the backups together with the cluster. False keeps them, so that the cluster can be
    /// created again from them.
    ///
    /// True also deletes backups with keep: true, but nothing in the copy. The operator gives up the cleanup or the
    /// final backup after a minute without progress, and an Event says what is left undone.
    #[serde(default)]
    pub cleanup_backups_on_cluster_delete: bool,

    /// Service account of the backup sidecar and of the pod that reads backups for a restore. Without
    /// credentialsSecret, these pods access the bucket with this identity. Default: the service account in spec.pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SERVICE_ACCOUNT))
    )]
    pub service_account_name: Option<String>,

    /// CPU and memory of the backup sidecar and the pod that reads backups. Default: requests of 10m CPU (100m with a
    /// change log) and 64Mi, limits of 1 CPU and 256Mi. If the namespace's LimitRange refuses these, its defaults
    /// apply. {}: no requests or limits.
    ///
    /// If changeLog is unset, a sidecar that already requests 10m keeps that, and so does one whose pod is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
}

impl BackupPolicy {
    /// The change log of a Cluster with this policy, or `None` if it is off.
    pub fn change_log(&self) -> Option<ChangeLog> {
        Some(self.change_log.unwrap_or_default()).filter(|log| log.enabled != Some(false))
    }

    /// The type of the first store.
    pub fn storage_type(&self) -> StorageType {
        let named = [
            (StorageType::PersistentVolume, self.pv.is_some()),
            (StorageType::S3, self.s3.is_some()),
            (StorageType::Gcs, self.gcs.is_some()),
            (StorageType::Azure, self.azure.is_some()),
        ];
        let named = named.into_iter().find_map(|(type_, is_set)| is_set.then_some(type_));
        self.storage_type.or(named).unwrap_or_default()
    }
}

/// How fast changes are stored, and for how long they are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::CHANGE_LOG)))]
pub struct ChangeLog {
    /// False turns the change log off. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The time within which a change is stored, while the sidecar and the store work. While clients write, the sidecar
    /// stores one object every maxLoss/2. Default: 2s.
    ///
    /// While the store is unreachable, the sidecar queues up to 16 MiB in memory and 1 GiB on disk. A log that stalls
    /// without an error is reported after 75 seconds plus maxLoss.
    ///
    /// The log is overloaded if it is over 10,000 revisions behind, if one revision has over 32 MiB, or if a backlog
    /// of over 32 MiB includes a change of over 10,000 small keys. It then restarts from a new backup. From the third
    /// overload in a row, each within 20 minutes of the last restart, it pauses until 1, 2, 4, 8 and at most 10
    /// minutes after that restart. maxLoss does not hold during the pause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_loss: Option<Duration>,
    /// How far back any point in time can be restored. Data deleted in etcd, including Secrets, stays in the store for
    /// that long. Default: 24h.
    ///
    /// Lowering it frees only the changes before a backup that is at least that old. If you turn the log off, it
    /// is deleted a day later, provided that a backup has its last change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<Duration>,
}
