//! What a member that is down holds, if its successor cannot be scheduled without that.
//!
//! The phrases are those of the plugins in `pkg/scheduler/framework/plugins` of Kubernetes.

use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;
use std::sync::Arc;

use api::names::annotations::INSTEAD_OF;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use planner::InTheWay;

use crate::observe::members::revisions::unschedulable;
use crate::observe::nodes::Nodes;
use crate::observe::placement::crowds::node_name;
use crate::observe::pods::volumes::are_closed;
use crate::observe::scheduling::takes;
use crate::observe::state::ClusterState;
use crate::resources::placement::required_rules;

/// The reasons that may end when another pod leaves its node.
const CROWDED: [&str; 4] =
    ["anti-affinity rules", "Insufficient", "Too many pods", "topology spread constraints"];
/// The reasons that may end when another PVC is deleted.
const NO_VOLUME: [&str; 2] = ["didn't find available persistent volumes", "enough free storage"];
/// With `volumeBindingMode: Immediate`, this is also the reason while a provisioner is slow or broken.
const UNBOUND: &str = "unbound immediate PersistentVolumeClaims";
/// On a PVC that a provisioner is asked for.
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";

/// When each successor was first seen to need its member's node. A member gives up its node once for each successor.
pub type FirstNeeded = BTreeMap<u32, Timestamp>;

/// The members that are down, and for whose successors no node is open. `nodes` is empty if the operator may not read them.
pub fn without_node(
    current: &ClusterState,
    nodes: &[Arc<Node>],
    down: impl Iterator<Item = u32>,
) -> BTreeSet<u32> {
    let Some(newest) = current.pods.values().next_back().filter(|_| !nodes.is_empty()) else {
        return BTreeSet::new();
    };
    let keeps_apart = required_rules(newest).is_some_and(|rules| !rules.is_empty());
    let is_open = |old: u32, node: &Node| {
        let mut others = current.pods.iter().filter(|(number, _)| **number != old);
        takes(node, newest)
            && !(keeps_apart
                && others.any(|(_, pod)| node_name(pod) == node.metadata.name.as_deref()))
    };
    down.filter(|old| !nodes.iter().any(|node| is_open(*old, node))).collect()
}

