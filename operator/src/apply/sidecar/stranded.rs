//! Finds out whether a silent sidecar is stranded: its node is dead, or its volume is where no pod can run.

use api::names::{labels, objects};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use planner::{NodeState, UNUSUAL_WAIT};

use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::observe::members::revisions::unschedulable;
use crate::observe::nodes::Nodes;
use crate::sidecar::watch::SidecarReport;
use crate::spec::backup::ValidatedBackup;

const USE_THE_COPY: &str = "if a quorum still serves, or the volume cannot return, make the copy the first store: see \
                            docs/runbook.md#the-backup-volume-is-unreachable";

impl BackupContext<'_> {
    /// Why the sidecar is stranded, and the way out. `None` if it answers, or if its pods show no such cause.
    pub(super) async fn stranded(
        &self,
        backup: &ValidatedBackup,
        seen: &SidecarReport,
    ) -> Option<String> {
        seen.unreachable.as_ref()?;
        let name = &self.cluster.name;
        let ours = labels::sidecar_selector_text(&name.name, &self.cluster.uid);
        let pods = self.pods().list(&ours, "listing the sidecar's pods").await.ok()?;
        let claim = ObjectRef::new(&objects::backup_claim(&name.name)).within(&name.namespace);
        let bound_to =
            self.caches.claims.get(&claim).and_then(|it| it.spec.as_ref()?.volume_name.clone());
        let stores = Stores {
            has_volume: backup.volume.is_some() && bound_to.is_some(),
            has_copy: backup.copy.is_some(),
        };
        cause(&pods, &Nodes::cached(self.caches), stores, clock::now())
    }
}

#[derive(Clone, Copy)]
struct Stores {
    /// The first store is a volume, and that volume exists.
    has_volume: bool,
    has_copy: bool,
}

fn cause(pods: &[Pod], nodes: &Nodes, stores: Stores, now: Timestamp) -> Option<String> {
    let is_running =
        |pod: &Pod| pod.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Running");
    // A pod stays on its dead node for as long as that node exists, but explains nothing once its successor runs.
    if pods.iter().any(|pod| is_running(pod) && DeadNode::of(pod, nodes, now).is_none()) {
        return None;
    }
    let dead = pods.iter().find_map(|pod| DeadNode::of(pod, nodes, now));
    if !stores.has_volume {
        return dead.map(|dead| dead.advice_for_bucket(now));
    }
    // A taint cannot move a volume that is bound to its node or zone, so the scheduler's verdict comes first.
    let cause = pods.iter().find_map(waits_for_volume);
    let cause = cause.or_else(|| dead.map(|dead| dead.advice_for_volume(now)))?;
    Some(if stores.has_copy { format!("{cause}; {USE_THE_COPY}") } else { cause })
}

/// The scheduler says `volume node affinity conflict`, `PersistentVolume's node affinity` or `no available volume zone`.
fn waits_for_volume(pod: &Pod) -> Option<String> {
    let why = unschedulable(pod)?.why;
    why.to_lowercase().contains("volume").then(|| {
        format!(
            "pod {} is pending, because no node that can use the backup volume accepts it; bring back the volume's \
             node or zone",
            pod.name_any()
        )
    })
}

/// An unreachable node with a pod of the sidecar.
struct DeadNode<'a> {
    name: &'a str,
    pod: &'a Pod,
    /// `None` once it is deleted or out of service. Kubernetes then needs no help.
    away_since: Option<Timestamp>,
}

impl<'a> DeadNode<'a> {
    fn of(pod: &'a Pod, nodes: &Nodes, now: Timestamp) -> Option<Self> {
        let name = pod.spec.as_ref()?.node_name.as_deref()?;
        let away_since = match nodes.state_of_pod(name, pod, now) {
            NodeState::Away(since) => Some(since),
            NodeState::Gone => None,
            NodeState::Ready | NodeState::Unknown => return None,
        };
        Some(Self { name, pod, away_since })
    }

    fn is_overdue(&self, now: Timestamp) -> bool {
        self.away_since.is_some_and(|since| now.duration_since(since) >= UNUSUAL_WAIT)
    }

