//! Says what is wrong with a member, and whether it can come back. `deadline.rs` decides what follows from that.
//!
//! The crate defines the [terms](crate#terms).

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::{ClusterView, has_volume, is_leaving, template_for_new_pods};
use crate::values::node::NodeState;
use crate::values::observed::{Member, MemberPod, Observed, PodState};
use crate::values::revision::Rollout;

/// The majority of the members holds other data.
const CORRUPT: &str = "etcd reports that its data differs from the other members' (CORRUPT alarm)";

/// No majority holds the same data, so this member's may be right.
const DISPUTED: &str = "etcd reports that its data differs from the other members' (CORRUPT alarm), and no majority \
                        agrees";

/// etcd's authentication is enabled, and the operator cannot log in. Clients that can are still served.
pub(crate) const AUTH_REQUIRED: &str = "its etcd requires a user and a password";

/// A user changed the labels by which services find the pod.
const UNLABELLED: &str = "its pod's labels app, etcd_cluster or etcd.coreos.com/cluster-uid were changed, \
                                     so Services do not select it: revert them, or delete the pod to have it replaced";

/// Time until a failed pod is recreated. Without this delay, a node that refuses every pod would cause a new pod every
/// second, and each pod of a new member would use up a member number.
pub(crate) const FAILED_POD_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// A pod waits for a volume that only one node has.
const VOLUME_UNREACHABLE: &str =
    "its pod is pending, because its volume is on a node that is unavailable";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MemberHealth {
    /// The member answers, and its data, volume, node and pod have no problem.
    Healthy,
    /// The member may recover by itself.
    Waiting(String),
    /// The pod does not come back, and the member returns on its volume.
    Return(String),
    /// The member's data is gone or outvoted, or it never had any and cannot start.
    Lost(String),
    /// The operator did not add the member and does not change it.
    Unmanaged,
}

impl MemberHealth {
    /// What is wrong with a member that the operator added.
    pub(crate) fn why(&self) -> Option<&str> {
        match self {
            Self::Healthy | Self::Unmanaged => None,
            Self::Waiting(why) | Self::Return(why) | Self::Lost(why) => Some(why),
        }
    }
}

