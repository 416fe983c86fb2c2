//! What the spec asks for, after validation.

use jiff::SignedDuration;

use crate::values::databases::AutoCompaction;
use crate::values::names::ClusterName;
use crate::values::revision::Image;

/// The annotation on the Cluster by which a person approves a recovery. The status names its value
/// ([`crate::approval`]).
pub const APPROVAL: &str = "etcd.coreos.com/recover";

/// The part of the spec on which decisions depend.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Desired {
    /// Name and namespace of the cluster, for messages.
    pub cluster: ClusterName,
    /// The number of voters, 1 to 7.
    pub size: usize,
    /// Whether nothing may be changed.
    pub paused: bool,
    /// Whether all members should be stopped, with their data kept (`spec.hibernated`).
    pub hibernated: bool,
    /// How long a member may be down before it is replaced (`spec.recovery.replaceAfter`).
    pub replace_after: SignedDuration,
    /// Whether the cluster's data comes from a backup. That is so with `spec.restore` (unless `ifNoBackup` has led to
    /// an empty start), with `spec.adopt.mode: Copy`, and after a successful restore in place. Once the cluster has
    /// served clients, that backup is restored again only if the cluster loses its data and has no backup of its own.
    pub from_backup: bool,
    /// Set if a new cluster's members join a running etcd cluster (`spec.adopt.mode: Join`). The value says what
    /// happens to that etcd's members. It has no effect on a cluster that served before.
    pub adopts: Option<OldMembers>,
    /// Whether a recovery begins without a person (`spec.recovery.quorumLoss`).
    pub quorum_loss: QuorumLossPolicy,
    /// The value of the annotation [`APPROVAL`].
    pub approved: Option<String>,
    /// The image of the members. `None` if neither the spec nor the running cluster gives a valid version. Members then
    /// keep their images.
    pub image: Option<Image>,
    /// Which old revisions etcd deletes by itself.
    pub auto_compaction: AutoCompaction,
    /// The hash of the pod template: all that cannot be changed in a running pod.
    pub template: String,
    /// The Secret with a client certificate, if members ask for one.
    pub client_secret: Option<String>,
}

impl Desired {
    /// The command with which a user runs etcdctl with these `arguments` against one member, for use in a message.
    pub(crate) fn etcdctl(&self, member: &str, arguments: &str) -> String {
        let ClusterName { namespace, name } = &self.cluster;
        format!("`kubectl etcd ctl {name} -n {namespace} --member {member} -- {arguments}`")
    }
}

/// What becomes of the members that an adopted etcd cluster had before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OldMembers {
    /// They stay beside the new members until the user says that the clients have moved.
    Stay,
    /// They are removed when all new members vote.
    Leave,
}

/// Whether a recovery needs an approval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum QuorumLossPolicy {
    /// The operator begins a recovery by itself.
    #[default]
    Automatic,
    /// The operator waits until a person has approved the recovery.
    Manual,
}
