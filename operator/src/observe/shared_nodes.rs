//! Members that share a node. After nodes were drained one after the other, one node often has the
//! majority.
//!
//! A member moves if another node would then have fewer members than its own node has now. A member
//! of a cluster of one or two also moves if its node accepts no pods any more, since the disruption
//! budget would not let the node be drained. The scheduler has the last word. A member for which it
//! found no other node gets an annotation that says so, and the next try comes hours later.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use api::annotations;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node, NodeSelector, PersistentVolume, Pod};
use kube::{Api, Client, ResourceExt};
use planner::{Sharing, quorum};

use crate::error::Error;
use crate::k8s::{is_refused, with_timeout};
use crate::observe::scheduling::{is_cordoned, is_selected, repels, takes};
use crate::observe::state::ClusterState;

/// A new member that no node accepts for this long has failed. An autoscaler adds a node within
/// some minutes.
const UNSCHEDULABLE_FOR: SignedDuration = SignedDuration::from_mins(5);

/// The time after a failed move until the next one. A try costs a pod that waits, or the restart of a member with a volume.
const RETRY: SignedDuration = SignedDuration::from_hours(1);
const RETRY_WITH_VOLUME: SignedDuration = SignedDuration::from_hours(24);

/// The nodes on which `PersistentVolumes` can be used, by the volume's name. A volume's nodes never
/// change.
#[derive(Default)]
pub struct VolumeNodes(HashMap<String, Option<NodeSelector>>);

/// The members on each node.
type Nodes<'a> = BTreeMap<&'a str, Vec<u32>>;

impl VolumeNodes {
    /// Which member leaves a node that it shares with others, and a message for the user.
    pub async fn sharing(
        &mut self,
        client: &Client,
        nodes: Option<&[Arc<Node>]>,
        current: &ClusterState,
        now: Timestamp,
    ) -> Result<Sharing, Error> {
        let by_node = members_by_node(current);
        let drained =
            nodes.filter(|_| current.voters() <= 2).and_then(|all| drained(&by_node, all));
        let Some((node, sharing)) = drained.or_else(|| fullest(&by_node)) else {
            return Ok(Sharing::default());
        };
        let moves = match nodes {
            Some(nodes) => self.moving(client, nodes, current, &node, &sharing, now).await?,
            None => None,
        };
        let is_held_up = moves.is_none() || current.observed.pod_refusal.is_some();
        let message = message(current, &node, &sharing).filter(|_| is_held_up);
        Ok(Sharing { moves, message })
    }

