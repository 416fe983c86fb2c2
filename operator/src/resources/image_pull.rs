//! The pod that pulls the next image on a member's node, and runs `etcd --version` with it. It holds no data, and no
//! Service leads to it.

use api::names::{annotations, labels, objects};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use planner::Image;

use crate::k8s::containers::PULL_CONTAINER;
use crate::resources::mounts::container_security;
use crate::resources::{merged, metadata, pod_settings};
use crate::spec::Effective;

/// Builds it for the node of this member's pod. It has the tolerations and the priority of that pod, since the node's
/// kubelet would refuse it otherwise.
pub fn pull_pod(cluster: &Effective, number: u32, beside: &Pod, image: &Image) -> Pod {
    let member = cluster.name.member(number);
    let mut meta = metadata(cluster, objects::image_trial(&member));
    let labels = labels::of_trial(&cluster.name.name, &cluster.uid, &member);
    let annotations = [(annotations::PULLED_IMAGE.to_owned(), image.reference.clone())].into();
    meta.labels = Some(merged(&cluster.pod.labels, labels));
    meta.annotations = Some(merged(&cluster.pod.annotations, annotations));
    let there = beside.spec.as_ref();
    Pod {
        metadata: meta,
        spec: Some(PodSpec {
            // Without a scheduler the pod can only run on this node.
            node_name: there.and_then(|spec| spec.node_name.clone()),
            tolerations: there.and_then(|spec| spec.tolerations.clone()),
            containers: vec![Container {
                name: PULL_CONTAINER.into(),
                image: Some(image.reference.clone()),
                command: Some(vec!["/usr/local/bin/etcd".into(), "--version".into()]),
                security_context: Some(container_security()),
                ..Container::default()
            }],
            restart_policy: Some("OnFailure".into()),
            termination_grace_period_seconds: Some(1),
            priority_class_name: there.and_then(|spec| spec.priority_class_name.clone()),
            ..pod_settings::common_spec(&cluster.pod)
        }),
        status: None,
    }
}
