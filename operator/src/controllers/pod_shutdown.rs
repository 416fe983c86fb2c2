//! Members whose pods are to end, and that wait: the operator sends each member the decision
//! whether it may end ([`api::init_protocol::pre_stop`]).
//!
//! A shorter grace period would not end the wait, since a kubelet does not interrupt a preStop hook
//! that runs (`SyncTerminatingPod` of Kubernetes 1.36).

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use api::init_protocol::pre_stop;
use api::names::finalizers::ADOPTION;
use api::names::{labels, ports};
use etcd::MemberClient;
use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::core::DynamicObject;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use planner::names::ClusterName;

use crate::apply::end_members::{TIMEOUT, end_in_turn, runs, send};
use crate::certificates::connections::Answer;
use crate::clock;
use crate::controllers::context::Context;
use crate::controllers::other_operator::OtherOperators;
use crate::controllers::waiting_pods::{WaitingPods, is_deleted};
use crate::k8s::finalizer;
use crate::k8s::watches::GuardedCluster;
use crate::observe::etcd::host_port;

/// While members wait for their end, their cluster is reconciled again after this time.
pub const AGAIN: Duration = Duration::from_secs(2);

/// The time between two messages to each pod that waits.
const EACH: Duration = Duration::from_secs(1);

/// Sends its decision to each pod that waits, as long as this replica leads. No reconcile delays
/// that, however long it takes, so a member learns in time that it is to stay. Members of a cluster
/// that is gone, or is being deleted, may end.
pub async fn run(ctx: &Context) -> ! {
    ctx.filled.cancelled().await;
    loop {
        tokio::time::sleep(EACH).await;
        let decided = ctx.waiting.decided();
        let pods = ctx.caches.pods.anywhere(|head| head.is_deleted || decided.contains(&*head.uid));
        let clusters = if pods.is_empty() { Vec::new() } else { ctx.caches.clusters.state() };
        ctx.waiting.forget_gone(decided, &pods);
        let Messages { decisions, gone } =
            Messages::of(&pods, &clusters, &ctx.waiting, &ctx.other_operators, clock::now());
        let decisions = join_all(decisions.into_iter().map(async |(pod, stays)| {
            let message = if stays { pre_stop::STAY } else { pre_stop::END };
            if let Some(client) = connect(ctx, pod).await {
                send(&client, message).await;
            }
        }));
        tokio::join!(decisions, join_all(gone.into_iter().map(|uid| end_remaining(ctx, uid))));
    }
}

#[derive(Default)]
struct Messages<'a> {
    decisions: Vec<(&'a Pod, bool)>,
    /// The UIDs of deleted clusters that still have pods.
    gone: BTreeSet<&'a String>,
}

impl<'a> Messages<'a> {
    fn of(
        pods: &'a [Arc<Pod>],
        clusters: &[Arc<GuardedCluster>],
        waiting: &WaitingPods,
        others: &OtherOperators,
        now: Timestamp,
    ) -> Self {
        let clusters: HashMap<&String, &GuardedCluster> =
            clusters.iter().filter_map(|it| Some((it.meta().uid.as_ref()?, &**it))).collect();
        let mut all = Self::default();
        for pod in pods.iter().map(Arc::as_ref) {
            // No reconcile of this operator would ever let such a pod end.
            if pod.metadata.namespace.as_ref().is_some_and(|it| others.was_left(it)) {
                continue;
            }
            let uid = pod.labels().get(labels::CLUSTER_UID);
            match uid.and_then(|uid| clusters.get(uid).copied()) {
                Some(cluster) if cluster.meta().deletion_timestamp.is_none() => {
                    all.decisions.extend(waiting.stays(pod, now).map(|stays| (pod, stays)));
                }
                // Members that end before they have left an adopted etcd would cost it its quorum.
                Some(cluster) if finalizer::is_on(cluster, ADOPTION) && is_deleted(pod) => {
                    all.decisions.push((pod, true));
                }
                // The last backup of the cluster is being made. A member without a message ends
                // after some seconds.
                Some(cluster) if finalizer::holds_deletion(cluster) => {}
                _ => all.gone.extend(uid.filter(|_| is_deleted(pod))),
            }
        }
        all
    }
}

/// Ends the members that a cluster of this name has left. Kubernetes deletes their pods.
pub async fn end_members_of(ctx: &Context, gone: &ObjectRef<DynamicObject>) {
    let namespace = gone.namespace.clone().unwrap_or_default();
    let pods = ctx.caches.pods.of_cluster(&ClusterName { namespace, name: gone.name.clone() });
    let uids: BTreeSet<&String> =
        pods.iter().filter_map(|pod| pod.labels().get(labels::CLUSTER_UID)).collect();
    join_all(uids.into_iter().map(|uid| end_remaining(ctx, uid))).await;
}

/// The same for the cluster with this UID.
async fn end_remaining(ctx: &Context, uid: &str) {
    let mut pods = ctx.caches.pods.anywhere(|head| head.is_deleted && head.is_of_uid(uid));
    pods.retain(|pod| runs(pod));
    join_all(pods.iter().map(async |pod| {
        if let Some(client) = connect(ctx, pod).await {
            end_in_turn(&client).await;
        }
    }))
    .await;
}

async fn connect(ctx: &Context, pod: &Pod) -> Option<MemberClient> {
    let name = ClusterName {
        namespace: pod.namespace()?,
        name: pod.labels().get(labels::CLUSTER)?.clone(),
    };
    let access =
        ctx.certificates.access(pod.labels().get(labels::CLUSTER_UID)?).unwrap_or_default();
    let ip = pod.status.as_ref()?.pod_ip.as_ref()?;
    let host = name.host_by(name.number(&pod.name_any())?, &access.reach);
    match Box::pin(access.ask(&host_port(ip, ports::CLIENT), &host, TIMEOUT)).await {
        Answer::Unreachable(_) => None,
        Answer::Failed { client, .. } | Answer::Status { client, .. } => Some(*client),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;

    #[tokio::test]
    async fn pods_in_the_namespace_of_another_operator_get_no_message() {
        let lease = json!({"metadata": {"name": "etcd-operator"}, "spec": {
            "holderIdentity": "theirs", "renewTime": "2026-11-24T10:00:00.000000Z", "leaseDurationSeconds": 15}});
        let path = "/apis/coordination.k8s.io/v1/namespaces/theirs/leases/etcd-operator";
        let (client, _server) = FakeApiServer::with(&[(path, lease)]).serve();
        let (others, waiting) = (OtherOperators::new(None, "ops"), WaitingPods::default());
        let (mut pods, mut clusters) = (Vec::new(), Vec::new());
        for namespace in ["ours", "theirs"] {
            others.cached_holder(&client, namespace).await.unwrap();
            let metadata = json!({"name": "kv", "namespace": namespace, "uid": namespace,
                                  "labels": {labels::CLUSTER_UID: namespace}});
            pods.push(Arc::new(serde_json::from_value(json!({"metadata": metadata})).unwrap()));
            let cluster = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
                                 "metadata": metadata, "spec": {"size": 1}});
            clusters.push(Arc::new(serde_json::from_value(cluster).unwrap()));
            waiting.all().insert(namespace.to_owned(), true);
        }
        let messages = Messages::of(&pods, &clusters, &waiting, &others, clock::now());
        let sent: Vec<_> = messages.decisions.iter().map(|(pod, _)| pod.namespace()).collect();
        assert_eq!(sent, [Some("ours".to_owned())]);
    }
}