    /// The member on this node for which there is a better node.
    async fn moving(
        &mut self,
        client: &Client,
        nodes: &[Arc<Node>],
        current: &ClusterState,
        node: &str,
        sharing: &[u32],
        now: Timestamp,
    ) -> Result<Option<u32>, Error> {
        if let Some((old, new)) =
            sharing.iter().find_map(|old| Some((*old, successor(current, *old)?)))
        {
            let unschedulable =
                current.observed.revisions.get(&new).and_then(|runs| runs.unschedulable.as_ref());
            let is_late = |since: Timestamp| now.duration_since(since) >= UNSCHEDULABLE_FOR;
            return Ok((!unschedulable.is_some_and(|it| is_late(it.since))).then_some(old));
        }
        for (number, better) in candidates(nodes, current, node, sharing, now) {
            let usable = self.usable(client, current, number).await?;
            if better.iter().any(|other| usable.as_ref().is_none_or(|it| is_selected(other, it))) {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    /// The nodes on which the member's volume can be used; none for all nodes.
    async fn usable(
        &mut self,
        client: &Client,
        current: &ClusterState,
        number: u32,
    ) -> Result<Option<NodeSelector>, Error> {
        let claim = current.claims.get(&number).and_then(|claim| claim.spec.as_ref());
        let Some(name) = claim.and_then(|claim| claim.volume_name.clone()) else { return Ok(None) };
        if let Some(known) = self.0.get(&name) {
            return Ok(known.clone());
        }
        let volumes: Api<PersistentVolume> = Api::all(client.clone());
        let volume = match with_timeout("reading a volume", volumes.get_opt(&name)).await {
            // An operator of one namespace may not have the right.
            Err(error) if is_refused(&error) => None,
            read => read?,
        };
        let affinity = volume.and_then(|volume| volume.spec?.node_affinity?.required);
        self.0.retain(|known, _| is_claimed(current, known));
        self.0.insert(name, affinity.clone());
        Ok(affinity)
    }
}

fn is_claimed(current: &ClusterState, volume: &str) -> bool {
    let mut claims = current.claims.values().filter_map(|claim| claim.spec.as_ref());
    claims.any(|claim| claim.volume_name.as_deref() == Some(volume))
}

/// The members on this node that may move, the newest first, each with the nodes that would accept
/// it.
fn candidates(
    nodes: &[Arc<Node>],
    current: &ClusterState,
    node: &str,
    sharing: &[u32],
    now: Timestamp,
) -> Vec<(u32, Vec<Arc<Node>>)> {
    let by_node = members_by_node(current);
    let pods = || sharing.iter().filter_map(|number| current.pods.get(number));
    let pause = if current.claims.is_empty() { RETRY } else { RETRY_WITH_VOLUME };
    let has_tried = |pod: &Arc<Pod>| {
        failed_move(pod, node).is_some_and(|time| now.duration_since(time) < pause)
    };
    // A member that found no other node shows that there is none for the members beside it.
    if pods().any(has_tried) {
        return Vec::new();
    }
    let has_room = |other: &Node| {
        let there = by_node.get(other.name_any().as_str()).map_or(0, Vec::len);
        other.name_any() != node && (sharing.len() == 1 || there + 2 <= sharing.len())
    };
    let one = |number: &u32| {
        let pod = current.pods.get(number)?;
        let better = nodes.iter().filter(|other| has_room(other) && takes(other, pod));
        let better: Vec<Arc<Node>> = better.cloned().collect();
        (!better.is_empty()).then_some((*number, better))
    };
    sharing.iter().rev().filter_map(one).collect()
}

/// When the member last failed to leave this node.
fn failed_move(pod: &Pod, node: &str) -> Option<Timestamp> {
    pod.annotations().get(annotations::MOVED_FROM).filter(|it| *it == node)?;
    let noted = pod.annotations().get(annotations::MOVE_FAILED).and_then(|it| it.parse().ok());
    noted.or_else(|| Some(pod.creation_timestamp()?.0))
}

/// The nodes that the pod of this member's successor must exclude by name. Those that a taint closes anyway are left
/// out, because Karpenter adds no node for a pod that names any, by `matchFields` or by host name.
pub async fn excluded_nodes(
    client: &Client,
    current: &ClusterState,
    number: u32,
) -> Result<Vec<String>, Error> {
    let nodes: Api<Node> = Api::all(client.clone());
    let mut excluded = Vec::new();
    for name in crowded(current, number) {
        let node = with_timeout("reading a node", nodes.get_opt(&name)).await?;
        let is_closed =
            node.zip(current.pods.get(&number)).is_some_and(|(node, pod)| repels(&node, pod));
        if !is_closed {
            excluded.push(name);
        }
    }
    Ok(excluded)
}

/// The nodes that a replacement of this member must avoid.
fn crowded(current: &ClusterState, number: u32) -> Vec<String> {
    let by_node = members_by_node(current);
    let own = by_node.values().find(|there| there.contains(&number)).map_or(0, Vec::len);
    let is_crowded = |(_, there): &(&&str, &Vec<u32>)| {
        there.contains(&number) || own > 1 && there.len() + 1 >= own
    };
    by_node.iter().filter(is_crowded).map(|(node, _)| (*node).to_owned()).collect()
}

/// The members on each node. A new member that replaces another one counts once that one has left.
fn members_by_node(current: &ClusterState) -> Nodes<'_> {
    let listed = current.members().map(planner::Members::numbers).unwrap_or_default();
    let replaces = |pod: &Pod| {
        let old = pod.annotations().get(annotations::INSTEAD_OF)?;
        current.name.number(old).filter(|old| listed.contains(old))
    };
    let mut nodes = Nodes::new();
    for (number, pod) in current.pods.iter().filter(|(number, _)| listed.contains(number)) {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        if let Some(node) = node.filter(|_| replaces(pod).is_none()) {
            nodes.entry(node).or_default().push(*number);
        }
    }
    nodes
}

/// The new member that is to replace this one.
fn successor(current: &ClusterState, old: u32) -> Option<u32> {
    let name = current.name.member(old);
    // A failed rollout deletes the successor's pod. While that terminates, it must not pass for a move.
    let mut pods = current.pods.iter().filter(|(_, pod)| pod.metadata.deletion_timestamp.is_none());
    let is_it = |pod: &Pod| pod.annotations().get(annotations::INSTEAD_OF) == Some(&name);
    pods.find(|(_, pod)| is_it(pod)).map(|(number, _)| *number)
}

/// The node with the most members, if there is more than one.
fn fullest(nodes: &Nodes<'_>) -> Option<(String, Vec<u32>)> {
    let most = nodes.values().map(Vec::len).max().filter(|most| *most > 1)?;
    let (node, sharing) = nodes.iter().find(|(_, there)| there.len() == most)?;
    Some(((*node).to_owned(), sharing.clone()))
}

/// A member on a node that accepts no pods.
fn drained(by_node: &Nodes<'_>, nodes: &[Arc<Node>]) -> Option<(String, Vec<u32>)> {
    let closed = nodes.iter().filter(|node| is_cordoned(node)).map(|node| node.name_any());
    let mut there = closed.filter_map(|name| Some((by_node.get(name.as_str())?.first()?, name)));
    there.next().map(|(number, name)| (name, vec![*number]))
}

/// A message for the user if the quorum depends on this node.
fn message(current: &ClusterState, node: &str, sharing: &[u32]) -> Option<String> {
    let voters = current.voters();
    let is_enough = voters.saturating_sub(sharing.len()) >= quorum(voters);
    let names: Vec<String> = sharing.iter().map(|number| current.name.member(*number)).collect();
    (voters >= 3 && !is_enough).then(|| {
        format!(
            "{} share node {node}, so losing it would lose the quorum; once another node has room, one of them will \
             move within a day, or immediately if you delete its pod",
            names.join(" and ")
        )
    })
}

#[cfg(test)]
mod tests {
    use planner::{Member, Members, Membership, Observed, Record};
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::observe::etcd::EtcdState;
    use crate::spec::validate;

    const NOW: &str = "2026-11-24T10:00:00Z";

    /// Members 0 and 1 are on node a, member 2 on node b. The pod of member 0 has these annotations.
    fn current(annotations: &Value) -> ClusterState {
        let cluster: api::cluster::Cluster = serde_json::from_value(json!({
            "metadata": {"name": "kv", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 3},
        }))
        .unwrap();
        let pod = |(number, node): (u32, &str)| {
            let annotations = if number == 0 { annotations } else { &json!({}) };
            let metadata =
                json!({"annotations": annotations, "creationTimestamp": "2026-11-24T09:30:00Z"});
            let pod = json!({"metadata": metadata, "spec": {"nodeName": node, "containers": []}});
            (number, Arc::new(serde_json::from_value(pod).unwrap()))
        };
        let member = |number: u32| Member {
            id: u64::from(number) + 1,
            number: Some(number),
            started: true,
            learner: false,
            healthy: true,
        };
        let members = Members {
            cluster_id: 7,
            leader: Some(1),
            learner_limit: 1,
            members: (0..3).map(member).collect(),
        };
        let record = Record { cluster_id: Some(7), ..Record::default() };
        ClusterState {
            name: validate(&cluster).name,
            cluster: Arc::new(cluster),
            pods: [(0, "a"), (1, "a"), (2, "b")].map(pod).into(),
            claims: BTreeMap::new(),
            image_pulls: BTreeMap::new(),
            etcd: EtcdState::default(),
            copied: None,
            observed: Observed {
                membership: Membership::Known(members),
                record,
                ..Observed::default()
            },
            chosen: None,
            restore_request: None,
            way: planner::Preflight::default(),
            certificates: Arc::default(),
        }
    }

    /// The member that leaves node a, and where it may go.
    fn moves(current: &ClusterState, nodes: &[&str]) -> Option<(u32, Vec<String>)> {
        let node = |name: &&str| {
            let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});
            let node = json!({"metadata": {"name": name}, "spec": {}, "status": status});
            Arc::new(serde_json::from_value(node).unwrap())
        };
        let nodes: Vec<_> = nodes.iter().map(node).collect();
        let (node, sharing) = fullest(&members_by_node(current)).unwrap();
        let all = candidates(&nodes, current, &node, &sharing, NOW.parse().unwrap());
        all.first().map(|(number, to)| (*number, to.iter().map(|it| it.name_any()).collect()))
    }