    /// Kubernetes slows or stops evictions when many nodes fail.
    fn advice_for_bucket(&self, now: Timestamp) -> String {
        let problem = format!("the sidecar's node {} is unreachable", self.name);
        if self.pod.metadata.deletion_timestamp.is_some() {
            format!("{problem}, and its new pod is not running yet")
        } else if self.is_overdue(now) {
            format!(
                "{problem}; move it with `kubectl -n {} delete pod {} --wait=false`",
                self.pod.namespace().unwrap_or_default(),
                self.pod.name_any()
            )
        } else {
            problem
        }
    }

    /// Source: Kubernetes documentation, "Non-graceful node shutdown handling".
    fn advice_for_volume(&self, now: Timestamp) -> String {
        let (node, pod) = (self.name, self.pod.name_any());
        let problem = format!("node {node} is unreachable and still holds the backup volume");
        if !self.is_overdue(now) {
            return problem;
        }
        let namespace = self.pod.namespace().unwrap_or_default();
        format!(
            "{problem}; if that machine is off, release a network volume with `kubectl taint nodes {node} \
             node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`, or with `kubectl -n {namespace} delete pod {pod} \
             --force`, which takes a few minutes"
        )
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Node;
    use serde_json::{Value, from_value, json};

    use super::*;

    const BUCKET: Stores = Stores { has_volume: false, has_copy: true };
    const VOLUME: Stores = Stores { has_volume: true, has_copy: false };
    const COPIED_VOLUME: Stores = Stores { has_volume: true, has_copy: true };

    /// What is said this many seconds after the node `dead` became unreachable.
    fn said(pods: &[Value], stores: Stores, seconds: i64) -> Option<String> {
        let nodes = [("dead", "Unknown"), ("alive", "True")].map(|(name, status)| {
            let ready = json!({"type": "Ready", "status": status, "lastTransitionTime": Timestamp::UNIX_EPOCH});
            from_value::<Node>(json!({"metadata": {"name": name}, "status": {"conditions": [ready]}})).unwrap()
        });
        let pods: Vec<Pod> = from_value(json!(pods)).unwrap();
        cause(&pods, &Nodes::of(&nodes), stores, Timestamp::from_second(seconds).unwrap())
    }

    fn on(node: &str) -> Value {
        json!({"metadata": {"name": "p", "namespace": "shop"}, "spec": {"containers": [], "nodeName": node}, "status": {"phase": "Running"}})
    }

    fn pending(why: &str) -> Value {
        json!({"metadata": {"name": "q"}, "status": {"conditions": [{
            "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": why,
            "lastTransitionTime": Timestamp::UNIX_EPOCH,
        }]}})
    }

    #[test]
    fn a_dead_node_is_named_at_once_and_its_remedy_after_an_unusual_wait() {
        for (stores, remedy) in [
            (BUCKET, "kubectl -n shop delete pod p --wait=false"),
            (VOLUME, "kubectl taint nodes dead"),
        ] {
            let early = said(&[on("dead")], stores, 5).unwrap();
            assert!(early.contains("node dead is unreachable") && !early.contains("kubectl"));
            let late = said(&[on("dead")], stores, UNUSUAL_WAIT.as_secs()).unwrap();
            assert!(late.contains(remedy) && !late.contains(USE_THE_COPY), "{late}");
            assert_eq!(said(&[on("dead"), on("alive")], stores, 5), None);
        }
    }

    #[test]
    fn the_volume_and_the_copy_are_named_while_the_new_pod_waits() {
        assert!(said(&[on("dead")], COPIED_VOLUME, 5).unwrap().ends_with(USE_THE_COPY));
        for why in
            ["had volume node affinity conflict", "didn't match PersistentVolume's node affinity"]
        {
            for pods in [vec![on("dead"), pending(why)], vec![pending(why)]] {
                let text = said(&pods, COPIED_VOLUME, 600).unwrap();
                assert!(text.contains("backup volume") && text.ends_with(USE_THE_COPY), "{text}");
                assert!(!text.contains("taint"), "{text}");
            }
        }
        assert_eq!(said(&[pending("Insufficient cpu")], COPIED_VOLUME, 600), None);
    }
}
