//! The state of nodes, which shows whether pods there may still run.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, NodeCondition, Pod};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Api, Client, ResourceExt};
use planner::NodeState;

use crate::error::Error;
use crate::k8s::watches::Caches;
use crate::k8s::with_timeout;

/// The user sets this taint after making sure that the node is down. Kubernetes then detaches its
/// volumes (Kubernetes documentation, "Non-graceful node shutdown handling").
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

/// The known nodes; none if the operator may not read nodes.
pub struct Nodes {
    /// It is not copied, since each reconcile needs only a few of all nodes.
    cache: Option<Store<Node>>,
    /// The nodes that count instead of those in the cache, by name.
    known: Option<BTreeMap<String, NodeInfo>>,
}

#[derive(Clone)]
struct NodeInfo {
    state: NodeState,
    /// Since when the node is in this state, if its conditions say so.
    since: Option<Timestamp>,
    /// The node is being shut down gracefully: its kubelet gives pods time to end.
    is_ending: bool,
}

impl Nodes {
    pub fn cached(caches: &Caches) -> Self {
        Self { cache: caches.nodes.clone(), known: caches.nodes.as_ref().map(|_| BTreeMap::new()) }
    }

    pub fn of(nodes: &[impl Borrow<Node>]) -> Self {
        let known = |node: &Node| (node.name_any(), NodeInfo::of(node));
        Self { cache: None, known: Some(nodes.iter().map(|node| known(node.borrow())).collect()) }
    }

    /// Reads each of these nodes from the API server, whatever the cache says.
    pub async fn confirm(
        &mut self,
        client: &Client,
        names: impl Iterator<Item = String>,
    ) -> Result<(), Error> {
        let Some(known) = &mut self.known else { return Ok(()) };
        let api: Api<Node> = Api::all(client.clone());
        let names: BTreeSet<String> = names.collect();
        let asked = names.into_iter().map(|name| async {
            let there = with_timeout("reading a node", api.get_opt(&name)).await?;
            let gone = NodeInfo { state: NodeState::Gone, since: None, is_ending: false };
            Ok::<_, Error>((name, there.as_ref().map_or(gone, NodeInfo::of)))
        });
        known.extend(try_join_all(asked).await?);
        Ok(())
    }

    fn get(&self, name: &str) -> Option<NodeInfo> {
        let cached = || Some(NodeInfo::of(&*self.cache.as_ref()?.get(&ObjectRef::new(name))?));
        self.known.as_ref()?.get(name).cloned().or_else(cached)
    }

    pub fn state(&self, name: &str) -> NodeState {
        match &self.known {
            None => NodeState::Unknown,
            Some(_) => self.get(name).map_or(NodeState::Gone, |known| known.state),
        }
    }

    /// The state of this pod's node. The pod itself tells if the operator may not read nodes.
    pub fn state_of_pod(&self, node: &str, pod: &Pod, now: Timestamp) -> NodeState {
        match self.state(node) {
            NodeState::Unknown => by_pod(pod, now),
            known => known,
        }
    }

    pub fn is_ending(&self, name: &str) -> bool {
        self.get(name).is_some_and(|known| known.is_ending)
    }

    /// When a ready node became ready. Its kubelet starts containers only after that.
    pub fn ready_since(&self, name: &str) -> Option<Timestamp> {
        let known = self.get(name)?;
        known.since.filter(|_| known.state == NodeState::Ready)
    }
}

impl NodeInfo {
    fn of(node: &Node) -> Self {
        let since = ready(node).and_then(|ready| Some(ready.last_transition_time.as_ref()?.0));
        Self { state: state(node), since, is_ending: is_ending(node) }
    }
}

pub fn away(caches: &Caches, pods: &BTreeMap<u32, Arc<Pod>>) -> BTreeSet<u32> {
    let Some(nodes) = &caches.nodes else { return BTreeSet::new() };
    let is_away = |pod: &Pod| {
        let name = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        name.is_some_and(|name| {
            nodes.get(&ObjectRef::new(name)).is_none_or(|it| state(&it) != NodeState::Ready)
        })
    };
    pods.iter().filter(|(_, pod)| is_away(pod)).map(|(number, _)| *number).collect()
}

/// The state of a pod's node where the operator may not read nodes. A deleted pod exists until its
/// node has ended it, so a pod that exists after its grace period is on a node that is away.
pub fn by_pod(pod: &Pod, now: Timestamp) -> NodeState {
    let due = pod.metadata.deletion_timestamp.as_ref().map(|time| time.0);
    due.filter(|due| *due < now).map_or(NodeState::Unknown, NodeState::Away)
}

pub fn state(node: &Node) -> NodeState {
    let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_ref());
    if taints.into_iter().flatten().any(|taint| taint.key == OUT_OF_SERVICE) {
        return NodeState::Gone;
    }
    match ready(node) {
        Some(ready) if ready.status == "True" => NodeState::Ready,
        Some(ready) => {
            let since = ready.last_transition_time.as_ref().map(|time| time.0);
            NodeState::Away(since.unwrap_or(Timestamp::MAX))
        }
        // A node that has not reported yet has never run a pod.
        None => NodeState::Away(Timestamp::MAX),
    }
}