    #[test]
    fn the_newest_member_moves_to_a_free_node_and_without_one_the_status_names_the_node() {
        let current = current(&json!({}));
        assert_eq!(moves(&current, &["a", "b", "c"]), Some((1, vec!["c".to_owned()])));
        assert_eq!(moves(&current, &["a", "b"]), None);
        let message = message(&current, "a", &[0, 1]).unwrap();
        assert!(message.starts_with("kv-0000 and kv-0001 share node a"), "{message}");
    }

    #[test]
    fn a_failed_move_is_tried_again_after_a_pause() {
        for (failed, has_volume, is_tried) in [
            (None, false, false),
            (Some("2026-11-24T09:01:00Z"), false, false),
            (Some("2026-11-24T09:00:00Z"), false, true),
            (Some("2026-11-24T09:00:00Z"), true, false),
            (Some("2026-11-23T10:00:00Z"), true, true),
        ] {
            let time = failed.unwrap_or_default();
            let mut current =
                current(&json!({annotations::MOVED_FROM: "a", annotations::MOVE_FAILED: time}));
            current.claims.extend(has_volume.then(|| (0, Arc::default())));
            assert_eq!(
                moves(&current, &["a", "b", "c"]).is_some(),
                is_tried,
                "{failed:?}, {has_volume}"
            );
        }
    }

