//! The two Services: DNS names for members, and an address for clients.

use api::names::{annotations, labels, objects, ports};
use api::resources::spec::{ServicePolicy, ServiceType};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use crate::resources::{merged, metadata, selector};
use crate::spec::Effective;

/// IPv4 and IPv6 addresses where pods have both, and otherwise the only family.
pub const IP_FAMILY_POLICY: &str = "PreferDualStack";

/// Gives every member its DNS name, also before its pod is ready: members need the names to find each other.
pub fn headless_service(cluster: &Effective) -> Service {
    // Some policies, such as that of AKS Automatic, refuse two Services with equal selectors. The UID implies the name.
    let mut members = selector(cluster);
    members.remove(labels::CLUSTER);
    Service {
        metadata: metadata(cluster, objects::headless_service(&cluster.name.name)),
        spec: Some(ServiceSpec {
            cluster_ip: Some("None".into()),
            ip_family_policy: Some(IP_FAMILY_POLICY.into()),
            publish_not_ready_addresses: Some(true),
            selector: Some(members),
            ports: Some(vec![
                port(ports::CLIENT_NAME, ports::CLIENT),
                port(ports::PEER_NAME, ports::PEER),
                port(ports::METRICS_NAME, ports::METRICS),
            ]),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

/// Keeps clients from a first member whose authentication is not on yet. That member needs no DNS name while it is alone.
pub fn select_no_pod(service: &mut Service) {
    let selector = service.spec.get_or_insert_default().selector.get_or_insert_default();
    selector.insert(labels::COMPONENT.into(), "none".into());
}

/// The address for clients. It leads only to ready members, and a learner is never ready. Without a type in the spec
/// the Service keeps one that the user has given to it by hand.
pub fn client_service(cluster: &Effective) -> Service {
    let ServicePolicy { type_, annotations, names: _ } = &cluster.service;
    let type_ = type_.map(ServiceType::as_str);
    let mut meta = metadata(cluster, objects::client_service(&cluster.name.name));
    if type_.is_some() || !annotations.is_empty() {
        let keys: Vec<_> = annotations.keys().collect();
        let given = json!({"type": type_, "annotations": keys}).to_string();
        let given = [(annotations::GIVEN.to_owned(), given)].into();
        meta.annotations = Some(merged(annotations, given));
    }
    Service {
        metadata: meta,
        spec: Some(ServiceSpec {
            type_: type_.map(str::to_owned),
            ip_family_policy: Some(IP_FAMILY_POLICY.into()),
            selector: Some(selector(cluster)),
            ports: Some(vec![port(ports::CLIENT_NAME, ports::CLIENT)]),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

/// The type that the Service for clients gets, if it is a load balancer and the spec no longer asks for one.
pub fn type_after_load_balancer(cluster: &Effective, there: &Service) -> Option<ServiceType> {
    let balancer = ServiceType::LoadBalancer.as_str();
    there.spec.as_ref().filter(|spec| spec.type_.as_deref() == Some(balancer))?;
    let given = there.metadata.annotations.as_ref().and_then(|all| all.get(annotations::GIVEN));
    let given = given.and_then(|given| serde_json::from_str::<Value>(given).ok());
    let was_asked_for =
        given.is_some_and(|given| given.get("type").is_some_and(|it| it == balancer));
    let wanted = cluster.service.type_.or(was_asked_for.then_some(ServiceType::ClusterIP));
    wanted.filter(|wanted| *wanted != ServiceType::LoadBalancer)
}

fn port(name: &str, number: u16) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port: i32::from(number),
        target_port: Some(IntOrString::Int(i32::from(number))),
        protocol: Some("TCP".into()),
        ..ServicePort::default()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::resources::sidecar::mode::SidecarMode;
    use crate::resources::sidecar::service::service;
    use crate::spec::validate;

    #[test]
    fn all_selectors_differ_and_both_services_of_the_members_select_only_them() {
        let metadata = json!({"name": "kv", "namespace": "shop", "uid": "u-1"});
        let cluster = json!({"metadata": metadata, "spec": {"size": 3}});
        let cluster = validate(&serde_json::from_value(cluster).unwrap());
        let selectors = [
            headless_service(&cluster),
            client_service(&cluster),
            service(&cluster, &SidecarMode::backup(&cluster)),
            service(&cluster, &SidecarMode::restore(&cluster, None)),
        ]
        .map(|it| it.spec.unwrap().selector.unwrap());
        assert_eq!(selectors.iter().collect::<BTreeSet<_>>().len(), selectors.len());

        for selector in &selectors[..2] {
            let selects = |pod: &BTreeMap<String, String>| {
                selector.iter().all(|(key, value)| pod.get(key) == Some(value))
            };
            // The members of every release have at least these labels.
            assert!(selects(&labels::member_selector("kv", "u-1")));
            for other in [
                labels::of_member("kv", "u-0", "kv-0000"),
                labels::of_restoring_member("kv", "u-1", "kv-0000"),
                labels::of_trial("kv", "u-1", "kv-0000"),
                labels::of_sidecar("kv", "u-1"),
                labels::of_reader("kv", "u-1"),
                labels::of_drill("kv", "u-1"),
                labels::of_node_probe("kv", "u-1"),
            ] {
                assert!(!selects(&other), "{other:?}");
            }
        }
    }
}
