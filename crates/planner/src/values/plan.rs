//! The planner's output: at most one [`Step`] for the operator to take, and what the status says.

use std::collections::BTreeSet;

use crate::values::backups::{BackupRef, DIVERGED};
use crate::values::databases::Alarm;
use crate::values::names::ClusterName;
use crate::values::prospect::Prospect;
use crate::values::question::{Question, resolve_command};
use crate::values::record::{FailedTemplate, Hibernation, InPlaceRestore, Restore, RunningCluster};
use crate::values::revision::{Image, Rollout};
use crate::values::version::Version;

/// The next step, and what the status says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The phase, for `kubectl get`.
    pub phase: Phase,
    /// What happens, or what the operator or the user waits for.
    pub message: String,
    /// The one change to make now, if any.
    pub step: Option<Step>,
    /// The image that the next member of an upgrade gets. It is pulled on that member's node in advance.
    pub image_to_pull: Option<ImageToPull>,
    /// What a person must decide before the operator can go on.
    pub question: Option<Question>,
    /// The plan waits for a person to choose a history ([`crate::Archive::Diverged`]). The operator asks which one.
    pub awaits_history: bool,
    /// The quorum is lost, and a person has yet to approve the recovery, whatever else it waits for.
    pub needs_approval: bool,
    /// Why the members do not get the spec's image or template, in any phase.
    pub stopped_rollout: Option<StoppedRollout>,
    /// What becomes of the members that are not healthy. Empty without a quorum.
    pub prospects: Vec<Prospect>,
    /// The leaving members that their `preStop` hook must keep running for now.
    pub must_stay: BTreeSet<u32>,
    /// When to reconcile again without an event.
    pub requeue: Requeue,
}

impl Plan {
    /// Changes nothing.
    pub fn wait(phase: Phase, requeue: Requeue, message: impl Into<String>) -> Self {
        Self {
            phase,
            message: message.into(),
            step: None,
            image_to_pull: None,
            question: None,
            awaits_history: false,
            needs_approval: false,
            stopped_rollout: None,
            prospects: Vec::new(),
            must_stay: BTreeSet::new(),
            requeue,
        }
    }

    /// Makes one change and reconciles again at once.
    pub(crate) fn act(phase: Phase, step: Step, message: impl Into<String>) -> Self {
        Self { step: Some(step), ..Self::wait(phase, Requeue::Soon, message) }
    }

    /// Waits until a person has chosen which history is recovered.
    pub(crate) fn wait_for_history(phase: Phase, cluster: &ClusterName) -> Self {
        let command = resolve_command(cluster);
        let message = format!(
            "{DIVERGED}, so the recovery waits for you to choose a timeline: run {command}"
        );
        Self { awaits_history: true, ..Self::wait(phase, Requeue::Later, message) }
    }
}

/// A rollout that does not go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoppedRollout {
    /// The cause and the remedy.
    pub why: String,
    /// It stays so until a person acts. Waiting for a node, a volume or an image does not count.
    pub needs_user: bool,
}

/// An image for a temporary pod to pull. This is not a step: the operator keeps that pod for as long as the plan names
/// the image.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ImageToPull {
    /// The member on whose node it is pulled.
    pub number: u32,
    /// The image.
    pub image: Image,
}

/// The state of a cluster in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// The cluster has not reached its size for the first time.
    Creating,
    /// All members vote, and are healthy or being defragmented.
    Running,
    /// Members are added or removed.
    Scaling,
    /// Members get another image or template, one at a time.
    Upgrading,
    /// A member is down or replaced; the others serve.
    Healing,
    /// No quorum answers, but it may come back by itself.
    NoQuorum,
    /// The data of a majority is gone, and the operator waits for a person or for other members.
    QuorumLost,
    /// An existing cluster is restored from a backup. A new one is `Creating` during its restore.
    Recovering,
    /// The quorum is lost and no backup can be restored. Nothing is deleted.
    Unrecoverable,
    /// The user asked for no members, and all have ended.
    Hibernated,
    /// The user asked for no changes.
    Paused,
    /// A person has to change something.
    Failed,
}

