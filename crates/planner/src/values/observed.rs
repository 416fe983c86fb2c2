//! What the operator observed of a cluster: the record in its status, its pods, its etcd membership, its backups.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::values::backups::{Archive, DataPosition};
use crate::values::databases::DatabaseState;
use crate::values::node::NodeState;
use crate::values::record::Record;
use crate::values::revision::{MemberRevision, PodRefusal, Refusal};

/// What Kubernetes, etcd and the backup sidecar show. The default describes a Cluster that was just created. The operator
/// must fill every field, because an empty one means that the thing does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// What earlier reconciles recorded.
    pub record: Record,
    /// The cluster's pods by member number, including those that are being deleted.
    pub pods: BTreeMap<u32, MemberPod>,
    /// The PVCs of the members by member number; empty if the data is in the pods.
    pub volumes: BTreeMap<u32, MemberVolume>,
    /// The membership.
    pub membership: Membership,
    /// The revision and applied Raft index of each member that answers but sees no leader. A member that sees a leader
    /// is not listed, since a quorum may be serving that only the operator cannot reach.
    pub leaderless: BTreeMap<u32, DataPosition>,
    /// Members without a pod that still answer at their last address. Kubernetes does not end the processes of a pod
    /// that is deleted by force.
    pub still_running: BTreeSet<u32>,
    /// Objects exist that are created only after the cluster has served, such as the client Service.
    pub has_traces: bool,
    /// The backups, as the sidecar lists them.
    pub archive: Archive,
    /// The image and pod template of each member, by number.
    pub revisions: BTreeMap<u32, MemberRevision>,
    /// The members' databases.
    pub space: DatabaseState,
    /// Why the API server refused a pod with the spec's template, if that was less than a minute ago.
    pub pod_refusal: Option<PodRefusal>,
    /// Why, and since when, the API server refuses the pod that pulls the new image. It stays set during the retries.
    pub pull_refusal: Option<Refusal>,
}

/// Members that share a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sharing {
    /// The member that should move to another node with room.
    pub moves: Option<u32>,
    /// What the status says about it.
    pub message: Option<String>,
}

impl Observed {
    /// Whether the cluster may hold data. If the status was lost, marked pods and volumes, backups and
    /// [`Self::has_traces`] still show that.
    pub fn has_served(&self) -> bool {
        let recorded = self.record.served || self.record.cluster_id.is_some();
        let is_stored = !self.archive.backups().is_empty();
        let is_on_a_volume = self.volumes.values().any(|volume| volume.holds.is_some());
        recorded
            || self.has_traces
            || is_stored
            || is_on_a_volume
            || self.pods.values().any(|pod| pod.marked)
    }

    /// The membership, or why there is none. An answer that is not trusted must neither be acted on nor recorded.
    pub fn trusted_membership(&self) -> Result<&Members, String> {
        match &self.membership {
            Membership::Unknown => Err("no quorum answers".into()),
            Membership::Known(members) => why_untrusted(self, members).map_or(Ok(members), Err),
        }
    }

    /// Whether this pod was that of a member or is about to end, and etcd does not list it.
    pub(crate) fn is_leftover(&self, number: u32) -> bool {
        let is_unlisted = |members: &Members| !members.numbers().contains(&number);
        self.pods.get(&number).is_some_and(|pod| pod.marked || pod.is_about_to_end())
            && self.trusted_membership().is_ok_and(is_unlisted)
    }

    /// The node of this member's pod, or else the one that its pod was on.
    pub(crate) fn node_of(&self, number: u32) -> Option<&NodeState> {
        let recorded = self.record.members.get(&number).map(|member| &member.node);
        self.pods.get(&number).map(|pod| &pod.node).or(recorded)
    }

