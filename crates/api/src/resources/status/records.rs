//! `status.records`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use super::members::{Downtime, Replacement};
use super::modes::{Defaults, MemberModes};
use super::question::Question;

/// What the operator remembers for its own decisions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[expect(clippy::struct_excessive_bools, reason = "these are independent facts")]
pub struct Records {
    /// The highest revision that was reported as stored since the last restore. It is updated whenever the status
    /// changes for another reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored_revision: Option<i64>,
    /// The credentials with which the operator logs in to etcd.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<CredentialsRecord>,
    /// The last recovery that could not restore all stored changes, until that is acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dropped_changes: Option<DroppedChanges>,
    /// When backups were found to have disappeared from the store. Set for a day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups_lost: Option<Time>,
    /// True while Backup objects exist whose backups were lost with their volume.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub volume_lost: bool,
    /// The addresses of the stores that status.drills refers to: the first store, then the copy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drilled_stores: Vec<String>,
    /// The data whose restore ends the condition LaterData.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub later_data: Option<LaterRecord>,
    /// The metadata.generation whose spec.restore.target.time was refused because it was in the future.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub future_target: Option<i64>,
    /// What the search for earlier data of this name has found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<StartRecord>,
    /// Set if the last restore was a restore in place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_in_place: Option<RestoredInPlace>,
    /// The reported failure of backups, so that a restart of the sidecar neither ends it nor moves its start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_failure: Option<BackupFailure>,
    /// The TLS modes and the volumes that members may have. spec.TLS and spec.storage of a running cluster can be changed
    /// only while this is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub modes: Option<MemberModes>,
    /// What an omitted spec.TLS and spec.storage mean until modes is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub defaults: Option<Defaults>,
    /// The highest revision that a member has reported since the last restore. It is updated whenever the status changes
    /// for another reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen_revision: Option<SeenRevision>,
    /// The last recovery that ended below seenRevision, until that is acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_changes: Option<LostChanges>,
    /// The revision of etcd's users and roles that the backup sidecar has last seen since the last restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_revision: Option<i64>,
    /// When a recovery last ended below authRevision, until that is acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_users: Option<Time>,
    /// The annotations that request a rotation, each with the last value for which it is complete.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub rotations: BTreeMap<String, String>,
    /// True while lostChanges, droppedChanges or lostUsers waits for an acknowledgement.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub loss_unacknowledged: bool,
    /// When the last recovery from a lost quorum finished. Restores that you request do not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_recovery: Option<Time>,
    /// Whether the operator may read nodes. If it may not, a recovery needs your approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reads_nodes: Option<bool>,
    /// The ID of the first backup of this cluster that the operator has seen, even if it no longer exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_backup: Option<String>,
    /// The ID of the last backup in which most keys had vanished, so that its Event is written only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_drop: Option<String>,
    /// The last new members that were given up before they voted. Emptied when the cluster matches its spec, or the
    /// spec changes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_joins: Vec<FailedJoin>,
    /// How long members have been down. Ten healthy minutes of a member remove its entry.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub downtimes: Vec<Downtime>,
    /// The last three members that were replaced because they had failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replacements: Vec<Replacement>,
    /// The decisions that the operator is waiting for, the most urgent first. kubectl etcd resolve shows and answers them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub questions: Vec<Question>,
    /// The release of the operator that manages the cluster. kubectl etcd warns if its own differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// That operator's Lease, as NAMESPACE/NAME. It shows whether the operator is still working.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
    /// True while etcd's authentication is on as spec.auth says.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_authenticated: bool,
    /// True while the store has writes that etcd has lost without a restore.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_diverged: bool,
    /// True while the data that the cluster started with is compared with its stores, or is older than they are.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_comparing: bool,
    /// When the recovery in progress began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovering_since: Option<Time>,
    /// The metadata.generation for which the cluster is ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready_generation: Option<i64>,
    /// The metadata.generation for which a rebuild is proven.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rebuildable_generation: Option<i64>,
}

/// A new member that was given up before it voted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct FailedJoin {
    /// Its name.
    pub member: String,
    /// The node of its pod, which the next member avoids.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

/// A revision that a member has reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct SeenRevision {
    /// The revision.
    pub revision: i64,
    /// When it was first reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
}

/// A recovery that could not restore all changes that etcd had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct LostChanges {
    /// When the recovery finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// The last revision that was restored.
    pub restored: i64,
    /// The highest revision that a member had reported. Later changes may be lost too.
    pub seen: i64,
    /// When that revision was reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen_time: Option<Time>,
}

/// Backups that have failed in a row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct BackupFailure {
    /// Why the last one failed.
    pub reason: String,
    /// When the first one failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Identifies the sidecar process that reported them. Empty if any process can check the cause without a backup.
    pub process: String,
}

/// The credentials with which the operator logs in to etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct CredentialsRecord {
    /// Changes with the user or the password. Testing a guess against it requires access to their Secret.
    pub fingerprint: String,
    /// When the operator saw them change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed: Option<Time>,
}

/// A recovery that could not restore all stored changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct DroppedChanges {
    /// When the recovery finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// The last revision that was restored.
    pub restored: i64,
    /// The highest revision that had been stored, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored: Option<i64>,
}

/// What the search for earlier data of this name has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct StartRecord {
    /// When a listing first showed recent writes of another cluster with this name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_listed: Option<Time>,
    /// The UID of a cluster that was still writing two minutes later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_source: Option<String>,
    /// The metadata.generation that may start without that data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub empty_generation: Option<i64>,
    /// The ID of the backup that was found while the restore had to wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found_backup: Option<String>,
}

/// Later data of an earlier cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct LaterRecord {
    /// The UID of that cluster.
    pub cluster_uid: String,
    /// Its last stored revision.
    pub revision: i64,
}

/// The result of a restore in place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct RestoredInPlace {
    /// The name of the EtcdRestore.
    pub name: String,
    /// What was restored, for that object's message.
    pub description: String,
}
