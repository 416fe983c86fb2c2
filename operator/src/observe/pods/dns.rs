//! The pods whose names DNS resolves.

use std::collections::BTreeSet;

use api::names::objects;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;
use planner::names::ClusterName;

use crate::k8s::watches::Caches;

/// The label that names the Service of an `EndpointSlice`.
const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// The UIDs of the pods whose names the headless Service publishes. Names are not enough: pods of
/// an earlier cluster had the same ones, and their addresses may still be published.
pub fn published(caches: &Caches, name: &ClusterName) -> BTreeSet<String> {
    let service = objects::headless_service(&name.name);
    let slices = caches.slices.of_cluster(name);
    let slices = slices.iter().filter(|slice| slice.labels().get(SERVICE_NAME) == Some(&service));
    slices.flat_map(|slice| named(slice)).collect()
}

/// The pods that get a name from an address in this slice.
fn named(slice: &EndpointSlice) -> impl Iterator<Item = String> + use<'_> {
    let have_names = slice.endpoints.iter().filter(|endpoint| endpoint.hostname.is_some());
    have_names.filter_map(|endpoint| endpoint.target_ref.as_ref()?.uid.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_name_counts_as_published_only_for_the_pod_with_its_address() {
        let slice: EndpointSlice = serde_json::from_value(json!({
            "addressType": "IPv4",
            "endpoints": [
                {"addresses": ["10.1.0.1"], "hostname": "orders-0000", "targetRef": {"uid": "p-1"}},
                {"addresses": ["10.1.0.2"], "targetRef": {"uid": "p-2"}},
                {"addresses": ["10.1.0.3"], "hostname": "orders-0003"}
            ]
        }))
        .unwrap();
        assert_eq!(named(&slice).collect::<Vec<_>>(), ["p-1"]);
    }
}