    /// The number for the next member, which is above all that were ever used. `None` on overflow, which only a member
    /// added by hand can cause.
    pub fn next_number(&self) -> Option<u32> {
        let members = match &self.membership {
            Membership::Known(members) => members.numbers(),
            Membership::Unknown => BTreeSet::new(),
        };
        let existing = self.pods.keys().chain(self.volumes.keys());
        let used = existing.chain(self.record.members.keys()).chain(&members).max();
        let after = used.map_or(Some(0), |highest| highest.checked_add(1))?;
        // The record also remembers the numbers of members of which nothing is left.
        Some(after.max(self.record.next_number))
    }
}

/// The PVC of a member. While it exists, its data counts as there. A person deletes it to declare the
/// data lost.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MemberVolume {
    /// It is deleted as soon as no pod uses it.
    pub terminating: bool,
    /// The ID of the etcd cluster whose data it holds, if any.
    pub holds: Option<u64>,
    /// Set if a pod waits for it, and none of the nodes that can use it is ready. `Gone` only if all of them are.
    pub node_away: Option<NodeState>,
    /// The volume's node is cordoned, or became ready so recently that the scheduler may not have retried the pod.
    /// A rollout then does not blame its new template for an unschedulable pod.
    pub is_closed: bool,
}

/// A member's pod.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is observed independently")]
pub struct MemberPod {
    /// How its etcd starts.
    pub role: PodRole,
    /// The pod is being deleted and ends at any moment. False while `shutting_down` is set.
    pub terminating: bool,
    /// Someone other than the operator has deleted the pod, or its node shuts down. A `preStop` hook keeps its etcd
    /// running until the operator lets it end, or until the grace period is over.
    pub shutting_down: bool,
    /// The pod has the annotation that its member has held data. The guard reads it.
    pub marked: bool,
    /// The headless Service publishes the pod's name in DNS. A member is added only then, because the leader looks the
    /// name up at once, and DNS would cache the failure.
    pub published: bool,
    /// The state of the pod's node.
    pub node: NodeState,
    /// The state of its containers.
    pub state: PodState,
}

impl MemberPod {
    /// Whether the pod may end at any moment. The rules use this name instead of `terminating`, because Kubernetes also
    /// calls a deleted pod terminating while its `preStop` hook keeps etcd running.
    pub(crate) fn is_about_to_end(&self) -> bool {
        self.terminating
    }

    /// Whether its etcd runs. The state of a pod on a node that is down is out of date.
    pub(crate) fn runs(&self) -> bool {
        matches!(self.state, PodState::Running { .. }) && self.node.works()
    }

    /// Whether its name is in DNS, and it only waits for its member to be added. A running guard shows that the pod has
    /// its node, its volume and its Secrets.
    pub fn is_ready_to_join(&self) -> bool {
        self.published && self.state == PodState::Gated
    }
}

/// How the etcd in a pod starts. It cannot change, since a pod's arguments are immutable.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PodRole {
    /// The first member of a new cluster.
    Seed,
    /// The first member, from the backup with this id.
    Restored(String),
    /// Joins the members with these numbers, including its own. etcd refuses to start if the membership is another one.
    Joiner(BTreeSet<u32>),
}

/// The state of a pod's containers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PodState {
    /// Not scheduled, pulling an image, or starting; with the reason from Kubernetes.
    Pending(String),
    /// Its etcd does not run, and the pod has an outdated template. Unless the member has a volume, its etcd never ran.
    Outdated,
    /// The guard runs, so etcd has not started. A joining pod stays in this state until its member is added.
    Gated,
    /// The guard found that the member's data is gone, or the pod waits for a volume whose PVC is
    /// gone.
    DataLost,
    /// The backup cannot be restored, for this reason.
    RestoreRefused(String),
    /// etcd runs.
    Running {
        /// The readiness probe passes.
        ready: bool,
        /// How often the container was restarted.
        restarts: u32,
        /// When the container started.
        since: Timestamp,
    },
    /// etcd runs and refuses the operator, since its authentication is on.
    AuthRequired {
        /// The readiness probe passes. It needs a quorum and no user.
        ready: bool,
    },
    /// etcd runs, but a user changed the labels by which services and the operator find the pod.
    Unlabelled,
    /// etcd runs and reports that this member's data differs from the others'.
    Corrupt,
    /// A container fails again and again, since this time.
    CrashLooping(Timestamp),
    /// The pod has ended for good at this time, for example by an eviction.
    Failed(Timestamp),
}