    #[test]
    fn a_successor_that_is_being_deleted_begins_no_move() {
        for (deleted, expected) in [(None, Some(3)), (Some(NOW), None)] {
            let annotations = json!({annotations::INSTEAD_OF: "kv-0001"});
            let pod =
                json!({"metadata": {"annotations": annotations, "deletionTimestamp": deleted}});
            let mut current = current(&json!({}));
            current.pods.insert(3, Arc::new(serde_json::from_value(pod).unwrap()));
            assert_eq!(successor(&current, 1), expected);
        }
    }

    #[tokio::test]
    async fn an_autoscalers_taint_is_a_drain_and_the_successor_names_no_node() {
        for (key, effect, is_drain) in [
            ("karpenter.sh/disrupted", "NoSchedule", true),
            ("ToBeDeletedByClusterAutoscaler", "NoSchedule", true),
            ("DeletionCandidateOfClusterAutoscaler", "PreferNoSchedule", false),
        ] {
            let node = json!({"metadata": {"name": "b"}, "spec": {"taints": [{"key": key, "effect": effect}]}});
            let current = current(&json!({}));
            let nodes = [Arc::new(serde_json::from_value(node.clone()).unwrap())];
            let moving = drained(&members_by_node(&current), &nodes);
            assert_eq!(moving, is_drain.then(|| ("b".to_owned(), vec![2])), "{key}");

            let (client, _server) = FakeApiServer::with(&[("/api/v1/nodes/b", node)]).serve();
            let excluded = excluded_nodes(&client, &current, 2).await.unwrap();
            assert_eq!(excluded.is_empty(), is_drain, "{key}");
        }
    }
}
