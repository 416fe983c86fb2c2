//! A node's name begins with the letter of its zone, as in `a1`.

use std::sync::Arc;

use planner::{Member, Members, Membership};
use serde_json::{Value, from_value, json};

use super::*;
use crate::observe::state::fixture::state;
use crate::resources::placement::ZONE_TOPOLOGY;

const NOW: &str = "2026-11-24T10:00:00Z";

/// Where a member's volume can be used.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Volumes {
    None,
    Anywhere,
    Zonal,
    Local,
}

struct World {
    current: ClusterState,
    nodes: Vec<Arc<Node>>,
    pinned: BTreeMap<u32, NodeSelector>,
    has_zones: bool,
    has_turn: bool,
}

fn node(name: &str, spec: &Value) -> Arc<Node> {
    let metadata = json!({"name": name, "labels": {ZONE_TOPOLOGY: &name[..1], "host": name}});
    let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});
    Arc::new(from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap())
}

fn pod(node: Option<&str>, annotations: &Value) -> Arc<Pod> {
    let metadata = json!({"annotations": annotations, "creationTimestamp": "2026-11-24T09:30:00Z"});
    let pod = json!({"metadata": metadata, "spec": {"nodeName": node, "containers": []}});
    Arc::new(from_value(pod).unwrap())
}

/// The pod that is to replace member 1.
fn successor(node: Option<&str>, created: &str) -> Arc<Pod> {
    let mut pod = pod(node, &json!({annotations::INSTEAD_OF: "kv-0001"}));
    Arc::make_mut(&mut pod).metadata.creation_timestamp = from_value(json!(created)).unwrap();
    pod
}