/// The etcd membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Membership {
    /// No member gave a linearizable answer.
    #[default]
    Unknown,
    /// A linearizable answer.
    Known(Members),
}

/// A member list that the quorum has confirmed, with the state of each member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    /// The etcd cluster ID.
    pub cluster_id: u64,
    /// The leader's member ID.
    pub leader: Option<u64>,
    /// How many learners may exist at once. Each member enforces its own limit, so this is the lowest of them. etcd 3.5
    /// always allows only 1.
    pub learner_limit: usize,
    /// Voters and learners.
    pub members: Vec<Member>,
}

impl Members {
    /// The numbers of the managed members.
    pub fn numbers(&self) -> BTreeSet<u32> {
        self.members.iter().filter_map(|member| member.number).collect()
    }
}

/// An etcd member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The etcd member ID.
    pub id: u64,
    /// Its number, from its peer URL; none for an unmanaged member.
    pub number: Option<u32>,
    /// It has published its name, so it has started.
    pub started: bool,
    /// It has no vote.
    pub learner: bool,
    /// It answers and follows the cluster's leader.
    pub healthy: bool,
}

/// Returns why this member list must not be trusted, if there is a reason.
///
/// Members are asked by pod IP, and another cluster's pod may have that IP now. If the operator trusted its answer, it
/// would delete all pods that the answer does not name.
fn why_untrusted(observed: &Observed, members: &Members) -> Option<String> {
    let id = members.cluster_id;
    match observed.record.cluster_id {
        Some(recorded) if recorded != id => Some(format!(
            "the answers come from a different etcd cluster ({id:x}): compare status.clusterId with what is running \
             in these pods"
        )),
        None if !is_ours(observed, members) => Some(format!(
            "the etcd cluster that answers ({id:x}) is not known to hold this cluster's data"
        )),
        _ if members.members.iter().all(|member| member.learner) => {
            Some("the member list contains no voter, which should be impossible".into())
        }
        _ => None,
    }
}

/// Whether this member list may be this cluster's, when no cluster ID is recorded. One listed member must have a pod of
/// the cluster that is not about to end. If Kubernetes objects or backups show that the cluster has served, that pod
/// must be marked, or its volume must hold data of the etcd cluster that answers. Otherwise it may be an empty
/// first member that a second operator has created.
fn is_ours(observed: &Observed, members: &Members) -> bool {
    let numbers = members.numbers();
    // These are the signs of `has_served` outside the status. `record.served` is left out: the operator records it
    // together with the cluster ID, which is missing here.
    let has_traces_or_backups = observed.has_traces || !observed.archive.backups().is_empty();
    let has_marked_volume = observed.volumes.values().any(|volume| volume.holds.is_some());
    let needs_mark =
        has_traces_or_backups || has_marked_volume || observed.pods.values().any(|pod| pod.marked);
    observed.pods.iter().any(|(number, pod)| {
        let volume = observed.volumes.get(number).and_then(|volume| volume.holds);
        let is_marked = pod.marked || volume == Some(members.cluster_id);
        numbers.contains(number) && !pod.is_about_to_end() && (is_marked || !needs_mark)
    })
}

/// How many of these voters are a quorum.
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::quorum;

    #[test]
    fn quorum_is_a_majority() {
        let got: Vec<usize> = (1..=7).map(quorum).collect();
        assert_eq!(got, [1, 2, 2, 3, 3, 4, 4]);
    }
}
