//! After a start, clusters that need attention come first. The others follow at random moments.
//!
//! Any event for such a cluster still starts its reconcile at once.

use std::sync::Arc;
use std::time::Duration;

use api::resources::{Cluster, status::Phase};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::PodState;
use planner::names::ClusterName;

use crate::controllers::context::Context;
use crate::observe::backups::in_place;
use crate::observe::nodes;
use crate::observe::pods::state::pod_state;
use crate::pace::Pace;
use crate::spec::rebuild;

/// How long the first reconcile of a cluster can wait. Its metrics come from its status until then.
pub fn delay(cluster: &Cluster, ctx: &Context) -> Option<Duration> {
    let (window, status) = (Pace::now().start(), cluster.status.as_ref()?);
    let name = ClusterName { namespace: cluster.namespace()?, name: cluster.name_any() };
    let number = |pod: Arc<Pod>| Some((name.number(&pod.name_any())?, pod));
    let pods = ctx.caches.pods.of_cluster(&name).into_iter().filter_map(number).collect();
    let is_asked = in_place::next_in_line(&ctx.caches, cluster).is_some();
    let is_away = !nodes::away(&ctx.caches, &pods).is_empty();
    if window.is_zero()
        || is_asked
        || is_away
        || !is_at_rest(cluster, &pods.into_values().collect::<Vec<_>>())
    {
        return None;
    }
    let (ClusterName { namespace, name }, members) = (&name, status.member_statuses.len());
    ctx.metrics.members(namespace, name, members, members);
    ctx.metrics.status(namespace, name, status);
    ctx.metrics.backups(namespace, name, status.backup_service_status.as_ref(), None);
    ctx.metrics.rebuild_expected(namespace, name, rebuild::is_expected(&cluster.spec));
    ctx.metrics.drills.set(namespace, name, &status.drills);
    Some(window.mul_f64(fastrand::f64()))
}

/// Whether the cluster runs as its spec says, and has a ready pod for each member and no other.
fn is_at_rest(cluster: &Cluster, pods: &[Arc<Pod>]) -> bool {
    let Some(status) = &cluster.status else { return false };
    let is_ready = |pod: &Arc<Pod>| {
        pod.metadata.deletion_timestamp.is_none()
            && matches!(pod_state(pod), PodState::Running { ready: true, .. })
            && status.member_statuses.iter().any(|member| member.name == pod.name_any())
    };
    cluster.metadata.deletion_timestamp.is_none()
        && status.phase == Some(Phase::Running)
        && status.observed_generation == cluster.metadata.generation
        && pods.len() == status.member_statuses.len()
        && pods.iter().all(is_ready)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_running_cluster_with_all_its_pods_ready_can_wait() {
        let container = |name: &str, state: Value| json!([{"name": name, "image": "", "imageID": "", "ready": true, "restartCount": 0, "state": state}]);
        let at_rest = json!({
            "cluster": {"metadata": {"name": "kv", "generation": 2}, "spec": {"size": 1},
                "status": {"phase": "Running", "observedGeneration": 2, "memberStatuses": [{"name": "kv-0000", "role": "Leader", "health": "Healthy"}]}},
            "pods": [{"metadata": {"name": "kv-0000"}, "status": {
                "initContainerStatuses": container("guard", json!({"terminated": {"exitCode": 0}})),
                "containerStatuses": container("etcd", json!({"running": {}}))}}],
        });
        let can_wait = |path: &str, value: Value| {
            let mut all = at_rest.clone();
            *all.pointer_mut(path).unwrap() = value;
            let pods: Vec<Pod> = serde_json::from_value(all["pods"].take()).unwrap();
            let pods: Vec<_> = pods.into_iter().map(Arc::new).collect();
            is_at_rest(&serde_json::from_value(all["cluster"].take()).unwrap(), &pods)
        };
        assert!(can_wait("/cluster/spec/size", json!(1)));
        for (path, value) in [
            ("/cluster/metadata/generation", json!(3)),
            ("/cluster/status/phase", json!("QuorumLost")),
            ("/pods", json!([])),
            ("/pods/0/metadata/name", json!("kv-0001")),
            (
                "/pods/0/metadata",
                json!({"name": "kv-0000", "deletionTimestamp": "2026-11-24T10:00:00Z"}),
            ),
            ("/pods/0/status/containerStatuses/0/ready", json!(false)),
        ] {
            assert!(!can_wait(path, value), "{path}");
        }
    }
}