/// One change. Each can be repeated: a crash before, during or after it loses nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Create the pod of a member. A new member's number is first recorded as used, so that it is never reused.
    CreatePod {
        /// The member's number.
        number: u32,
        /// Where its data comes from.
        data: PodData,
    },
    /// Mark the pod and its volume: the member holds data from now on.
    MarkHasData {
        /// The member's number.
        number: u32,
    },
    /// Write a change into the status, and do nothing else.
    SaveRecord(RecordChange),
    /// Record that the restored first member serves, with its etcd cluster ID. The restore is over, and clients may
    /// reach the member.
    FinishRestore {
        /// The etcd cluster ID.
        cluster_id: u64,
        /// The first member's number.
        number: u32,
    },
    /// Ask the backup sidecar for a backup. Repeating the request with the same ID takes no second backup.
    OrderBackup {
        /// The ID of the request.
        id: String,
        /// The member to back up after a quorum loss. `None` leaves the choice to the sidecar.
        member: Option<u32>,
    },
    /// Delete the pod of a member and keep its volume. A later `CreatePod` brings it back on that volume.
    RecreatePod {
        /// The member's number.
        number: u32,
        /// The image with which it returns, if that changes.
        image: Option<Image>,
    },
    /// Delete the PVC of a volume that no pod uses and whose data is not needed.
    DeleteVolume {
        /// The member's number.
        number: u32,
    },
    /// Delete a pod and its volume. It holds no data, is no longer a member, or its data is in a backup for the
    /// recovery.
    DeletePod {
        /// The member's number.
        number: u32,
    },
    /// Add the member of a waiting pod as a learner.
    AddLearner {
        /// The member's number.
        number: u32,
    },
    /// Promote a learner to a voter.
    PromoteLearner {
        /// The etcd member ID.
        id: u64,
        /// The member's number.
        number: u32,
    },
    /// Remove a member from etcd. Its pod is deleted afterwards.
    RemoveMember {
        /// The etcd member ID.
        id: u64,
        /// The member's number.
        number: u32,
    },
    /// Remove a member that an adopted etcd cluster had before. Its process and its data stay where they are.
    RemoveOldMember {
        /// The etcd member ID.
        id: u64,
    },
    /// Move leadership to another voter.
    MoveLeader {
        /// The etcd member ID of the next leader.
        to: u64,
        /// Its number.
        number: u32,
    },
    /// Change the image in this member's pod. Its etcd restarts with its data.
    SetImage {
        /// The member's number.
        number: u32,
        /// The image.
        image: Image,
        /// The member was rolled back before and is tried once more.
        again: bool,
    },
    /// End the change that `SetImage` began, by removing its annotation from the pod and the volume.
    ConfirmImage {
        /// The member's number.
        number: u32,
    },
    /// Let etcd delete old revisions. The step starts the compaction, and does not wait for it.
    Compact {
        /// The oldest revision that can still be read.
        revision: i64,
    },
    /// Let a member write a new database file without free pages. The step does not wait for the result.
    Defragment {
        /// The member's number.
        number: u32,
    },
    /// Clear an alarm.
    ClearAlarm(Alarm),
    /// Make etcd refuse all writes (`true`), or accept them again.
    SetFrozen(bool),
    /// Like [`Self::SetFrozen`], for the running etcd cluster that a new cluster copies.
    SetSourceFrozen(bool),
}

impl Step {
    /// Whether it creates the pod of a member.
    pub fn creates_member(&self) -> bool {
        matches!(self, Self::CreatePod { .. })
    }

    /// Whether it changes the membership.
    pub fn changes_membership(&self) -> bool {
        matches!(
            self,
            Self::AddLearner { .. }
                | Self::PromoteLearner { .. }
                | Self::RemoveMember { .. }
                | Self::RemoveOldMember { .. }
        )
    }
}

/// Where the data of a new pod comes from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PodData {
    /// There is none: the first member of an empty cluster.
    Empty,
    /// The first member is restored from this backup.
    Backup(BackupRef),
    /// The other members send it. The guard waits until etcd knows the member.
    Members {
        /// The membership with which its etcd starts, including this member.
        initial: BTreeSet<u32>,
        /// The member that it replaces, if any. Anti-affinity ignores that member, so both may run on one node.
        instead_of: Option<u32>,
    },
    /// The member returns on its volume with its old number and identity. The membership does not change.
    Volume {
        /// The known membership, including this member.
        initial: BTreeSet<u32>,
        /// The member has held data, so its guard refuses an empty volume.
        marked: bool,
    },
}

/// A change of the record. Each replaces one part of it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RecordChange {
    /// The cluster has served clients, with this etcd cluster ID.
    Served(u64),
    /// This running etcd cluster is now the cluster's own.
    Adoption(RunningCluster),
    /// No member of the adopted etcd cluster is left but the new ones.
    AdoptionFinished,
    /// A restore. If it is a recovery, the counter [`crate::Record::recoveries`] is set to that recovery's number.
    Restore(Restore),
    /// A hibernation; none when the cluster is back.
    Hibernation(Option<Hibernation>),
    /// A restore in place; none when it was given up and the members have kept their data. [`Step::FinishRestore`] ends
    /// it otherwise.
    InPlace(Option<InPlaceRestore>),
    /// The recovery is cancelled, because the old members can serve again.
    RecoveryCancelled,
    /// A rollout.
    Rollout(Rollout),
    /// All members run this version, and the rollout is over.
    RolloutFinished(Version),
    /// A template that has failed, so that new pods get the last good one.
    FailedTemplate(FailedTemplate),
}

/// When to reconcile again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Requeue {
    /// In fractions of a second: something quick is under way.
    Soon,
    /// In seconds: something slow is under way.
    Later,
    /// At the slowest pace: nothing has to be done, or a person has to do it.
    AtRest,
}

/// A step and the sentence that explains it.
pub(crate) type PlannedStep = (Step, String);

/// What a rule decides: a step, nothing, or the sentence that says what the rule waits for.
pub(crate) type Decision = Result<Option<PlannedStep>, String>;
