//! Backup policy: where snapshots go, how often, how many stay.

use k8s_openapi::api::core::v1::ResourceRequirements;
use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use super::rules;
use super::stores::{AzureSource, GcsSource, PvSource, S3Source, StorageType};
use crate::duration::Duration;

/// Where backups go, how often they are taken and how many are kept.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::BACKUP)))]
pub struct BackupPolicy {
    /// PersistentVolume, S3, GCS or Azure.
    #[serde(default)]
    pub storage_type: StorageType,

    /// The volume, with storageType PersistentVolume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pv: Option<PvSource>,

    /// The bucket, with storageType S3. Empty or absent: the bucket that the operator was started
    /// with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Source>,

    /// The bucket, with storageType GCS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsSource>,

    /// The container, with storageType Azure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureSource>,

    /// Seconds between backups. Absent or 0: 1800. A backup is left out when nothing changed
    /// since the last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("x-kubernetes-validations" = rules::BACKUP_INTERVAL))
    )]
    pub backup_interval_in_second: Option<i64>,

    /// When backups are taken, in the five fields of a Kubernetes CronJob, such as 0 3 * * * for
    /// every day at three, or as one of @hourly, @daily, @weekly, @monthly and @yearly. Instead of
    /// backupIntervalInSecond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 128), extend("x-kubernetes-validations" = rules::SCHEDULE))
    )]
    pub schedule: Option<String>,

    /// Time zone of schedule, such as Europe/Berlin. Absent: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 64), extend("x-kubernetes-validations" = rules::TIME_ZONE))
    )]
    pub time_zone: Option<String>,

    /// Take no scheduled backups. Those that a Backup, an upgrade, a recovery or the deletion of the
    /// cluster orders are taken all the same.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspend: bool,

    /// Backups that are kept; older ones are deleted. Absent: 5, or what retention says alone.
    /// 0: all are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::MAX_BACKUPS)))]
    pub max_backups: Option<i64>,

    /// Backups that are kept for longer: a number for each span of time. A backup stays while any
    /// of these or maxBackups wants it. The newest always stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,

    /// Every change of etcd is stored within seconds, beside the backups, so that hardly anything is lost and any moment
    /// can be restored. Absent: only the backups are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_log: Option<ChangeLog>,

    /// How much may be lost at most, such as 1h: once the newest backup is older than this, the
    /// condition BackupHealthy is False. Absent: three intervals, or two runs of the schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rpo: Option<Duration>,

    /// Delete the backups together with the cluster. False keeps them, so that the cluster can be
    /// created again from them.
    #[serde(default)]
    pub cleanup_backups_on_cluster_delete: bool,

    /// Service account of the backup sidecar, and of the pod that reads backups for a restore: the identity
    /// with which they open a bucket without credentialsSecret. Absent: that of spec.pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SERVICE_ACCOUNT))
    )]
    pub service_account_name: Option<String>,

    /// CPU and memory of the same pods. Absent: requests of 10m CPU (100m with a change log) and 64Mi memory, limits of 1
    /// CPU and 256Mi; what the namespace's LimitRange says where that refuses these. {}: none asked for either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
}

/// How fast changes are stored, and for how long they are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::CHANGE_LOG)))]
pub struct ChangeLog {
    /// What may be lost at most when nothing is left but the store. Each half of it is an object while clients write.
    /// Absent: 2s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_loss: Option<Duration>,
    /// How far back any moment can be restored. What is deleted in etcd stays in the store for that long, Secrets too.
    /// Absent: 24h.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<Duration>,
}

/// How many backups are kept for how long. The newest of each hour, day, week or month counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::RETENTION)))]
pub struct Retention {
    /// The newest, this many.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_last: Option<i32>,
    /// The last of each hour, for this many hours that have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_hourly: Option<i32>,
    /// The last of each day (UTC), for this many days that have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_daily: Option<i32>,
    /// The last of each week (from Monday, UTC), for this many weeks that have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_weekly: Option<i32>,
    /// The last of each month (UTC), for this many months that have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_monthly: Option<i32>,
}
