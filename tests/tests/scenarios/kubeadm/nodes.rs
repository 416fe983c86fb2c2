//! Lets nodes of the local Kubernetes stand in for control-plane nodes.
//!
//! The scenarios share these nodes' labels and ports, so they run one after the other (`.config/nextest.toml`).

use anyhow::Result;
use k8s_openapi::api::core::v1::{Node as KubeNode, Pod};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tests::localkube::Node;
use tests::scenario::{Poll, Sandbox, TIMEOUT, request, until};

/// Runs a scenario in which `node` has the labels of a control-plane node.
pub(super) async fn on_control_plane(
    name: &str,
    node: Node,
    scenario: impl AsyncFnOnce(&Sandbox) -> Result<()>,
) -> Result<()> {
    Sandbox::run_without_operator(&format!("kubeadm-{name}"), async |sandbox| {
        ports_are_free(sandbox).await?;
        // A run that was killed may have left labels.
        remove_labels(sandbox).await?;
        label(sandbox, node).await?;
        let outcome = Box::pin(scenario(sandbox)).await;
        remove_labels(sandbox).await?;
        outcome
    })
    .await
}

/// Sets the labels that kubeadm, k3s and RKE2 give to nodes with etcd.
pub(super) async fn label(sandbox: &Sandbox, node: Node) -> Result<()> {
    set_labels(sandbox, &node.to_string(), &json!(""), &json!("true")).await
}

async fn remove_labels(sandbox: &Sandbox) -> Result<()> {
    let nodes: Api<KubeNode> = Api::all(sandbox.client.clone());
    for node in request(nodes.list(&ListParams::default())).await? {
        set_labels(sandbox, &node.name_any(), &Value::Null, &Value::Null).await?;
    }
    Ok(())
}

async fn set_labels(sandbox: &Sandbox, node: &str, plane: &Value, etcd: &Value) -> Result<()> {
    let nodes: Api<KubeNode> = Api::all(sandbox.client.clone());
    let labels = Patch::Merge(json!({"metadata": {"labels": {
        "node-role.kubernetes.io/control-plane": plane, "node-role.kubernetes.io/etcd": etcd,
    }}}));
    request(nodes.patch(node, &PatchParams::default(), &labels)).await?;
    Ok(())
}

/// Waits for the pods of the previous scenario to end. Its store is gone, so their grace period is of no use.
async fn ports_are_free(sandbox: &Sandbox) -> Result<()> {
    let all: Api<Pod> = Api::all(sandbox.client.clone());
    let on_host = ListParams::default().fields("spec.hostNetwork=true");
    let at_once = DeleteParams::default().grace_period(1);
    until("the nodes' ports are free", TIMEOUT, async || {
        let mut left = Vec::new();
        for pod in request(all.list(&on_host)).await? {
            let Some(namespace) = pod.namespace().filter(|it| it.starts_with("t-kubeadm-")) else {
                continue;
            };
            if pod.metadata.deletion_timestamp.is_some() {
                let pods: Api<Pod> = Api::namespaced(sandbox.client.clone(), &namespace);
                request(pods.delete(&pod.name_any(), &at_once)).await?;
            }
            left.push(format!("{namespace}/{}", pod.name_any()));
        }
        Ok(Poll::ready_if(left.is_empty(), || left.join(", ")))
    })
    .await
}
