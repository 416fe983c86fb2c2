//! CPU and memory of containers that have none in the spec.
//!
//! They are added when a pod is created and not when it is built, so that they can be left out. A `LimitRange` sets
//! its defaults only on a container without resources, and refuses resources out of its bounds.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

/// CPU and memory of each container in a pod.
#[derive(Clone, Copy, Debug)]
pub struct ComputeResources {
    requests: [&'static str; 2],
    limits: Option<[&'static str; 2]>,
}

/// The requests are small enough for any node. They are large enough that other pods do not starve etcd, and that
/// etcd is not the first to be killed for memory. There is no limit, since it would slow or kill etcd under load.
/// Init containers have the same requests, which costs nothing: Kubernetes reserves the greater amount and not the
/// sum.
pub const MEMBER: ComputeResources = ComputeResources { requests: ["50m", "128Mi"], limits: None };

/// The pod for an image pull runs for a second beside the member. Limits that equal the requests satisfy any ratio
/// in a `LimitRange`.
pub const IMAGE_PULL: ComputeResources =
    ComputeResources { requests: ["50m", "128Mi"], limits: Some(["50m", "128Mi"]) };

/// The small CPU request gives etcd priority: a member with 500m gets fifty times as much. With the limit of 1 CPU,
/// a backup takes a fifth longer than with 2. A lower limit hardly helps etcd's clients: with a limit of 1, 0.5 and
/// 0.3 the 99th percentile of puts was 23, 24 and 16 ms, and a backup of 277 MB took 2.7, 4.8 and 6.7 s.
/// `ETCD_BACKUP_RATE` helps (docs/benchmarks.md). The memory is enough for the page index of a database of many
/// gigabytes.
pub const SIDECAR: ComputeResources =
    ComputeResources { requests: ["10m", "64Mi"], limits: Some(["1", "256Mi"]) };

/// With a change log. A sidecar that starves reads etcd's changes late, and then etcd's clients wait.
pub const LOGGING_SIDECAR: ComputeResources =
    ComputeResources { requests: ["100m", "64Mi"], limits: Some(["1", "256Mi"]) };

impl ComputeResources {
    pub const fn cpu(self) -> &'static str {
        let [cpu, _] = self.requests;
        cpu
    }

    /// Adds these resources to the containers of a pod that have none.
    pub fn add_to(self, pod: &Pod) -> Pod {
        let spec = pod.spec.clone().map(|spec| self.add_to_spec(spec));
        Pod { spec, ..pod.clone() }
    }

    /// Adds these resources to the containers of a pod template that have none.
    pub fn add_to_spec(self, spec: PodSpec) -> PodSpec {
        let add = |container: Container| {
            let resources = container.resources.or_else(|| Some(self.resources()));
            Container { resources, ..container }
        };
        let init = spec.init_containers.map(|all| all.into_iter().map(add).collect());
        let containers = spec.containers.into_iter().map(add).collect();
        PodSpec { init_containers: init, containers, ..spec }
    }

    fn resources(self) -> ResourceRequirements {
        let named = |amounts: [&str; 2]| -> BTreeMap<String, Quantity> {
            let both = ["cpu", "memory"].into_iter().zip(amounts);
            both.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned()))).collect()
        };
        ResourceRequirements {
            requests: Some(named(self.requests)),
            limits: self.limits.map(named),
            claims: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn resources_are_added_only_to_containers_without_any() {
        let pod: Pod = serde_json::from_value(json!({"spec": {
            "initContainers": [{"name": "guard"}],
            "containers": [{"name": "etcd", "resources": {"requests": {"cpu": "2"}}},
                           {"name": "none", "resources": {}}],
        }}))
        .unwrap();
        let spec = serde_json::to_value(MEMBER.add_to(&pod).spec).unwrap();
        let default = json!({"requests": {"cpu": "50m", "memory": "128Mi"}});
        assert_eq!(spec["initContainers"][0]["resources"], default);
        assert_eq!(spec["containers"][0]["resources"], json!({"requests": {"cpu": "2"}}));
        assert_eq!(spec["containers"][1]["resources"], json!({}));
    }
}
