//! The [revision](crate#terms) of a member, and the rollout that changes it.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::values::version::Version;

/// The name of a rollout that changes the template alone.
pub(crate) const TEMPLATE_CHANGE: &str = "the rolling update of the pods";

/// The reasons that Kubernetes gives when it cannot create or start a container.
pub const NOT_STARTED: [&str; 9] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "ErrImageNeverPull",
    "ImageInspectError",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
    "RunContainerError",
    "StartError",
];

/// An image of etcd and its version.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Image {
    /// The reference, as in a pod.
    pub reference: String,
    /// The version of etcd that its tag names.
    pub version: Version,
}

/// The revision of a member, and how a change of it goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberRevision {
    /// The image that the operator gave its pod.
    pub image: Image,
    /// The version that its etcd reports.
    pub reports: Option<Version>,
    /// The storage version. It follows the cluster version and exists since etcd 3.6.
    pub storage_version: Option<Version>,
    /// How many log entries of the leader the member has not applied.
    pub lag: Option<u64>,
    /// The change of its image, until that is over.
    pub change: Option<ImageChange>,
    /// The pod that pulls an image on its node.
    pub pull: Option<ImagePull>,
    /// The hash of its pod's template. None counts as up to date.
    pub template: Option<String>,
    /// Its pod must be recreated whatever its template. It still has a setting that 3.7 does not know although all
    /// members have left etcd 3.5, it does not trust a new CA yet, or its file system grows only in a new pod.
    pub must_recreate: bool,
    /// Why no node takes its pod.
    pub unschedulable: Option<Unschedulable>,
    /// Why its etcd does not start in this pod; none after etcd has run for a while.
    pub failure: Option<StartFailure>,
}

/// Why etcd does not start in a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartFailure {
    /// The message.
    pub why: String,
    /// Since when.
    pub since: Timestamp,
    /// etcd started and then exited, the guard has failed, or the node has forbidden the pod. A rollout then does not
    /// wait before it blames the template. Otherwise a container could not be started.
    pub ended: bool,
}

/// Why Kubernetes finds no node for a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unschedulable {
    /// The scheduler's message.
    pub why: String,
    /// Since when.
    pub since: Timestamp,
    /// The number of nodes that would take the pod if no other member ran there.
    pub kept_apart_from: usize,
}

/// A change of a member's image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageChange {
    /// The image before. It equals the present one if the pod was only recreated.
    pub from: Image,
    /// Since when the member has had time to start: since the change, or since its node became ready if that was later.
    pub since: Timestamp,
    /// The member was rolled back before and is tried once more.
    pub again: bool,
    /// The member is rolled back to an earlier image.
    pub back: bool,
    /// Its etcd has restarted since the change. Until then the old one answers.
    pub started: bool,
    /// Why the new image does not run.
    pub failure: Option<ImageFailure>,
}

/// Why an image does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageFailure {
    /// The message.
    pub why: String,
    /// etcd started and then exited.
    pub ended: bool,
}

/// The pod that pulls an image and runs `etcd --version`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImagePull {
    /// The image.
    pub reference: String,
    /// The result.
    pub state: PullState,
}

/// The result of pulling an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PullState {
    /// The pod has not ended yet.
    Waiting,
    /// The image is on the node and runs.
    Done,
    /// The image does not run, for this reason. Kubernetes keeps trying.
    Fails(String),
    /// The node refused the pod, which says nothing about the image.
    Refused(Refusal),
}

/// The API server refuses a new pod, or its PVC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodRefusal {
    /// The API server's message. That of a webhook does not say what it has denied.
    pub message: String,
    /// Whether the PVC was refused, and not the pod.
    pub is_claim: bool,
    /// The pod whose share of a quota is all that is missing: a member that is down if its successor was refused, or the
    /// other way round.
    pub fits_without: Option<u32>,
}

impl PodRefusal {
    /// The refusal of the pod itself.
    pub fn of_pod(message: impl Into<String>) -> Self {
        Self { message: message.into(), is_claim: false, fits_without: None }
    }

    /// A sentence that names the refused object.
    pub fn describe(&self) -> String {
        let object =
            if self.is_claim { "the new member's PVC" } else { "a pod with these settings" };
        format!("Kubernetes refuses {object}: {}", self.message)
    }
}

/// Kubernetes' refusal of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Its reason.
    pub why: String,
    /// Since when.
    pub since: Timestamp,
}

/// A rollout: all members get this image and template.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rollout {
    /// The image when the rollout began.
    pub from: Image,
    /// The new image. It equals `from` if only the pods change.
    pub to: Image,
    /// The hash of the new template. None in records of earlier releases.
    pub template: Option<String>,
    /// When the rollout began. It is part of the IDs under which its backup is requested.
    pub began: Timestamp,
    /// How many requests for the backup before the upgrade have failed. Each retry thus gets a new request ID.
    pub attempt: u32,
    /// The ID of the backup that was taken before the first member changed.
    pub backup: Option<String>,
    /// The preparation is over, and members are being changed.
    pub rolling: bool,
    /// Members that were rolled back and are tried once more. This happens only if etcd exits in an upgrade from 3.6 to
    /// 3.7. etcd 3.7 cannot read log entries from 3.5, and the restart with 3.6 takes a snapshot that replaces them.
    pub again: BTreeSet<u32>,
    /// Members that do not start with the new image on their data, and are replaced.
    pub replaced: BTreeSet<u32>,
    /// The member that gets a new pod: it returns on its volume, or a new member takes its place.
    pub recreating: Option<u32>,
    /// Why the new image has failed. While this is set, no further member is changed.
    pub stopped: Option<String>,
    /// The size at which the cluster stays until the rollout ends, because the old pods keep new members out.
    pub size: Option<usize>,
}

impl Rollout {
    /// Names the rollout in messages, such as "the upgrade from 3.6.16 to 3.7.3".
    pub(crate) fn name(&self) -> String {
        if self.from == self.to {
            return TEMPLATE_CHANGE.to_owned();
        }
        if self.from.version == self.to.version {
            return format!("the change to image {}", self.to.reference);
        }
        format!("the upgrade from {} to {}", self.from.version, self.to.version)
    }

    /// Names `image` in messages: by its version, or by its reference if the rollout does not change the version.
    pub(crate) fn image_label(&self, image: &Image) -> String {
        if self.from.version == self.to.version {
            image.reference.clone()
        } else {
            image.version.to_string()
        }
    }

    /// Whether the member with this number gets a new pod now. False for `None`, a member that the operator did not
    /// add.
    pub(crate) fn is_recreating(&self, member: Option<u32>) -> bool {
        self.recreating.is_some() && self.recreating == member
    }

    /// Whether a backup must still be stored before the first member is changed. Only a change of etcd's version needs
    /// one. A cluster without a backup policy begins `rolling` without it.
    pub(crate) fn wants_backup(&self) -> bool {
        self.from.version != self.to.version && self.backup.is_none() && !self.rolling
    }

    /// The ID under which the backup before the upgrade is requested from the sidecar, if one is still needed.
    /// `cluster_id` is etcd's.
    pub(crate) fn order_id(&self, cluster_id: u64) -> Option<String> {
        let began = self.began.as_second();
        let attempt = self.attempt;
        self.wants_backup().then(|| format!("upgrade-{cluster_id:x}-{began}-{attempt}"))
    }
}