/// What is in the way, by the number of the old member.
pub fn find(
    current: &ClusterState,
    nodes: &[Arc<Node>],
    first: &mut FirstNeeded,
    now: Timestamp,
) -> BTreeMap<u32, InTheWay> {
    first.retain(|successor, _| current.pods.contains_key(successor));
    let one = |(successor, pod): (&u32, &Arc<Pod>)| {
        let old = current.name.number(pod.annotations().get(INSTEAD_OF)?)?;
        let pending = unschedulable(pod)?;
        let says = |phrases: &[&str]| phrases.iter().any(|phrase| pending.why.contains(phrase));
        // What the member holds is of no use on a node that would not take its successor. On one that has only just come
        // back, the member is probably starting.
        let name = current.last_node(old)?;
        let node = nodes.iter().find(|node| node.name_any() == name);
        let is_open = node.is_some_and(|node| {
            takes(node, pod) && !are_closed(from_ref(node), &Nodes::of(from_ref(node)))
        });
        let is_static =
            |claim: &Arc<PersistentVolumeClaim>| !claim.annotations().contains_key(PROVISIONER);
        let lacks_volume = says(&NO_VOLUME)
            || says(&[UNBOUND]) && current.claims.get(successor).is_some_and(is_static);
        if lacks_volume && current.claims.contains_key(&old) {
            return (is_open || nodes.is_empty()).then_some((old, InTheWay::Volume));
        }
        // If each voter's node would take the pod but for its member, the old one's does too.
        let is_crowded = is_open && says(&CROWDED)
            || nodes.is_empty() && pending.kept_apart_from >= current.voters();
        is_crowded.then(|| (old, InTheWay::Pod(*first.entry(*successor).or_insert(now))))
    };
    current.pods.iter().filter_map(one).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::observe::state::fixture::state;

    /// The second member is down on a node that may be cordoned, and has been ready for this many seconds. The scheduler
    /// says `why` about its successor.
    fn held(node: Option<(bool, i64)>, why: &str, is_provisioned: bool) -> Option<InTheWay> {
        let mut current = state(&json!({"size": 3}), &json!({}));
        let voter = planner::RecordedMember { voter: true, node: planner::NodeState::Ready };
        current.observed.record.members = (0..3).map(|number| (number, voter.clone())).collect();
        let old = json!({"spec": {"containers": [], "nodeName": "n1"}});
        let apart =
            json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "host"}]});
        let successor = json!({
            "metadata": {"annotations": {INSTEAD_OF: current.name.member(1)}},
            "spec": {"containers": [], "affinity": {"podAntiAffinity": apart}},
            "status": {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
                "message": format!("0/3 nodes are available: {why}."), "lastTransitionTime": "2026-11-24T03:00:09Z"}]},
        });
        current.pods =
            [(1, old), (3, successor)].map(|(it, pod)| (it, from_value(pod).unwrap())).into();
        let annotations = if is_provisioned { json!({PROVISIONER: "csi.test"}) } else { json!({}) };
        let claim = || from_value(json!({"metadata": {"annotations": annotations}})).unwrap();
        current.claims = [(1, claim()), (3, claim())].into();
        let node = node.map(|(is_cordoned, ready_for)| {
            let since = crate::clock::now() - jiff::SignedDuration::from_secs(ready_for);
            let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": since});
            json!({"metadata": {"name": "n1"}, "spec": {"unschedulable": is_cordoned}, "status": {"conditions": [ready]}})
        });
        let nodes: Vec<Arc<Node>> = node.into_iter().map(|it| from_value(it).unwrap()).collect();
        let mut first = [(3, Timestamp::UNIX_EPOCH)].into();
        find(&current, &nodes, &mut first, crate::clock::now()).get(&1).copied()
    }

    #[test]
    fn a_successor_needs_a_ready_node_that_anti_affinity_leaves_it() {
        let node = |(name, ready): (&str, &str)| -> Arc<Node> {
            let status = json!({"conditions": [{"type": "Ready", "status": ready}]});
            from_value(json!({"metadata": {"name": name}, "status": status})).unwrap()
        };
        for (rules, second_node, has_none) in [
            (json!([{"topologyKey": "host"}]), "Unknown", true),
            (json!([{"topologyKey": "host"}]), "True", false),
            (json!([]), "Unknown", false),
        ] {
            let mut current = state(&json!({"size": 2}), &json!({}));
            let apart = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": rules}});
            let pod = |node| {
                from_value(json!({"spec": {"containers": [], "nodeName": node, "affinity": apart}}))
                    .unwrap()
            };
            current.pods = [(0, pod("n0")), (1, pod("n1"))].into();
            let nodes = [("n0", "True"), ("n1", second_node)].map(node);
            assert_eq!(
                without_node(&current, &nodes, 1..2).contains(&1),
                has_none,
                "{apart} {second_node}"
            );
            assert!(without_node(&current, &[], 1..2).is_empty());
        }
    }

    #[test]
    fn a_member_is_in_the_way_only_on_a_node_that_would_take_its_successor() {
        let (open, cordoned, just_back) =
            (Some((false, 3_600)), Some((true, 3_600)), Some((false, 0)));
        let (pod, volume) = (Some(InTheWay::Pod(Timestamp::UNIX_EPOCH)), Some(InTheWay::Volume));
        let apart = |nodes| format!("{nodes} node(s) didn't match pod anti-affinity rules");
        let no_volume = "2 node(s) didn't find available persistent volumes to bind";
        let unbound = "pod has unbound immediate PersistentVolumeClaims";
        for (node, why, is_provisioned, expected) in [
            (open, apart(2).as_str(), true, pod),
            (open, "1 Insufficient memory, 2 node(s) were unschedulable", true, pod),
            (open, "3 node(s) had untolerated taint(s)", true, None),
            (cordoned, apart(3).as_str(), true, None),
            (just_back, apart(3).as_str(), true, None),
            (just_back, no_volume, false, None),
            (None, apart(3).as_str(), true, pod),
            (None, apart(2).as_str(), true, None),
            (open, no_volume, false, volume),
            (None, no_volume, false, volume),
            (cordoned, no_volume, false, None),
            (open, "3 node(s) did not have enough free storage", true, volume),
            (open, unbound, false, volume),
            (open, unbound, true, None),
        ] {
            assert_eq!(held(node, why, is_provisioned), expected, "{node:?} {why}");
        }
    }
}
