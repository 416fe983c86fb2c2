//! Members that should not stay where they are, and the nodes that would be better. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::names::annotations;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use planner::quorum;

use crate::observe::scheduling::{is_cordoned, repels};
use crate::observe::state::ClusterState;
use crate::resources::placement::{NodeLimits, ZONE_TOPOLOGY};

/// What the members of a [`Crowd`] have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A node that accepts no pods. The disruption budget of one or two members would not let it be drained.
    DrainedNode,
    Node,
    Zone,
}

/// Members of which one should move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crowd {
    pub place: Place,
    pub name: String,
    /// Their numbers, in ascending order.
    pub members: Vec<u32>,
}

/// Members by the name of their node or zone.
type Groups<'a> = BTreeMap<&'a str, Vec<u32>>;

/// Where the members of a cluster are. A successor counts once the member that it replaces has left.
pub struct Layout<'a> {
    /// All nodes. Empty if the operator may not read them.
    pub nodes: &'a [Arc<Node>],
    by_node: Groups<'a>,
    by_zone: Groups<'a>,
    /// The number of members, including those that the spec still asks for.
    size: usize,
    /// The number of voters, without successors.
    voters: usize,
}

impl<'a> Layout<'a> {
    /// Zones count only if the spec spreads the members over them.
    pub fn of(current: &'a ClusterState, nodes: &'a [Arc<Node>], has_zones: bool) -> Self {
        let by_node = members_by_node(current);
        let mut by_zone = Groups::new();
        for node in nodes.iter().filter(|_| has_zones) {
            if let Some((zone, members)) = zone(node).zip(by_node.get(name(node))) {
                let there = by_zone.entry(zone).or_default();
                there.extend(members);
                there.sort_unstable();
            }
        }
        let placed: usize = by_node.values().map(Vec::len).sum();
        let size = placed.max(usize::try_from(current.cluster.spec.size).unwrap_or_default());
        let members = current.members().into_iter().flat_map(|it| &it.members);
        let successors =
            members.filter(|it| !it.learner).filter_map(|it| replaced_by(current, it.number?));
        let voters = current.voters().saturating_sub(successors.count());
        Self { nodes, by_node, by_zone, size, voters }
    }

    pub fn crowds(&self) -> Vec<Crowd> {
        let zone = fullest(&self.by_zone, Place::Zone).filter(|it| self.is_majority(it));
        let node = self.drained().or_else(|| fullest(&self.by_node, Place::Node));
        node.into_iter().chain(zone).collect()
    }

    /// Whether the crowd is a majority of three or more members.
    pub fn is_majority(&self, crowd: &Crowd) -> bool {
        self.size >= 3 && crowd.members.len() >= quorum(self.size)
    }

    /// Whether the others are no quorum without the crowd. Unlike a majority, half of the members suffice for that.
    pub fn holds_quorum(&self, crowd: &Crowd) -> bool {
        self.size >= 3 && self.size - crowd.members.len() < quorum(self.size)
    }

    /// Whether the members are spread better after one of the crowd has moved to this node.
    ///
    /// A move to another zone needs a node without a member. Otherwise the next move would undo it.
    pub fn is_better(&self, crowd: &Crowd, node: &Node) -> bool {
        let on_node = count(&self.by_node, name(node));
        let has_fewer = |there: usize| there + 2 <= crowd.members.len();
        match crowd.place {
            Place::DrainedNode => name(node) != crowd.name,
            Place::Node => has_fewer(on_node),
            Place::Zone => {
                on_node == 0 && zone(node).is_some_and(|it| has_fewer(count(&self.by_zone, it)))
            }
        }
    }

    /// What keeps the successor of the member in this pod from all nodes that are not better.
    ///
    /// Nodes that a taint closes anyway are left out, because Karpenter adds no node for a pod that names any, by
    /// `matchFields` or by host name.
    pub fn limits(&self, crowd: &Crowd, pod: &Pod) -> NodeLimits {
        let is_full = |members: &Vec<u32>| members.len() + 2 > crowd.members.len();
        let full_zones = self.by_zone.iter().filter(|(_, members)| is_full(members));
        let zones: BTreeSet<&str> =
            full_zones.map(|(zone, _)| *zone).filter(|_| crowd.place == Place::Zone).collect();
        let is_excluded = |node: &&Arc<Node>| {
            self.by_node.contains_key(name(node))
                && !self.is_better(crowd, node)
                && !repels(node, pod)
                && zone(node).is_none_or(|zone| !zones.contains(zone))
        };
        let mut excluded_nodes: Vec<_> =
            self.nodes.iter().filter(is_excluded).map(|node| node.name_any()).collect();
        excluded_nodes.sort_unstable();
        let excluded_zones = zones.iter().map(ToString::to_string).collect();
        NodeLimits { excluded_nodes, excluded_zones, ..NodeLimits::default() }
    }

    pub fn node_of(&self, pod: &Pod) -> Option<&'a Node> {
        let own = node_name(pod)?;
        self.nodes.iter().map(Arc::as_ref).find(|node| name(node) == own)
    }

    fn drained(&self) -> Option<Crowd> {
        let mut closed = self.nodes.iter().filter(|node| self.voters <= 2 && is_cordoned(node));
        closed.find_map(|node| {
            let members = vec![*self.by_node.get(name(node))?.first()?];
            Some(Crowd { place: Place::DrainedNode, name: node.name_any(), members })
        })
    }
}

pub fn node_name(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}

fn name(node: &Node) -> &str {
    node.metadata.name.as_deref().unwrap_or_default()
}

fn zone(node: &Node) -> Option<&str> {
    node.labels().get(ZONE_TOPOLOGY).map(String::as_str)
}

fn count(groups: &Groups<'_>, name: &str) -> usize {
    groups.get(name).map_or(0, Vec::len)
}

/// The member that still has to leave for this one. Nobody has to if both are within the size, as after `spec.size`
/// was raised.
pub fn replaced_by(current: &ClusterState, new: u32) -> Option<u32> {
    let listed = current.members()?.numbers();
    let size = usize::try_from(current.cluster.spec.size).unwrap_or_default();
    let has_room_for_both = listed.contains(&new) && listed.len() <= size;
    let old = current.pods.get(&new)?.annotations().get(annotations::INSTEAD_OF)?;
    current.name.number(old).filter(|old| listed.contains(old) && !has_room_for_both)
}

fn members_by_node(current: &ClusterState) -> Groups<'_> {
    let listed = current.members().map_or_default(planner::Members::numbers);
    let mut nodes = Groups::new();
    for (number, pod) in current.pods.iter().filter(|(number, _)| listed.contains(number)) {
        if let Some(node) = node_name(pod).filter(|_| replaced_by(current, *number).is_none()) {
            nodes.entry(node).or_default().push(*number);
        }
    }
    nodes
}

/// The group with the most members, if that is more than one.
fn fullest(groups: &Groups<'_>, place: Place) -> Option<Crowd> {
    let most = groups.values().map(Vec::len).max().filter(|most| *most > 1)?;
    let (name, members) = groups.iter().find(|(_, there)| there.len() == most)?;
    Some(Crowd { place, name: (*name).to_owned(), members: members.clone() })
}
