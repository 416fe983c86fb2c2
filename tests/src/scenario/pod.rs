//! Reads facts from pods and nodes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Node as KubeNode, Pod};
use kube::{Api, Client, ResourceExt};

use super::wait::{Poll, TIMEOUT, request, until};
use crate::localkube::Node;

/// Whether the pod is Ready and not being deleted.
pub fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let is_ready = conditions.filter(|one| one.type_ == "Ready").any(|one| one.status == "True");
    is_ready && pod.metadata.deletion_timestamp.is_none()
}

/// The UIDs of pods, in their order.
pub fn uids(pods: &[Pod]) -> Vec<Option<String>> {
    pods.iter().map(ResourceExt::uid).collect()
}

/// How often the pod's containers were restarted.
pub fn restarts(pod: &Pod) -> i32 {
    let containers =
        pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    containers.map(|container| container.restart_count).sum()
}

/// Text for each pod that changes when the pod is replaced, restarted or written to.
pub fn fingerprints(pods: &[Pod]) -> BTreeMap<String, String> {
    let of = |pod: &Pod| {
        let init =
            pod.status.iter().flat_map(|status| status.init_container_statuses.iter().flatten());
        let restarts = restarts(pod) + init.map(|container| container.restart_count).sum::<i32>();
        let (generation, annotations) = (pod.metadata.generation, pod.annotations());
        (pod.name_any(), format!("{:?} {restarts} {generation:?} {annotations:?}", pod.uid()))
    };
    pods.iter().map(of).collect()
}

/// The node on which the pod runs.
pub fn node_of(pod: &Pod) -> Result<Node> {
    let name = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
    let name = name.with_context(|| format!("pod {} is on no node", pod.name_any()))?;
    Ok(name.parse()?)
}

/// An IP address as a URL has it: IPv6 in brackets.
pub fn in_url(ip: &str) -> String {
    if ip.contains(':') { format!("[{ip}]") } else { ip.to_owned() }
}

/// The pod's IP address as a URL has it.
pub fn ip_of(pod: &Pod) -> Result<String> {
    let ip = pod.status.as_ref().and_then(|status| status.pod_ip.as_deref());
    ip.map(in_url).with_context(|| format!("pod {} has no address", pod.name_any()))
}

/// The numbers in the names of member pods.
pub fn member_numbers<'a>(names: impl IntoIterator<Item = &'a String>) -> BTreeSet<u32> {
    let number = |name: &'a String| name.rsplit_once('-')?.1.parse().ok();
    names.into_iter().filter_map(number).collect()
}

/// Whether the node's condition Ready is true.
pub async fn is_node_ready(client: &Client, node: Node) -> Result<bool> {
    let nodes: Api<KubeNode> = Api::all(client.clone());
    let status = request(nodes.get(&node.to_string())).await?.status.context("no status")?;
    let mut conditions = status.conditions.iter().flatten();
    Ok(conditions.any(|one| one.type_ == "Ready" && one.status == "True"))
}

/// Waits until the node is Ready.
pub async fn wait_for_node(client: &Client, node: Node) -> Result<()> {
    until(&format!("node {node} is Ready"), TIMEOUT, async || {
        Ok(Poll::ready_if(is_node_ready(client, node).await?, || "it is not".into()))
    })
    .await
}

/// Waits until Kubernetes has noticed that the node is dead or cut off.
pub async fn wait_until_unreachable(client: &Client, node: Node) -> Result<()> {
    until(&format!("node {node} is not Ready"), TIMEOUT, async || {
        Ok(Poll::ready_if(!is_node_ready(client, node).await?, || "it is".into()))
    })
    .await
}