/// Whether the kubelet reports a graceful shutdown of its node (`ShutdownStatus` in
/// `pkg/kubelet/nodeshutdown`). It deletes no pods then, but ends their containers.
fn is_ending(node: &Node) -> bool {
    let message =
        ready(node).filter(|ready| ready.status != "True").and_then(|ready| ready.message.as_ref());
    message.is_some_and(|message| message.contains("node is shutting down"))
}

fn ready(node: &Node) -> Option<&NodeCondition> {
    let conditions = node.status.as_ref()?.conditions.as_ref()?;
    conditions.iter().find(|condition| condition.type_ == "Ready")
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;
    use tower_test::mock;

    fn node(ready: &str, taint: &str) -> Node {
        serde_json::from_value(json!({
            "metadata": {"name": "rack-7"},
            "spec": {"taints": [{"key": taint, "effect": "NoExecute"}]},
            "status": {"conditions": [
                {"type": "MemoryPressure", "status": "False"},
                {"type": "Ready", "status": ready, "lastTransitionTime": "2026-01-02T03:04:05Z"}
            ]}
        }))
        .unwrap()
    }

    #[test]
    fn a_node_that_does_not_report_is_away_since_its_last_transition() {
        let since = "2026-01-02T03:04:05Z".parse().unwrap();
        assert_eq!(state(&node("Unknown", "x")), NodeState::Away(since));
        assert_eq!(state(&node("False", "x")), NodeState::Away(since));
    }

    #[test]
    fn a_node_is_being_shut_down_only_while_its_kubelet_says_so() {
        let says = |status: &str, message: &str| {
            let ready = json!({"type": "Ready", "status": status, "message": message});
            is_ending(&serde_json::from_value(json!({"status": {"conditions": [ready]}})).unwrap())
        };
        assert!(says("False", "node is shutting down"));
        assert!(says("False", "[container runtime is down, node is shutting down]"));
        assert!(!says("False", "container runtime is down"));
        assert!(!says("True", "node is shutting down"));
    }

    #[test]
    fn a_ready_node_is_ready_whatever_its_other_taints() {
        assert_eq!(state(&node("True", "dedicated")), NodeState::Ready);
    }

    #[test]
    fn out_of_service_means_gone() {
        assert_eq!(state(&node("Unknown", OUT_OF_SERVICE)), NodeState::Gone);
    }

    #[tokio::test]
    async fn a_node_in_the_cache_is_read_again_from_the_api_server() {
        let (service, mut server) = mock::pair::<Request<Body>, Response<Body>>();
        let client = Client::new(service, "default");
        let answers = tokio::spawn(async move {
            for _ in 0..2 {
                let (request, send) = server.next_request().await.unwrap();
                let (code, body) = match request.uri().path() {
                    "/api/v1/nodes/rack-7" => (200, json!(node("Unknown", "x"))),
                    "/api/v1/nodes/rack-8" => (404, json!({"code": 404, "reason": "NotFound"})),
                    other => panic!("{other}"),
                };
                let body = Body::from(body.to_string().into_bytes());
                send.send_response(Response::builder().status(code).body(body).unwrap());
            }
        });
        let ready = |name: &str| {
            let mut node = node("True", "x");
            node.metadata.name = Some(name.to_owned());
            node
        };
        let mut nodes = Nodes::of(&[ready("rack-7"), ready("rack-8")]);
        let twice = ["rack-7", "rack-8", "rack-7"].map(str::to_owned);
        nodes.confirm(&client, twice.into_iter()).await.unwrap();
        answers.await.unwrap();
        assert!(matches!(nodes.state("rack-7"), NodeState::Away(_)));
        assert_eq!(nodes.state("rack-8"), NodeState::Gone);
    }

    #[test]
    fn without_rights_on_nodes_nothing_is_known_of_them() {
        assert_eq!(Nodes { cache: None, known: None }.state("rack-7"), NodeState::Unknown);
        assert_eq!(Nodes::of(&[] as &[Node]).state("rack-7"), NodeState::Gone);
    }

    #[test]
    fn where_nodes_cannot_be_read_a_pod_that_outlives_its_deletion_is_on_a_node_that_is_away() {
        let now: Timestamp = "2026-12-18T10:00:00Z".parse().unwrap();
        let pod = |deleted: Option<&str>| {
            let metadata = serde_json::json!({"deletionTimestamp": deleted});
            serde_json::from_value::<Pod>(serde_json::json!({"metadata": metadata})).unwrap()
        };
        assert_eq!(by_pod(&pod(None), now), NodeState::Unknown);
        assert_eq!(by_pod(&pod(Some("2026-12-18T10:00:20Z")), now), NodeState::Unknown);
        let due = "2026-12-18T09:59:50Z";
        assert_eq!(by_pod(&pod(Some(due)), now), NodeState::Away(due.parse().unwrap()));
    }
}
