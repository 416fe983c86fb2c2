//! The address of a sidecar.

use api::names::ports;
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::resources::metadata;
use crate::resources::services::IP_FAMILY_POLICY;
use crate::resources::sidecar::mode::SidecarMode;
use crate::spec::Effective;

/// The Service of a sidecar. It leads only to a pod that is ready: beside it there may be another one that is being
/// deleted, or whose node does not answer.
pub fn service(cluster: &Effective, mode: &SidecarMode) -> Service {
    let port = ServicePort {
        name: Some("backup-service".into()),
        port: i32::from(ports::SIDECAR),
        target_port: Some(IntOrString::Int(i32::from(ports::SIDECAR))),
        protocol: Some("TCP".into()),
        ..ServicePort::default()
    };
    Service {
        metadata: metadata(cluster, mode.name.clone()),
        spec: Some(ServiceSpec {
            ip_family_policy: Some(IP_FAMILY_POLICY.into()),
            selector: Some(mode.selector.clone()),
            ports: Some(vec![port]),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}
