//! Chooses the member that moves out of a [`Crowd`], and says so if none can. Pure.
//!
//! After nodes were drained one after the other, or a member was replaced while its node was down, one node often has
//! the majority. The scheduler has the last word. A member for which it found no better node gets an annotation that
//! says so, and the next try comes hours later. If a member with a volume restarts on its old node, that try treats
//! the volume as one that cannot follow it.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::names::reason::Reason;
use api::names::{annotations, labels};
use api::resources::status::{Phase, Problem};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node, NodeSelector, Pod};
use kube::ResourceExt;
use planner::{Sharing, list};

use crate::observe::placement::crowds::{Crowd, Layout, Place, node_name, replaced_by};
use crate::observe::placement::move_turns::Demand;
use crate::observe::scheduling::{is_selected, takes};
use crate::observe::state::ClusterState;
use crate::resources::placement::NodeLimits;

/// A new member that gets no node or no volume for this long has failed. An autoscaler adds a node within
/// some minutes.
const UNSCHEDULABLE_FOR: SignedDuration = SignedDuration::from_mins(5);

/// The time after a failed move until the next one. A try costs a pod that waits, or a volume, or a restart.
const RETRY: SignedDuration = SignedDuration::from_hours(1);
const RETRY_WITH_VOLUME: SignedDuration = SignedDuration::from_hours(24);

#[derive(Debug, Default)]
pub struct Spread {
    /// The member that moves, and a remark for the status message.
    pub sharing: Sharing,
    /// A new member replaces the one that moves, even if that has a volume.
    pub is_replacement: bool,
    /// Where that new member must not run.
    pub limits: NodeLimits,
    /// Set while a majority is together although another node could take a member.
    pub problem: Option<Problem>,
}

pub struct Moves<'a> {
    pub current: &'a ClusterState,
    pub layout: &'a Layout<'a>,
    /// The nodes of the members whose volume cannot be used on all nodes.
    pub pinned: &'a BTreeMap<u32, NodeSelector>,
    pub now: Timestamp,
}

#[derive(Clone, Copy)]
struct Move<'a> {
    crowd: &'a Crowd,
    member: u32,
    demand: Demand,
}

