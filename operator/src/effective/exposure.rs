//! Whether the Service for clients may be reachable from outside Kubernetes.

use api::names::objects;
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::spec::{PlainClients, ServicePolicy, ServiceType};
use api::resources::status::{Problem, TlsMode};

use crate::observe::clients::last_authentication::was_on;
use crate::observe::state::ClusterState;

/// Removes the type from `wanted` if it would newly expose an etcd that asks for no credentials. A Service that is
/// exposed stays so, also after a restore of its namespace, because it may have clients. `present` is its type.
pub fn limit(
    wanted: &mut ServicePolicy,
    present: Option<&str>,
    current: &ClusterState,
) -> Option<Problem> {
    let spec = &current.cluster.spec;
    let modes = current.cluster.status.as_ref().and_then(|it| it.records.as_ref()?.modes);
    let (tls, passwords) = (needs_certificates(&current.cluster), spec.enables_auth());
    if spec.tls.as_ref().is_some_and(|it| it.enabled == Some(false)) && !passwords
        || tls && modes.is_none_or(|it| it.least_secure == TlsMode::Secure)
        || passwords && was_on(current)
    {
        return None;
    }
    let name = objects::client_service(&current.name.name);
    let exposing = [ServiceType::NodePort, ServiceType::LoadBalancer];
    let (reason, problem) = if let Some(type_) =
        exposing.map(ServiceType::as_str).into_iter().find(|it| present == Some(it))
    {
        (Reason::Exposed, format!("Service {name} is a {type_}, and anyone who reaches it can"))
    } else {
        let type_ = wanted.type_.take_if(|it| exposing.contains(it))?.as_str();
        (Reason::NotExposed, format!("Service {name} is not made a {type_}, because anyone could"))
    };
    let message = format!(
        "{problem} read and write without credentials: set spec.auth.enabled: true, or use TLS and refuse plain clients \
         (docs/tls.md); to accept that, set spec.TLS: {{enabled: false}}"
    );
    // Other conditions report on access control that the spec has and that is not in force yet.
    (!tls && !passwords).then_some(Problem::new(reason, message))
}

/// Whether the spec admits only clients with a certificate.
fn needs_certificates(cluster: &Cluster) -> bool {
    cluster.tls().is_some_and(|tls| {
        tls.plain_clients != Some(PlainClients::Allow)
            && tls.static_tls.is_none_or(|own| own.member.is_some_and(|it| it.server().is_some()))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::observe::state::fixture::state;

    /// Whether the Service gets the type `LoadBalancer`, and the reason of the problem.
    fn outcome(mut spec: Value, status: &Value, present: &str) -> (bool, Option<&'static str>) {
        spec["size"] = json!(1);
        let mut wanted: ServicePolicy = from_value(json!({"type": "LoadBalancer"})).unwrap();
        let problem = limit(&mut wanted, Some(present), &state(&spec, status));
        (wanted.type_.is_some(), problem.map(|it| it.reason.name()))
    }

    fn members(least: &str, new: &str) -> Value {
        json!({"served": true, "records": {"modes": {
            "leastSecure": least, "mostSecure": new, "newMembers": new, "hasVolumes": true, "hasStorageClass": false,
        }}})
    }

    #[test]
    fn a_service_is_newly_exposed_only_with_access_control_in_force_or_the_way_out() {
        let (plain, secure) = (members("Plain", "Plain"), members("Secure", "Secure"));
        let mut with_logins = plain.clone();
        with_logins["conditions"] = json!([{
            "type": "AuthReady", "status": "True", "reason": "AuthEnabled", "message": "",
            "lastTransitionTime": "2026-11-24T03:00:00Z",
        }]);
        let (auth, off) = (json!({"enabled": true}), json!({"enabled": false}));
        let (exposed, waits, refused) = ((true, None), (false, None), (false, Some("NotExposed")));
        for (spec, status, expected) in [
            (json!({}), &secure, exposed),
            (json!({}), &plain, refused),
            (json!({"TLS": off}), &plain, exposed),
            (json!({"TLS": {"plainClients": "Allow"}}), &members("Both", "Both"), refused),
            (json!({"TLS": {"plainClients": "Refuse"}}), &members("Both", "Secure"), waits),
            (json!({"TLS": {"static": {"member": {"peerSecret": "peers"}}}}), &secure, refused),
            (json!({"auth": auth}), &plain, waits),
            (json!({"auth": auth, "TLS": off}), &plain, waits),
            (json!({"auth": auth}), &with_logins, exposed),
            (json!({"auth": off}), &with_logins, refused),
        ] {
            assert_eq!(outcome(spec.clone(), status, "ClusterIP"), expected, "{spec} {status}");
        }
    }

    #[test]
    fn an_exposed_service_stays_so_and_needs_attention() {
        let plain = members("Plain", "Plain");
        assert_eq!(outcome(json!({}), &plain, "NodePort"), (true, Some("Exposed")));
        assert_eq!(outcome(json!({"TLS": {"enabled": false}}), &plain, "NodePort"), (true, None));
    }
}