fn world(members: &[&str], nodes: &[&str], volumes: Volumes) -> World {
    let status = json!({"phase": "Running", "clusterId": "7"});
    let mut current = state(&json!({"size": members.len()}), &status);
    let (mut listed, mut pinned) = (Vec::new(), BTreeMap::new());
    for (number, &host) in (0..).zip(members) {
        let id = u64::from(number) + 1;
        listed.push(Member {
            id,
            number: Some(number),
            started: true,
            learner: false,
            healthy: true,
        });
        current.pods.insert(number, pod(Some(host), &json!({})));
        current.claims.extend((volumes != Volumes::None).then(|| (number, Arc::default())));
        let (key, value) = match volumes {
            Volumes::None | Volumes::Anywhere => continue,
            Volumes::Zonal => (ZONE_TOPOLOGY, &host[..1]),
            Volumes::Local => ("host", host),
        };
        let terms =
            json!([{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]);
        pinned.insert(number, from_value(json!({"nodeSelectorTerms": terms})).unwrap());
    }
    let members = Members { cluster_id: 7, leader: Some(1), learner_limit: 1, members: listed };
    current.observed.membership = Membership::Known(members);
    let nodes = nodes.iter().map(|name| node(name, &json!({}))).collect();
    World { current, nodes, pinned, has_zones: false, has_turn: true }
}

impl World {
    fn with_zones(self) -> Self {
        Self { has_zones: true, ..self }
    }

    fn spread(&self) -> Spread {
        let layout = Layout::of(&self.current, &self.nodes, self.has_zones);
        let now = NOW.parse().unwrap();
        let moves = Moves { current: &self.current, layout: &layout, pinned: &self.pinned, now };
        moves.choose(|demand| self.has_turn || demand == Demand::Continue)
    }

    /// The member that moves, whether a new one replaces it and its volume, and the reason of the condition.
    fn outcome(&self) -> (Option<u32>, bool, Option<Reason>) {
        let spread = self.spread();
        (spread.sharing.moves, spread.is_replacement, spread.problem.map(|it| it.reason))
    }
}

const SHARING: [&str; 3] = ["a1", "a1", "b1"];
const NODE: Option<Reason> = Some(Reason::SameNode);
const ZONE: Option<Reason> = Some(Reason::SameZone);

#[test]
fn the_newest_member_of_a_majority_moves_and_is_replaced_only_if_its_volume_cannot_follow() {
    for (volumes, free, is_replaced) in [
        (Volumes::None, "c1", false),
        (Volumes::Anywhere, "c1", false),
        (Volumes::Zonal, "a2", false),
        (Volumes::Zonal, "c1", true),
        (Volumes::Local, "a2", true),
    ] {
        let world = world(&SHARING, &["a1", "b1", free], volumes);
        assert_eq!(world.outcome(), (Some(1), is_replaced, NODE), "{volumes:?} {free}");
        assert_eq!(world.spread().limits.excluded_nodes, ["a1", "b1"]);
    }
}

#[test]
fn without_a_better_node_the_status_only_names_the_shared_one() {
    let world = world(&SHARING, &["a1", "b1"], Volumes::Local);
    assert_eq!(world.outcome(), (None, false, None));
    let message = world.spread().sharing.message.unwrap();
    assert!(message.starts_with("kv-0000 and kv-0001 share node a1"), "{message}");
}

#[test]
fn no_volume_is_given_up_for_less_than_a_majority() {
    let nodes = ["a1", "b1", "c1", "d1", "e1"];
    for members in [&["a1", "a1"][..], &["a1", "a1", "b1", "c1"], &["a1", "a1", "b1", "c1", "d1"]] {
        let outcome = world(members, &nodes, Volumes::Local).with_zones().outcome();
        assert_eq!(outcome, (None, false, None), "{members:?}");
        assert_eq!(world(members, &nodes, Volumes::None).outcome(), (Some(1), false, None));
    }
}

#[test]
fn a_majority_leaves_its_zone_only_if_the_spec_spreads_over_zones() {
    for volumes in [Volumes::None, Volumes::Anywhere, Volumes::Zonal] {
        let world = world(&["a1", "a2", "b1"], &["a1", "a2", "b1", "b2", "c1"], volumes);
        assert_eq!(world.outcome(), (None, false, None));
        let world = world.with_zones();
        assert_eq!(world.outcome(), (Some(1), true, ZONE));
        let limits = world.spread().limits;
        assert_eq!(
            (limits.excluded_zones, limits.excluded_nodes),
            (vec!["a".into(), "b".into()], vec![])
        );
    }
}

#[test]
fn a_replacement_waits_for_its_turn_and_for_a_cluster_at_rest() {
    let sharing = || world(&SHARING, &["a1", "b1", "c1"], Volumes::Zonal);
    assert_eq!(World { has_turn: false, ..sharing() }.outcome(), (None, false, NODE));
    let mut healing = sharing();
    let status = Arc::make_mut(&mut healing.current.cluster).status.as_mut().unwrap();
    status.phase = Some(Phase::Healing);
    assert_eq!(healing.outcome(), (None, false, NODE));
}

#[test]
fn a_replacement_goes_on_only_if_the_successor_has_landed_on_a_better_node() {
    for (members, landed, goes_on) in [
        (SHARING, None, true),
        (SHARING, Some("c1"), true),
        (SHARING, Some("a1"), false),
        (SHARING, Some("b1"), false),
        (SHARING, Some("unknown"), false),
        (["a1", "a2", "b1"], Some("c1"), true),
        (["a1", "a2", "b1"], Some("a3"), false),
    ] {
        let mut world =
            world(&members, &["a1", "a2", "a3", "b1", "c1"], Volumes::Local).with_zones();
        world.has_turn = false;
        world.current.pods.insert(3, successor(landed, "2026-11-24T09:55:01Z"));
        let (moves, is_replacement, _) = world.outcome();
        assert_eq!(
            (moves, is_replacement),
            (goes_on.then_some(1), goes_on),
            "{members:?} {landed:?}"
        );
    }
}

#[test]
fn a_successor_without_a_node_is_given_up_after_five_minutes() {
    let mut world = world(&SHARING, &["a1", "b1", "c1"], Volumes::Local);
    world.current.pods.insert(3, successor(None, "2026-11-24T09:55:00Z"));
    assert_eq!(world.outcome(), (None, false, NODE));
}

#[test]
fn a_move_out_of_a_zone_goes_on_although_the_member_also_shares_its_node() {
    let nodes = ["a1", "a2", "b1", "c1", "c2"];
    let mut world = world(&["a1", "a1", "a2", "b1", "c1"], &nodes, Volumes::Local).with_zones();
    world.current.pods.insert(5, successor(Some("c2"), NOW));
    assert_eq!(world.outcome(), (Some(1), true, ZONE));
}

#[test]
fn a_successor_that_has_become_an_ordinary_member_moves_nobody() {
    let nodes = ["a1", "b1", "c1", "d1"];
    let mut world = world(&["a1", "a1", "b1", "c1", "d1"], &nodes, Volumes::Local);
    world.current.pods.insert(3, successor(Some("c1"), NOW));
    assert_eq!(world.outcome(), (None, false, None));
}

#[test]
fn a_member_that_could_not_move_with_its_volume_is_replaced_at_the_next_try() {
    let mut world = world(&SHARING, &["a1", "a2", "b1", "c1"], Volumes::Zonal);
    assert_eq!(world.outcome(), (Some(1), false, NODE));
    let noted =
        json!({annotations::MOVED_FROM: "a1", annotations::MOVE_FAILED: "2026-11-23T10:00:00Z"});
    world.current.pods.insert(1, pod(Some("a1"), &noted));
    assert_eq!(world.outcome(), (Some(1), true, NODE));
}

#[test]
fn a_successor_that_is_being_deleted_begins_no_move() {
    for (deleted, expected) in [(None, Some(0)), (Some(NOW), None)] {
        let annotations = json!({annotations::INSTEAD_OF: "kv-0000"});
        let pod = json!({"metadata": {"annotations": annotations, "deletionTimestamp": deleted}});
        let mut world = world(&SHARING, &["a1", "b1"], Volumes::None);
        world.current.pods.insert(3, Arc::new(from_value(pod).unwrap()));
        assert_eq!(world.outcome().0, expected);
    }
}

#[test]
fn a_failed_move_is_tried_again_after_a_pause_and_needs_attention_until_then() {
    for (failed, volumes, is_tried) in [
        (None, Volumes::None, false),
        (Some("2026-11-24T09:01:00Z"), Volumes::None, false),
        (Some("2026-11-24T09:00:00Z"), Volumes::None, true),
        (Some("2026-11-24T09:00:00Z"), Volumes::Anywhere, false),
        (Some("2026-11-24T09:00:00Z"), Volumes::Local, false),
        (Some("2026-11-23T10:00:00Z"), Volumes::Local, true),
    ] {
        let time = failed.unwrap_or_default();
        let noted = json!({annotations::MOVED_FROM: "a1", annotations::MOVE_FAILED: time});
        let mut world = world(&SHARING, &["a1", "b1", "c1"], volumes);
        world.current.pods.insert(0, pod(Some("a1"), &noted));
        let spread = world.spread();
        assert_eq!(spread.sharing.moves.is_some(), is_tried, "{failed:?}, {volumes:?}");
        assert_eq!(spread.problem.unwrap().message.contains("will be retried at"), !is_tried);
    }
}

#[test]
fn an_autoscalers_taint_is_a_drain_and_the_successor_names_no_node() {
    for (key, effect, is_drain) in [
        ("karpenter.sh/disrupted", "NoSchedule", true),
        ("ToBeDeletedByClusterAutoscaler", "NoSchedule", true),
        ("DeletionCandidateOfClusterAutoscaler", "PreferNoSchedule", false),
    ] {
        let mut world = world(&["a1"], &["b1"], Volumes::None);
        world.nodes.push(node("a1", &json!({"taints": [{"key": key, "effect": effect}]})));
        let spread = world.spread();
        assert_eq!(spread.sharing.moves, is_drain.then_some(0), "{key}");
        assert_eq!(spread.limits, NodeLimits::default(), "{key}");
    }
}

#[test]
fn a_member_that_blocks_a_drain_says_how_to_go_on() {
    for (volumes, others, remedy) in [
        (Volumes::Anywhere, &["b1"][..], None),
        (Volumes::Local, &["b1"], None),
        (Volumes::Local, &[], Some("until another node can take it")),
        (Volumes::None, &[], Some("until another node can take it")),
        (Volumes::None, &["b1"], None),
    ] {
        let mut world = world(&["a1"], others, volumes);
        world.nodes.push(node("a1", &json!({"unschedulable": true})));
        let spread = world.spread();
        assert_eq!(spread.sharing.moves.is_some(), remedy.is_none(), "{volumes:?}");
        assert_eq!(spread.is_replacement, remedy.is_none() && volumes != Volumes::None);
        let message = spread.sharing.message;
        assert_eq!(message.is_some(), remedy.is_some(), "{volumes:?}");
        if let Some((message, remedy)) = message.zip(remedy) {
            assert!(message.starts_with("kv-0000 blocks the drain of node a1"), "{message}");
            assert!(message.contains(remedy), "{message}");
        }
    }
}

/// Otherwise the third voter would count as one too many, and be removed again.
#[test]
fn one_of_two_members_still_leaves_a_drained_node_once_its_successor_votes() {
    let mut world = world(&["b1", "a1", "c1"], &["b1", "c1"], Volumes::Local);
    world.nodes.push(node("a1", &json!({"unschedulable": true})));
    assert_eq!(world.outcome(), (None, false, None), "one of three is evicted");
    Arc::make_mut(&mut world.current.cluster).spec.size = 2;
    world.current.pods.insert(2, successor(Some("c1"), NOW));
    assert_eq!(world.outcome(), (Some(1), true, None));
}

/// Each successor may land on any node that its limits allow.
#[test]
fn from_every_layout_the_moves_end_with_nothing_that_needs_attention() {
    const NODES: [&str; 5] = ["a1", "a2", "a3", "b1", "c1"];
    fn settle(members: &[&'static str], volumes: Volumes, moves_left: usize) {
        let spread = world(members, &NODES, volumes).with_zones().spread();
        let Some(moving) = spread.sharing.moves else {
            assert!(spread.problem.is_none(), "{members:?}");
            return;
        };
        assert!(moves_left > 0, "{members:?} keeps moving");
        let NodeLimits { excluded_nodes, excluded_zones, .. } = &spread.limits;
        let is_allowed = |node: &&&str| {
            !excluded_nodes.iter().any(|it| it == **node)
                && !excluded_zones.iter().any(|it| node.starts_with(it))
        };
        let allowed: Vec<_> = NODES.iter().filter(is_allowed).collect();
        assert!(!allowed.is_empty(), "{members:?}");
        for node in allowed {
            let mut next = members.to_vec();
            next[usize::try_from(moving).unwrap()] = node;
            settle(&next, volumes, moves_left - 1);
        }
    }
    for size in [3, 4, 5] {
        for layout in 0..NODES.len().pow(size) {
            let node = |member| NODES[layout / NODES.len().pow(member) % NODES.len()];
            let members: Vec<_> = (0..size).map(node).collect();
            for volumes in
                [Volumes::None, Volumes::Local].into_iter().filter(|_| members.is_sorted())
            {
                settle(&members, volumes, members.len() + 1);
            }
        }
    }
}