impl Moves<'_> {
    /// Chooses the move. `has_turn` is asked once.
    pub fn choose(&self, has_turn: impl FnOnce(Demand) -> bool) -> Spread {
        let crowds = self.layout.crowds();
        let has_successor = |crowd: &Crowd| self.with_successor(crowd).is_some();
        let chosen = if crowds.iter().any(has_successor) {
            // A move out of a zone also leaves a node, but only the zone may justify a replacement.
            crowds.iter().rev().find_map(|crowd| self.continued(crowd))
        } else {
            crowds.iter().find_map(|crowd| self.begun(crowd))
        };
        let has_turn = has_turn(chosen.map_or(Demand::None, |it| it.demand));
        let chosen = chosen.filter(|it| it.demand == Demand::None || has_turn);
        let moves = chosen.map(|it| it.member);
        let limits = chosen
            .and_then(|it| Some(self.layout.limits(it.crowd, self.current.pods.get(&it.member)?)));
        let problem = crowds.iter().find_map(|crowd| self.problem(crowd, moves));
        let message = crowds.first().filter(|_| problem.is_none());
        Spread {
            sharing: Sharing { moves, message: message.and_then(|it| self.remark(it, moves)) },
            is_replacement: chosen.is_some_and(|it| self.is_replacement(it)),
            limits: limits.unwrap_or_default(),
            problem,
        }
    }

    /// One or two members would lose their quorum during a restart, so none of them takes its volume along.
    fn is_replacement(&self, chosen: Move<'_>) -> bool {
        chosen.demand != Demand::None
            || chosen.crowd.place == Place::DrainedNode && self.has_volume(chosen.member)
    }

    /// The move whose successor exists, unless that has found no node, or none that is better.
    fn continued<'c>(&self, crowd: &'c Crowd) -> Option<Move<'c>> {
        let (member, new) = self.with_successor(crowd)?;
        let pod = self.current.pods.get(&new)?;
        let goes_on = if node_name(pod).is_some() {
            self.layout.node_of(pod).is_some_and(|node| self.layout.is_better(crowd, node))
        } else {
            let created = pod.creation_timestamp();
            created.is_none_or(|it| self.now.duration_since(it.0) < UNSCHEDULABLE_FOR)
        };
        let needs_turn = crowd.place == Place::Zone || self.has_volume(member);
        let is_replacement = needs_turn && self.layout.is_majority(crowd);
        let demand = if is_replacement { Demand::Continue } else { Demand::None };
        goes_on.then_some(Move { crowd, member, demand })
    }

    /// The newest member for which there is a better node. One that keeps its volume comes first.
    fn begun<'c>(&self, crowd: &'c Crowd) -> Option<Move<'c>> {
        // A member that found no other node shows that there is none for the members beside it.
        if self.next_try(crowd).is_some() {
            return None;
        }
        let newest_first = || crowd.members.iter().rev().copied();
        let can_follow = |member: &u32| {
            let pinned = self.pinned.get(member).filter(|_| crowd.place != Place::DrainedNode);
            let is_usable = |node| pinned.is_none_or(|it| is_selected(node, it));
            self.better_nodes(crowd, *member).any(is_usable)
        };
        // The nodes to which a volume could follow may have no room, which only a failed move shows.
        let needs_replacement = crowd.place == Place::Zone
            || self.layout.is_majority(crowd)
                && self.last_failure(crowd).is_some()
                && !self.current.claims.is_empty();
        if let Some(member) = newest_first().find(can_follow).filter(|_| !needs_replacement) {
            return Some(Move { crowd, member, demand: Demand::None });
        }
        let member = newest_first().find(|it| self.better_nodes(crowd, *it).next().is_some())?;
        (self.layout.is_majority(crowd) && self.is_at_rest()).then_some(Move {
            crowd,
            member,
            demand: Demand::Begin,
        })
    }

    /// Otherwise the planner would not begin the move, and the cluster would only block a turn.
    fn is_at_rest(&self) -> bool {
        let (cluster, observed) = (&self.current.cluster, &self.current.observed);
        cluster.status.as_ref().is_some_and(|status| status.phase == Some(Phase::Running))
            && !cluster.spec.hibernated
            && observed.record.rollout.is_none()
            && observed.pod_refusal.is_none()
    }

    fn has_volume(&self, member: u32) -> bool {
        self.current.claims.contains_key(&member)
    }

    /// The better nodes that accept a pod like this member's, whatever its volume.
    fn better_nodes<'s>(&'s self, crowd: &'s Crowd, member: u32) -> impl Iterator<Item = &'s Node> {
        let pod = self.current.pods.get(&member);
        let nodes = self.layout.nodes.iter().map(AsRef::as_ref);
        nodes.filter(move |node| {
            self.layout.is_better(crowd, node) && pod.is_some_and(|pod| takes(node, pod))
        })
    }

    /// A member of the crowd, and the new member that is to replace it.
    fn with_successor(&self, crowd: &Crowd) -> Option<(u32, u32)> {
        self.current.pods.iter().find_map(|(new, pod)| {
            let old = replaced_by(self.current, *new)?;
            // A failed rollout deletes the successor's pod. While that terminates, it must not pass for a move.
            let stays = pod.metadata.deletion_timestamp.is_none();
            (stays && crowd.members.contains(&old)).then_some((old, *new))
        })
    }

    /// The end of the pause after a failed move, if that is still to come.
    fn next_try(&self, crowd: &Crowd) -> Option<Timestamp> {
        let is_urgent = crowd.place == Place::DrainedNode;
        let pause =
            if is_urgent || self.current.claims.is_empty() { RETRY } else { RETRY_WITH_VOLUME };
        self.last_failure(crowd)?.checked_add(pause).ok().filter(|end| self.now < *end)
    }

    fn last_failure(&self, crowd: &Crowd) -> Option<Timestamp> {
        let pods = crowd.members.iter().filter_map(|number| self.current.pods.get(number));
        pods.filter_map(|pod| failed_move(pod)).max()
    }

    fn problem(&self, crowd: &Crowd, moves: Option<u32>) -> Option<Problem> {
        let has_better = |member: &u32| self.better_nodes(crowd, *member).next().is_some();
        if !self.layout.is_majority(crowd) || !crowd.members.iter().any(has_better) {
            return None;
        }
        let next = if let Some(member) = moves {
            let name = self.current.name.member(member);
            format!("{name} will move once Kubernetes has accepted and scheduled the new pod")
        } else if let Some(time) = self.next_try(crowd) {
            format!(
                "the last move failed and will be retried at {}: make room for one more member and its volume on \
                 another node and in the quota, and retry now with `kubectl -n {} annotate pod -l {}={} {}-`",
                time.strftime("%FT%TZ"),
                self.current.name.namespace,
                labels::CLUSTER,
                self.current.name.name,
                annotations::MOVED_FROM
            )
        } else if self.is_at_rest() {
            "one of them will move after the members of other clusters have moved".into()
        } else {
            "one of them will move once the cluster is running and has no other change to make"
                .into()
        };
        let reason = if crowd.place == Place::Zone { Reason::SameZone } else { Reason::SameNode };
        let message = format!("{}; {next}", self.risk(crowd));
        Some(Problem::new(reason, message))
    }

    /// What the status says about a crowd that stays, although that needs no attention.
    fn remark(&self, crowd: &Crowd, moves: Option<u32>) -> Option<String> {
        let is_moving = moves.is_some() && self.current.observed.pod_refusal.is_none();
        let member = *crowd.members.first()?;
        let (name, node) = (self.current.name.member(member), &crowd.name);
        match crowd.place {
            _ if is_moving => None,
            Place::DrainedNode => Some(format!(
                "{name} blocks the drain of node {node} until another node can take it"
            )),
            Place::Node if self.layout.holds_quorum(crowd) => Some(format!(
                "{}; {}",
                self.risk(crowd),
                if self.layout.nodes.is_empty() {
                    "to move one, delete its pod, and also its PVC if the volume cannot move"
                } else {
                    "add a node that can take one of them"
                }
            )),
            Place::Node | Place::Zone => None,
        }
    }

    fn risk(&self, crowd: &Crowd) -> String {
        let names: Vec<_> = crowd.members.iter().map(|it| self.current.name.member(*it)).collect();
        let place = if crowd.place == Place::Zone { "zone" } else { "node" };
        let (names, name) = (list(&names), &crowd.name);
        format!("{names} share {place} {name}, so losing it would lose the quorum")
    }
}

/// When the member last failed to leave its node.
fn failed_move(pod: &Pod) -> Option<Timestamp> {
    pod.annotations().get(annotations::MOVED_FROM).filter(|it| node_name(pod) == Some(it))?;
    let noted = pod.annotations().get(annotations::MOVE_FAILED).and_then(|it| it.parse().ok());
    noted.or_else(|| Some(pod.creation_timestamp()?.0))
}