impl ClusterView<'_> {
    /// Judges a member by its data, its volume, its node and its pod, in that order. The first finding decides.
    pub(crate) fn health(&self, member: &Member) -> MemberHealth {
        let Some(number) = member.number else { return MemberHealth::Unmanaged };
        if self.is_corrupt(member) {
            if self.observed.space.is_disputed {
                return MemberHealth::Waiting(DISPUTED.into());
            }
            // The member must not return on this data, whatever the state of its pod.
            return MemberHealth::Lost(CORRUPT.into());
        }
        let Some(pod) = self.pod(member) else { return self.health_without_pod(member, number) };
        // The pod is `shutting_down`, and its etcd still answers. It keeps running until the operator releases it.
        if is_leaving(self, member) {
            return MemberHealth::Waiting(shutdown_message(self, member));
        }
        if !member.healthy && return_step(self.observed, number, self.now).is_some() {
            let why = "its pod has terminated, and its volume still exists";
            return MemberHealth::Return(why.into());
        }
        if !member.healthy && self.volume_nodes(member).is_some() {
            return MemberHealth::Waiting(VOLUME_UNREACHABLE.into());
        }
        match pod.node {
            // `Unknown`: the operator has no permission to read nodes, so the pod's state must decide.
            NodeState::Ready | NodeState::Unknown => {}
            NodeState::Away(_) => return MemberHealth::Waiting("its node is not ready".into()),
            NodeState::Gone if has_volume(self.observed, number) => {
                let why = "its node is gone; it will return on its volume once its pod is gone";
                return MemberHealth::Waiting(why.into());
            }
            NodeState::Gone => return MemberHealth::Lost("its node is gone".into()),
        }
        // A joining etcd starts only if its pod's `--initial-cluster` is the present membership.
        if !member.started && !self.matches_membership(pod) {
            return MemberHealth::Lost("its pod was created for a different membership".into());
        }
        self.health_by_pod(member, pod)
    }

    /// Whether the member crash-loops in a pod or with an image that a rollout has just given it.
    pub(crate) fn crashes_after_own_change(&self, member: &Member) -> bool {
        self.pod(member).is_some_and(|pod| matches!(pod.state, PodState::CrashLooping(_)))
            && (self.image_is_changing(member) || self.is_recreated(member))
    }

    /// Whether the pod has a new image with which the container has not started yet. The pod's state then still
    /// describes the old image.
    fn image_is_changing(&self, member: &Member) -> bool {
        let revision = member.number.and_then(|number| self.observed.revisions.get(&number));
        revision.and_then(|revision| revision.change.as_ref()).is_some_and(|change| !change.started)
    }

    /// Whether a rollout is restarting this member on its volume with the spec's pod template. If it then crashes,
    /// replacing it would not help, because a new member would get the same template.
    fn is_recreated(&self, member: &Member) -> bool {
        // Once the spec's template is recorded as failed, new pods get the last good one instead.
        let uses_spec_template =
            template_for_new_pods(self.desired, self.observed) == self.desired.template;
        let rollout = self.observed.record.rollout.as_ref();
        let is_active =
            |rollout: &&Rollout| rollout.rolling && rollout.stopped.is_none() && uses_spec_template;
        let rollout = rollout.filter(is_active);
        let number = member.number.filter(|number| self.observed.volumes.contains_key(number));
        // A change of the storage or of the peer URL needs a new member, even if this one has a volume.
        let stays = number.is_some_and(|number| !self.modes.needs_new_member(number));
        stays && rollout.is_some_and(|rollout| rollout.is_recreating(member.number))
    }

    /// The state of the nodes that can use the member's volume, if its pod waits because none of them is ready.
    pub(crate) fn volume_nodes(&self, member: &Member) -> Option<&NodeState> {
        let volume = self.observed.volumes.get(&member.number?).filter(|it| !it.terminating)?;
        let pod = self.pod(member).filter(|pod| !pod.is_about_to_end())?;
        volume.node_away.as_ref().filter(|_| matches!(pod.state, PodState::Pending(_)))
    }

    /// The health of a member without a pod. Without a volume its data is gone, unless a node that is away may still
    /// run the pod.
    fn health_without_pod(&self, member: &Member, number: u32) -> MemberHealth {
        if member.healthy {
            return MemberHealth::Waiting("it answers although its pod is gone".into());
        }
        if return_step(self.observed, number, self.now).is_some() {
            return MemberHealth::Return("its pod is gone, and its volume still exists".into());
        }
        let volume = self.observed.volumes.get(&number);
        if volume.is_some_and(|volume| volume.terminating) {
            return MemberHealth::Waiting("its pod is gone and its volume is being deleted".into());
        }
        let is_away = matches!(self.observed.node_of(number), Some(NodeState::Away(_)));
        if is_away || volume.is_some() {
            return MemberHealth::Waiting(
                "its pod is gone, but the node that ran it is not ready".into(),
            );
        }
        MemberHealth::Lost("its pod and its data are gone".into())
    }

    fn health_by_pod(&self, member: &Member, pod: &MemberPod) -> MemberHealth {
        match &pod.state {
            _ if pod.is_about_to_end() || pod.shutting_down => {
                MemberHealth::Waiting("its pod is being deleted".into())
            }
            // `RestoreRefused`: the pod could not restore its backup, so it never had data.
            PodState::DataLost | PodState::RestoreRefused(_) => {
                MemberHealth::Lost("its data is gone".into())
            }
            PodState::Failed(_) => MemberHealth::Waiting("its pod failed".into()),
            PodState::CrashLooping(_) if self.image_is_changing(member) => {
                MemberHealth::Waiting("its image was changed and it is restarting".into())
            }
            PodState::CrashLooping(_) if self.is_recreated(member) => MemberHealth::Waiting(
                "its new pod is crash-looping: see its log, and correct spec.pod".into(),
            ),
            PodState::CrashLooping(_) => MemberHealth::Waiting("it is crash-looping".into()),
            PodState::Pending(why) => MemberHealth::Waiting(format!("its pod is pending: {why}")),
            // `Outdated`: etcd does not run, and the pod has an old template. `started`: the member's etcd has run
            // before. One that never ran has no data, so replacing it loses nothing.
            PodState::Outdated if !member.started => {
                MemberHealth::Lost("its pod was created from an earlier spec".into())
            }
            PodState::Outdated => MemberHealth::Waiting(
                "its pod is pending and was created from an earlier spec".into(),
            ),
            PodState::Gated => MemberHealth::Waiting("its pod is starting".into()),
            PodState::AuthRequired { .. } => MemberHealth::Waiting(AUTH_REQUIRED.into()),
            PodState::Unlabelled => MemberHealth::Waiting(UNLABELLED.into()),
            // A running pod gets this state from a CORRUPT alarm, but never while the data is disputed. So replacing
            // the member is safe.
            PodState::Corrupt => MemberHealth::Lost(CORRUPT.into()),
            PodState::Running { .. } if member.healthy => MemberHealth::Healthy,
            // A new learner does not answer before it has the leader's snapshot, and often for seven seconds more,
            // which is etcd's request timeout.
            PodState::Running { restarts: 0, .. } if member.learner => {
                MemberHealth::Waiting("it is catching up with the leader".into())
            }
            PodState::Running { .. } => {
                MemberHealth::Waiting("it is not responding to health checks".into())
            }
        }
    }
}

/// Explains why a member whose pod is shutting down is kept running.
pub(crate) fn shutdown_message(view: &ClusterView<'_>, member: &Member) -> String {
    let number = member.number.filter(|number| has_volume(view.observed, *number));
    let until = match number {
        Some(_) => "until the others have a healthy quorum without it",
        None => "until a new member has taken its place",
    };
    format!("its pod is being deleted, but keeps running {until}")
}

/// What a member needs to return on its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReturnStep {
    /// Create its pod.
    CreatePod,
    /// Delete its pod, which has ended or has an outdated template. The volume stays.
    RecreatePod,
}

/// The next step to let this member return on its volume; `None` if it has no volume that stays, or its old pod may
/// still run or is already being deleted.
pub(crate) fn return_step(observed: &Observed, number: u32, now: Timestamp) -> Option<ReturnStep> {
    observed.volumes.get(&number).filter(|volume| !volume.terminating)?;
    let Some(pod) = observed.pods.get(&number) else {
        let last_node = observed.record.members.get(&number).map(|recorded| &recorded.node);
        // The operator fills `still_running` only while no quorum answers.
        let may_run = matches!(last_node, Some(NodeState::Away(_)))
            || observed.still_running.contains(&number);
        return (!may_run).then_some(ReturnStep::CreatePod);
    };
    let has_ended = match (&pod.node, &pod.state) {
        // A member that answers, though without a leader, is running even if its Node is gone.
        (NodeState::Gone, _) => !observed.leaderless.contains_key(&number),
        (NodeState::Away(_), _) => false,
        (_, PodState::Outdated) => true,
        (_, PodState::Failed(since)) => now.duration_since(*since) >= FAILED_POD_DELAY,
        _ => false,
    };
    (has_ended && !pod.is_about_to_end()).then_some(ReturnStep::RecreatePod)
}
