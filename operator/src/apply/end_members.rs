//! Lets members end whose pods are being deleted or whose containers are being restarted.

use std::time::Duration;

use api::leaving;
use etcd::MemberClient;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use planner::PodState;
use tokio::time::timeout;

use crate::observe::pods::state::pod_state;
use crate::observe::state::ClusterState;

/// Lets a member end whose pod was deleted or whose container is being restarted. Without this call
/// its etcd would wait for some seconds.
pub async fn end(current: &ClusterState, number: u32) {
    let answer = current.etcd.answers.get(&number);
    if let Some(client) = answer.and_then(|answer| answer.client.as_ref()) {
        send(client, leaving::END).await;
    }
}

/// Ends all members of a cluster whose namespace is being deleted. No member replaces them, and Kubernetes checks the
/// namespace again only after half of a grace period.
pub async fn end_all(current: &ClusterState) {
    let answers = current.etcd.answers.values();
    join_all(answers.filter_map(|answer| answer.client.as_ref()).map(end_at_once)).await;
}

/// Ends a member of a deleted cluster, without the seconds in which etcd waits for clients and for a successor.
pub async fn end_at_once(client: &MemberClient) {
    join_all((0..leaving::AT_ONCE).map(|_| send(client, leaving::END))).await;
}

pub(crate) async fn send(client: &MemberClient, service: &str) {
    let answer = timeout(TIMEOUT, client.has_service(service)).await;
    // A member without this message ends a few seconds later, or is called again.
    if !matches!(answer, Ok(Ok(_))) {
        tracing::debug!(service, "cannot tell a member whether it may stop");
    }
}

pub(crate) fn runs(pod: &Pod) -> bool {
    matches!(pod_state(pod), PodState::Running { .. })
}

/// The operator does not wait longer for a member that hangs.
pub const TIMEOUT: Duration = Duration::from_secs(1);
