//! The members' pods that cannot start without help. The operator reports a change as progressing for ten more minutes.

use api::names::labels::member_selector_text;
use api::resources::Cluster;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;

use crate::kubernetes::Kubernetes;

/// After this many seconds, a pod without a node is no longer just waiting for the scheduler.
const SCHEDULING_SECONDS: i64 = 60;
/// The kubelet's reasons for a container that it cannot create.
const OBSTACLES: [&str; 5] = [
    "CreateContainerConfigError",
    "ErrImageNeverPull",
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
];

pub(super) struct StuckPod {
    pub name: String,
    /// Kubernetes' reason.
    pub reason: String,
}

/// Empty if the pods cannot be read, because `status` needs only the right to read the Cluster.
pub(super) async fn read(
    kubernetes: &Kubernetes,
    cluster: &Cluster,
    now: Timestamp,
) -> Vec<StuckPod> {
    let members = member_selector_text(&cluster.name_any(), &cluster.uid().unwrap_or_default());
    let pending = ListParams::default().labels(&members).fields("status.phase=Pending");
    let pods = Box::pin(kubernetes.list::<Pod>(&pending)).await.unwrap_or_default();
    pods.iter().filter_map(|pod| stuck(pod, now)).collect()
}

pub(super) fn stuck(pod: &Pod, now: Timestamp) -> Option<StuckPod> {
    let status = pod.status.as_ref().filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    let age = now.duration_since(pod.metadata.creation_timestamp.as_ref()?.0);
    let mut conditions = status.conditions.iter().flatten();
    let lacks_node = conditions.any(|it| it.type_ == "PodScheduled" && it.status == "False");
    let unschedulable =
        (lacks_node && age.as_secs() >= SCHEDULING_SECONDS).then_some("Unschedulable");
    let containers = status.init_container_statuses.iter().chain(&status.container_statuses);
    let mut waits = containers
        .flatten()
        .filter_map(|it| it.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    let reason = unschedulable.or_else(|| waits.find(|reason| OBSTACLES.contains(reason)))?;
    Some(StuckPod { name: pod.name_any(), reason: reason.to_owned() })
}
