//! What the status records. The operator writes it before it acts, so that it can continue after a restart.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::values::backups::BackupRef;
use crate::values::node::NodeState;
use crate::values::revision::Rollout;
use crate::values::version::Version;

/// What the status records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The lowest member number that was never used.
    pub next_number: u32,
    /// The cluster has served, so it may hold data.
    pub served: bool,
    /// The etcd cluster ID since it first served, or since the last restore.
    pub cluster_id: Option<u64>,
    /// The last size at which all members were healthy; 0 before the first time.
    pub reached_size: usize,
    /// The members that the operator added, by their number, from the last member list that a quorum confirmed.
    pub members: BTreeMap<u32, RecordedMember>,
    /// The etcd member IDs of unmanaged members, and whether they vote.
    pub unmanaged: BTreeMap<u64, bool>,
    /// The members that an adopted etcd cluster had before, by their etcd member ID, with their names. Empty once all
    /// of them are removed.
    pub old_members: BTreeMap<u64, String>,
    /// How many recoveries have begun.
    pub recoveries: u32,
    /// The restore that is under way.
    pub restore: Option<Restore>,
    /// The hibernation that has begun and from which the cluster is not back.
    pub hibernation: Option<Hibernation>,
    /// The version that all members run, or ran when the rollout began.
    pub version: Option<Version>,
    /// The rollout that is under way.
    pub rollout: Option<Rollout>,
    /// The hash of the last template with which all members were healthy.
    pub last_good_template: Option<String>,
    /// The template with which a member did not start.
    pub failed_template: Option<FailedTemplate>,
}

/// The progress of stopping all members, for `spec.hibernated` or a restore in place.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Hibernation {
    /// When it began. It is part of the ids of its backups.
    pub began: Timestamp,
    /// How often the last backup was ordered again. It makes each order's ID unique.
    pub order: u32,
    /// The data is safe, so the members may be stopped.
    pub ending: bool,
    /// The backup with all data, from which members without volumes return.
    pub backup: Option<BackupRef>,
    /// etcd's counter of changes to users and roles before the last backup was ordered, if known. If it has risen
    /// since, the backup may lack such a change.
    pub auth_revision: Option<u64>,
}

/// A restore of a running cluster to an earlier moment. It runs as a `Hibernation` that stops the members, followed by
/// a `Restore` of `target`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InPlaceRestore {
    /// The identity of the request, which is carried out once.
    pub id: String,
    /// The backup from which the requested data is restored.
    pub target: BackupRef,
    /// When it began.
    pub began: Timestamp,
    /// Why it was given up. The cluster then returns to the data that it had.
    pub failure: Option<String>,
}

impl InPlaceRestore {
    /// A restore that has not failed.
    pub fn new(id: String, target: BackupRef, began: Timestamp) -> Self {
        Self { id, target, began, failure: None }
    }
}

/// A running etcd cluster that the Cluster adopts (`spec.adopt`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RunningCluster {
    /// The etcd cluster ID.
    pub cluster_id: u64,
    /// The lowest version that a member runs. New members start with it.
    pub version: Version,
    /// The names of the members, by their etcd member ID.
    pub members: BTreeMap<u64, String>,
}

/// A template that has failed. It is not used until the spec changes it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FailedTemplate {
    /// Its hash.
    pub template: String,
    /// Which member did not start, and why.
    pub why: String,
}

/// A member in the status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedMember {
    /// It was a voter.
    pub voter: bool,
    /// The current state of the node that its pod was on.
    pub node: NodeState,
}

/// A restore: one new member gets its data from a backup, and the others join it. It serves both `spec.restore` and the
/// recovery from a lost quorum.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Restore {
    /// Why the data is restored.
    pub cause: RestoreCause,
    /// Pods with this number or a higher one belong to this restore. Those below were there before.
    pub first: u32,
    /// How far it came.
    pub stage: RestoreStage,
    /// The ids of the backups that could not be restored.
    pub refused: BTreeSet<String>,
}

impl Restore {
    pub(crate) fn is_saving(&self) -> bool {
        matches!(self.stage, RestoreStage::Saving { .. })
    }
}

/// Why data is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RestoreCause {
    /// A new cluster gets it (`spec.restore`).
    Manual,
    /// The quorum is lost for good, or stopped members return from a backup after a hibernation or for a restore in
    /// place. The number of the recovery counts from 1.
    Recovery(u32),
}

/// The stage of a restore.
///
/// Old members are deleted during `Restoring`. That needs no stage of its own, because each deletion is decided anew:
/// a member that still has data is deleted only while the store holds all of it, or the user has given it up.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::large_enum_variant, reason = "there is at most one in a cluster")]
pub enum RestoreStage {
    /// A survivor is being backed up. Nothing is deleted yet.
    Saving {
        /// The survivor's number.
        survivor: u32,
        /// How often the backup was ordered again. It makes each order's ID unique.
        order: u32,
    },
    /// A backup has been chosen, and the new first member gets its data from it.
    Restoring {
        /// That backup.
        backup: BackupRef,
        /// The backup of the survivor's data. Without it only `recovering::last_resort` deletes a survivor.
        saved: Option<BackupRef>,
    },
}

impl Record {
    /// The ID of the backup order that the recorded recovery, hibernation or rollout waits for, if any.
    ///
    /// No two orders share an ID, because member and recovery numbers are used once. They may repeat if the status was
    /// lost, but a restored cluster has another etcd cluster ID.
    pub fn order_id(&self) -> Option<String> {
        let cluster = self.cluster_id.unwrap_or_default();
        if let Some(restore) = &self.restore {
            let (RestoreCause::Recovery(recovery), RestoreStage::Saving { survivor, order }) =
                (restore.cause, &restore.stage)
            else {
                return None;
            };
            return Some(format!("recovery-{cluster:x}-{recovery}-{survivor:04}-{order}"));
        }
        // With `ending`, the data is already safe, so no backup is awaited.
        if let Some(hibernation) = &self.hibernation
            && !hibernation.ending
        {
            let began = hibernation.began.as_second();
            return Some(format!("hibernation-{cluster:x}-{began}-{}", hibernation.order));
        }
        self.rollout.as_ref()?.order_id(cluster)
    }
}
