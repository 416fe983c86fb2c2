//! The status of a `Cluster`. It reports to the person on call, and is also the operator's only memory.

pub(crate) mod adoption;
pub(crate) mod backup_service;
pub(crate) mod hibernation;
pub mod legacy;
pub(crate) mod members;
pub(crate) mod modes;
pub(crate) mod phase;
pub(crate) mod problem;
pub(crate) mod protection;
pub(crate) mod question;
pub(crate) mod records;
pub(crate) mod restore;
pub(crate) mod upgrade;

pub use adoption::{AdoptionStatus, FrozenSource, OldMemberStatus};
pub use backup_service::{
    BackupServiceStatus, ChangeLogStatus, FinalBackupStatus, LogHoleStatus, RecentBackupStatus,
};
pub use hibernation::HibernationStatus;
pub use members::{
    Downtime, FailedPods, Health, MemberStage, MemberStatus, MembersStatus, Replacement, Role,
};
pub use modes::{Defaults, MemberModes, TlsMode};
pub use phase::Phase;
pub use problem::Problem;
pub use protection::{CopyStatus, DrillStatus, KeyStatus};
pub use question::{Choice, Question};
pub use records::{
    BackupFailure, CredentialsRecord, DroppedChanges, FailedJoin, LaterRecord, LostChanges,
    Records, RestoredInPlace, SeenRevision, StartRecord,
};
pub use restore::{LastRestoreStatus, RestoreCause, RestoreStage, RestoreStatus};
pub use upgrade::{ImageStatus, UpgradeStatus};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::etcd_restore::InPlaceRestoreStatus;
use crate::names::{condition::status::UNKNOWN, reason::Reason};

/// The state of the cluster, as the operator last observed it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, remote = "Self")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct ClusterStatus {
    /// The state in one word.
    ///
    /// Creating: has not served yet. Running: matches the spec. Scaling: members are being added or removed. Upgrading:
    /// members are being moved to another version or image. Healing: a member is down or being replaced; clients are
    /// served. NoQuorum: no majority of members answers, but their data is not known to be gone. QuorumLost: the data
    /// of a majority is gone, and you have to act. Recovering: the cluster is being restored from a backup.
    /// Unrecoverable: the data of a majority is gone, and there is no backup to restore. Hibernated: spec.hibernated is
    /// true, and no member is running. Paused: spec.paused is true. Failed: you have to change something.
    #[serde(skip_serializing_if = "Option::is_none")]
    // Without this, the schema shows the enum's own documentation and not this one.
    #[cfg_attr(feature = "crd", schemars(with = "Phase"))]
    pub phase: Option<Phase>,

    /// The first problem, or else what the operator is doing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// All that is not as it should be: causes first, and the worst first. The conditions, the message, the alerts and
    /// kubectl etcd status follow from this list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Problem>,

    /// The metadata.generation that this status describes. A lower value than the object's means that the operator has
    /// not seen the last change yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Number of members that etcd lists, including learners and unstarted members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<i32>,

    /// Ready voting members out of spec.size, such as 3/3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<String>,

    /// Label selector of the members' pods, for the scale subresource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,

    /// Names of the members, by readiness.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<MembersStatus>,

    /// One row for each member.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "x-kubernetes-list-type" = "map",
            "x-kubernetes-list-map-keys" = ["name"]
        ))
    )]
    pub member_statuses: Vec<MemberStatus>,

    /// The etcd version that the members run, without a leading v. During an upgrade, the version that it started from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current_version: Option<String>,

    /// The target version of the upgrade in progress, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_version: Option<String>,

    /// The target and progress of the upgrade in progress, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "UpgradeStatus"))]
    pub upgrade: Option<UpgradeStatus>,

    /// The last spec.pod and spec.etcd with which all members ran, without labels and annotations.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(with = "Value", extend(
            "type" = "object",
            "x-kubernetes-preserve-unknown-fields" = true
        ))
    )]
    pub proven_pods: Option<Value>,

    /// Set if members did not start with the current spec.pod and spec.etcd. Pods are created from provenPods until
    /// those fields change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "FailedPods"))]
    pub failed_pods: Option<FailedPods>,

    /// etcd's ID of the cluster, in hexadecimal as etcdctl prints it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,

    /// The lowest member number that was never used; the next member gets it. It is raised before
    /// a number is used and never lowered, so that no name is used twice.
    pub next_member: i32,

    /// The last size that the cluster reached with every member healthy; 0 before the first time. The operator uses it
    /// to distinguish healing from scaling.
    pub reached_size: i32,

    /// True once the cluster has served clients; never reset. Until then the cluster has no data, so a first member
    /// that does not start may be deleted with its data. Afterwards the operator never deletes what may be the last
    /// copy of the data.
    pub served: bool,

    /// Number of times that the operator began to replace the cluster's data with a backup: after a lost quorum, for a
    /// restore in place, or to resume from a hibernation without volumes.
    #[serde(skip_serializing_if = "is_zero")]
    pub recoveries: i32,

    /// The backup and stage of the restore in progress, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "RestoreStatus"))]
    pub restore: Option<RestoreStatus>,

    /// The progress of the hibernation, if any, and the backup that holds the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "HibernationStatus"))]
    pub hibernation: Option<HibernationStatus>,

    /// The last ten restores in place, oldest first. Only the last one can be in progress.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub in_place_restores: Vec<InPlaceRestoreStatus>,

    /// The last completed restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "LastRestoreStatus"))]
    pub last_restore: Option<LastRestoreStatus>,

    /// The highest revision known to have been used, as of the last restore or takeover of volumes. The next restore
    /// continues above it, so that no revision is used for two changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub highest_revision: Option<i64>,

    /// The running etcd that is being taken over, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "AdoptionStatus"))]
    pub adoption: Option<AdoptionStatus>,

    /// The Service that clients connect to, in the cluster's namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_name: Option<String>,

    /// Port of that Service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_port: Option<i32>,

    /// The backups, while spec.backup is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "BackupServiceStatus"))]
    pub backup_service_status: Option<BackupServiceStatus>,

    /// The last restore drill from each store, with spec.backup.drill.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drills: Vec<DrillStatus>,

    /// What the operator remembers for its own decisions.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "Records"))]
    pub records: Option<Records>,

    /// Standard Kubernetes conditions, such as Ready, Available, Degraded and BackupHealthy. The manual lists them all
    /// in docs/status.md.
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

