//! Why a sidecar has no pod that works, and what helps. A Deployment creates the pods, so Kubernetes reports there why
//! it refuses them.

use api::{annotations, labels, objects};
use jiff::SignedDuration;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::{NodeState, UNUSUAL_WAIT};

use crate::apply::create_pod::is_taken;
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::k8s::objects::Objects;
use crate::observe::nodes::{Nodes, by_pod};
use crate::resources::compute::{ComputeResources, LOGGING_SIDECAR, SIDECAR};
use crate::sidecar::watch::SidecarReport;
use crate::spec::backup::ValidatedBackup;

impl BackupContext<'_> {
    /// The Deployment that `build` returns for these amounts of CPU and memory. If Kubernetes refuses pods with the
    /// operator's amounts and accepts them without, the Deployment has none. Amounts of the policy always stay.
    pub async fn with_accepted_amounts(
        &self,
        backup: &ValidatedBackup,
        build: impl Fn(Option<ComputeResources>) -> Deployment + Send,
    ) -> Deployment {
        let is_logging = backup.policy.change_log.is_some();
        let with_amounts = build(Some(if is_logging { LOGGING_SIDECAR } else { SIDECAR }));
        let there = self.cached(&self.caches.deployments, &with_amounts.name_any());
        let Some(there) = there.filter(|_| backup.policy.resources.is_none()) else {
            return with_amounts;
        };
        let is_without = there.annotations().contains_key(annotations::AMOUNTS_REFUSED);
        let (now, other) =
            if is_without { (build(None), with_amounts) } else { (with_amounts, build(None)) };
        if refusal(&there).is_some() && self.is_pod_accepted(&other).await {
            return other;
        }
        now
    }

    async fn is_pod_accepted(&self, deployment: &Deployment) -> bool {
        let Some(template) = deployment.spec.as_ref().map(|spec| spec.template.clone()) else {
            return false;
        };
        let mut metadata = template.metadata.unwrap_or_default();
        metadata.name = Some(deployment.name_any());
        is_taken(&self.pods(), &Pod { metadata, spec: template.spec, status: None }).await
    }

    /// Why Kubernetes creates no pod for the sidecar, in its words.
    pub fn refusal(&self) -> Option<String> {
        self.refusal_of(&objects::backup_sidecar(&self.cluster.name.name))
    }

    /// The same for the Deployment of this name.
    pub fn refusal_of(&self, deployment: &str) -> Option<String> {
        let there = self.cached(&self.caches.deployments, deployment)?;
        refusal(&there).map(str::to_owned)
    }

    /// Why a sidecar that has a pod does not answer, as far as Kubernetes knows.
    pub async fn obstacle(&self, backup: &ValidatedBackup, seen: &SidecarReport) -> Option<String> {
        if seen.unreachable.is_none() && seen.status.is_some() {
            return None;
        }
        // A bucket can be reached from another node.
        if backup.volume.is_some() { self.held_volume().await } else { None }
    }

    async fn held_volume(&self) -> Option<String> {
        let (name, uid) = (&self.cluster.name.name, &self.cluster.uid);
        let ours = labels::sidecar_selector_text(name, uid);
        let pods = self.pods().list(&ours, "listing the sidecar's pods").await.ok()?;
        let (nodes, now) = (Nodes::cached(self.caches), clock::now());
        pods.iter().find_map(|pod| {
            let node = pod.spec.as_ref()?.node_name.as_deref()?;
            let state = match nodes.state(node) {
                NodeState::Unknown => by_pod(pod, now),
                known => known,
            };
            let NodeState::Away(since) = state else { return None };
            Some(held_by(&pod.name_any(), node, now.duration_since(since)))
        })
    }

    fn pods(&self) -> Objects<Pod> {
        Objects::new(self.client, &self.cluster.name.namespace)
    }
}

/// How a user frees a volume that Kubernetes keeps on a node that does not answer.
/// Source: Kubernetes documentation, "Non-graceful node shutdown handling".
fn held_by(pod: &str, node: &str, away_for: SignedDuration) -> String {
    let problem = format!("node {node} is unreachable and still holds the backup volume");
    if away_for < UNUSUAL_WAIT {
        return problem;
    }
    format!(
        "{problem}; if that machine is off, release the volume \
         with `kubectl taint nodes {node} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`, or with `kubectl \
         delete pod {pod} --force`, which takes a few minutes"
    )
}

/// Why Kubernetes creates no pod for this Deployment, in its words. The name of the pod before them is left out, since it
/// changes with each attempt.
fn refusal(deployment: &Deployment) -> Option<&str> {
    let mut conditions = deployment.status.as_ref()?.conditions.iter().flatten();
    let failure = conditions.find(|one| one.type_ == "ReplicaFailure" && one.status == "True")?;
    let message = failure.message.as_deref().unwrap_or_default();
    Some(message.split_once(" is forbidden: ").map_or(message, |(_, why)| why))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tainting_the_node_of_the_volume_is_advised_only_after_an_unusual_wait() {
        assert!(!held_by("p", "n1", SignedDuration::from_secs(5)).contains("taint"));
        assert!(held_by("p", "n1", UNUSUAL_WAIT).contains("kubectl taint nodes n1"));
    }

    #[test]
    fn a_refusal_is_reported_without_the_name_of_the_pod() {
        let deployment = |status: &str, message: &str| -> Deployment {
            serde_json::from_value(json!({"status": {"conditions": [
                {"type": "ReplicaFailure", "status": status, "message": message}]}}))
            .unwrap()
        };
        let text =
            "pods \"orders-backup-sidecar-6f9-x7k\" is forbidden: every pod needs the label team";
        assert_eq!(refusal(&deployment("True", text)), Some("every pod needs the label team"));
        assert_eq!(refusal(&deployment("True", "no room")), Some("no room"));
        assert_eq!(refusal(&deployment("False", text)), None);
    }
}
