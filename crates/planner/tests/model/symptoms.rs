//! Every way in which the planner's types let a member be stuck.
//!
//! The matches here have no wildcard and the structs no `..`, so a new variant or field does not compile until it has
//! a place.

use std::iter::successors;

use jiff::Timestamp;
use planner::{Member, MemberPod, MemberVolume, NodeState, PodState};

use crate::view::now;

/// What the operator sees of a stuck member. A flag that is false leaves the member as it was.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is observed independently")]
pub(crate) struct Symptom {
    /// `None` if the member has no pod.
    pub(crate) state: Option<PodState>,
    pub(crate) node: NodeState,
    pub(crate) answers: bool,
    pub(crate) terminating: bool,
    pub(crate) shutting_down: bool,
    /// The pod has the other mark. The operator can still set marks, so they are not stuck.
    pub(crate) flips_mark: bool,
    pub(crate) volume_unmarked: bool,
    pub(crate) unpublished: bool,
    pub(crate) unstarted: bool,
    pub(crate) replicated: bool,
    pub(crate) volume_terminating: bool,
    pub(crate) volume_away: bool,
    pub(crate) volume_closed: bool,
}

/// How many flags a [`Symptom`] has.
pub(crate) const FLAGS: u32 = 11;
/// Whatever the other flags are, most rules depend on this many first ones.
pub(crate) const MAIN_FLAGS: u32 = 3;

/// Each state of a pod, and no pod, on each state of a node.
pub(crate) fn states_on_nodes() -> Vec<(Option<PodState>, NodeState)> {
    let states = successors(Some(PodState::Pending("FailedMount".into())), next_state);
    let on_nodes = |state: Option<PodState>| {
        successors(Some(NodeState::Ready), next_node).map(move |node| (state.clone(), node))
    };
    states.map(Some).chain([None]).flat_map(on_nodes).collect()
}

fn next_state(state: &PodState) -> Option<PodState> {
    let running = |ready, restarts| PodState::Running { ready, restarts, since: now() };
    Some(match *state {
        PodState::Pending(_) => PodState::Outdated,
        PodState::Outdated => PodState::Gated,
        PodState::Gated => PodState::DataLost,
        PodState::DataLost => PodState::RestoreRefused("page 7 is damaged".into()),
        PodState::RestoreRefused(_) => running(false, 0),
        PodState::Running { ready: false, restarts, since: _ } => running(true, restarts),
        PodState::Running { ready: true, restarts: 0, since: _ } => running(false, 1),
        PodState::Running { ready: true, restarts: 1.., since: _ } => {
            PodState::AuthRequired { ready: false }
        }
        PodState::AuthRequired { ready: false } => PodState::AuthRequired { ready: true },
        PodState::AuthRequired { ready: true } => PodState::Unlabelled,
        PodState::Unlabelled => PodState::Corrupt,
        PodState::Corrupt => PodState::CrashLooping(now()),
        PodState::CrashLooping(_) => PodState::Failed(now()),
        PodState::Failed(_) => return None,
    })
}

fn next_node(node: &NodeState) -> Option<NodeState> {
    match node {
        NodeState::Ready => Some(NodeState::Away(now())),
        NodeState::Away(_) => Some(NodeState::Gone),
        NodeState::Gone => Some(NodeState::Unknown),
        NodeState::Unknown => None,
    }
}

impl Symptom {
    /// `flags` has one bit for each flag.
    pub(crate) fn new((state, node): (Option<PodState>, NodeState), flags: usize) -> Self {
        let flag: [bool; FLAGS as usize] = std::array::from_fn(|bit| flags & (1 << bit) != 0);
        Self {
            state,
            node,
            answers: flag[0],
            terminating: flag[1],
            shutting_down: flag[2],
            flips_mark: flag[3],
            volume_unmarked: flag[4],
            unpublished: flag[5],
            // etcd answers only after it has published its name, so both cannot last.
            unstarted: flag[6] && !flag[0],
            replicated: flag[7],
            volume_terminating: flag[8],
            volume_away: flag[9],
            volume_closed: flag[10],
        }
    }