impl Serialize for ClusterStatus {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

/// The status of an earlier release is migrated as it is read, so no other code has to know it.
impl<'a> Deserialize<'a> for ClusterStatus {
    fn deserialize<D: serde::Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        let mut status = Self::deserialize(deserializer)?;
        let Self {
            records, problems, conditions, message, observed_generation, last_restore, ..
        } = &mut status;
        let restored = last_restore.as_ref().and_then(|last| last.message.as_deref());
        let from_messages =
            || legacy::records(message.as_deref(), *observed_generation, conditions, restored);
        let records = records.get_or_insert_with(from_messages);
        if records.lease.is_none() && problems.is_empty() {
            *problems = legacy::problems(conditions, records);
        }
        Ok(status)
    }
}

impl ClusterStatus {
    /// The records, which are empty in a new status.
    pub fn records(&self) -> Records {
        self.records.clone().unwrap_or_default()
    }

    /// The same as [`Self::records`], for changing them.
    pub fn records_mut(&mut self) -> &mut Records {
        self.records.get_or_insert_default()
    }

    /// The problem that decides this condition: its first one, preferably with a status other than Unknown.
    pub fn problem_of(&self, condition: &str) -> Option<&Problem> {
        self.problems
            .iter()
            .filter(|it| it.condition() == condition)
            .min_by_key(|it| it.status() == UNKNOWN)
    }

    /// The problem that the message and the plugin begin with.
    pub fn first_problem(&self) -> Option<&Problem> {
        self.problems.iter().find(|it| it.needs_attention() || it.holds_up())
    }

    /// The problem with this reason.
    pub fn problem(&self, reason: Reason) -> Option<&Problem> {
        self.problems.iter().find(|it| it.reason == reason)
    }

    /// When this condition last changed its status.
    pub fn changed(&self, condition: &str) -> Option<jiff::Timestamp> {
        Some(self.conditions.iter().find(|it| it.type_ == condition)?.last_transition_time.0)
    }

    /// Whether etcd serves its clients.
    pub fn serves(&self) -> bool {
        let is_stopped = self.hibernation.as_ref().is_some_and(|it| it.ending)
            || self.phase == Some(Phase::Hibernated);
        self.served && !is_stopped && !self.problems.iter().any(Problem::stops_etcd)
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &i32) -> bool {
    *number == 0
}
