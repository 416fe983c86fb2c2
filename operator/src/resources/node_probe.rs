//! The pod that makes a kubelet report at once ([`crate::observe::members::missing_pods`]). It never runs: it is bound to the
//! node, but asks for a label that the node does not have. The kubelet refuses it and writes that to its status.

use api::names::{labels, objects};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};

use crate::resources::mounts::container_security;
use crate::resources::{merged, metadata, pod_settings};
use crate::spec::Spec;

/// The label that no node has.
const NO_NODE: (&str, &str) = ("etcd.coreos.com/node-probe", "never-runs");

pub fn probe_pod(cluster: &Spec, number: u32, node: &str) -> Pod {
    let member = cluster.name.member(number);
    let mut meta = metadata(cluster, objects::node_probe_prefix(&member));
    // An earlier probe may still exist.
    meta.generate_name = meta.name.take();
    let labels = labels::of_node_probe(&cluster.name.name, &cluster.uid);
    meta.labels = Some(merged(&cluster.pod.labels, labels));
    meta.annotations = Some(cluster.pod.annotations.clone());
    Pod {
        metadata: meta,
        spec: Some(PodSpec {
            node_name: Some(node.to_owned()),
            node_selector: Some([(NO_NODE.0.to_owned(), NO_NODE.1.to_owned())].into()),
            tolerations: Some(cluster.pod.tolerations.clone()),
            // Admission policies that accept the members accept this image.
            containers: vec![Container {
                name: "probe".into(),
                image: Some(cluster.image.clone()),
                command: Some(vec!["/usr/local/bin/etcd".into(), "--version".into()]),
                security_context: Some(container_security()),
                ..Container::default()
            }],
            restart_policy: Some("Never".into()),
            // Its deletion must not wait for a node that is cut off.
            termination_grace_period_seconds: Some(0),
            ..pod_settings::common_spec(&cluster.pod)
        }),
        status: None,
    }
}
