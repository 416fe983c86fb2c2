//! The settings of the etcd container in a member's pod.

use k8s_openapi::api::core::v1::{Container, Pod};

use crate::k8s::containers::ETCD_CONTAINER;

pub fn find(pod: &Pod) -> Option<&Container> {
    let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers.find(|container| container.name == ETCD_CONTAINER)
}

pub fn variable<'a>(etcd: &'a Container, name: &str) -> Option<&'a str> {
    let mut variables = etcd.env.iter().flatten();
    variables.find(|variable| variable.name == name)?.value.as_deref()
}