    /// How this pod looks if it got stuck at `since`.
    pub(crate) fn pod(&self, pod: MemberPod, since: Timestamp) -> Option<MemberPod> {
        let MemberPod { role, terminating, marked, shutting_down: _, published, node: _, state: _ } =
            pod;
        let state = match self.state.clone()? {
            PodState::Running { ready, restarts, since: _ } => {
                PodState::Running { ready, restarts, since }
            }
            PodState::CrashLooping(_) => PodState::CrashLooping(since),
            PodState::Failed(_) => PodState::Failed(since),
            timeless @ (PodState::Pending(_)
            | PodState::Outdated
            | PodState::Gated
            | PodState::DataLost
            | PodState::RestoreRefused(_)
            | PodState::AuthRequired { ready: _ }
            | PodState::Unlabelled
            | PodState::Corrupt) => timeless,
        };
        Some(MemberPod {
            role,
            terminating,
            shutting_down: self.shutting_down && (self.terminating || !terminating),
            marked,
            published: published && !self.unpublished,
            node: self.node(since),
            state,
        })
    }

    pub(crate) fn node(&self, since: Timestamp) -> NodeState {
        match &self.node {
            NodeState::Away(_) => NodeState::Away(since),
            timeless @ (NodeState::Ready | NodeState::Gone | NodeState::Unknown) => {
                timeless.clone()
            }
        }
    }

    pub(crate) fn show_volume(&self, volume: &mut MemberVolume, since: Timestamp) {
        // The first two are set in the world, because the operator's steps change them.
        let MemberVolume { terminating: _, holds: _, node_away, is_closed } = volume;
        let nodes =
            if self.node == NodeState::Gone { NodeState::Gone } else { NodeState::Away(since) };
        *node_away = self.volume_away.then_some(nodes);
        *is_closed = self.volume_closed;
    }

    pub(crate) fn show_member(&self, member: &mut Member) {
        // Each role is tried, and `answers` decides whether etcd runs in the world.
        let Member { id: _, number: _, learner: _, healthy: _, started } = member;
        *started &= !self.unstarted;
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(self.state, Some(PodState::Running { .. }))
    }

    /// Whether the member's etcd takes part in the cluster, as far as anybody can tell.
    pub(crate) fn takes_part(&self) -> bool {
        self.answers
            || self.is_running() && self.replicated
            || matches!(self.state, Some(PodState::AuthRequired { .. }))
    }

    pub(crate) fn has_working_node(&self) -> bool {
        matches!(self.node, NodeState::Ready | NodeState::Unknown)
    }

    /// Whether somebody has deleted the pod or its Node.
    pub(crate) fn is_deletion(&self) -> bool {
        self.state.is_none() || self.terminating || self.node == NodeState::Gone
    }

    /// Whether a pod that is not a member yet may still start its etcd.
    pub(crate) fn may_still_join(&self) -> bool {
        let is_starting = matches!(
            self.state,
            Some(PodState::Pending(_) | PodState::Gated | PodState::CrashLooping(_))
        );
        is_starting && self.has_working_node() && !self.flips_mark
    }

    /// Whether a voter with a volume may be removed whatever else is true: its data is lost or outvoted, it never ran, or
    /// its volume cannot leave a node that is gone.
    pub(crate) fn is_known_loss(&self) -> bool {
        let by_state = match &self.state {
            Some(PodState::DataLost | PodState::RestoreRefused(_) | PodState::Corrupt) => true,
            Some(PodState::Pending(_)) => self.volume_away && self.node == NodeState::Gone,
            None
            | Some(
                PodState::Outdated
                | PodState::Gated
                | PodState::Running { .. }
                | PodState::AuthRequired { .. }
                | PodState::Unlabelled
                | PodState::CrashLooping(_)
                | PodState::Failed(_),
            ) => false,
        };
        by_state || self.unstarted || self.volume_terminating
    }
}
