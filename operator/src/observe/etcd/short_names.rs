//! Host names such as `etcd-0.etcd`, which DNS completes with the namespace of the pod that asks.
//!
//! The operator runs in another namespace than the members, so it has to complete them itself.

use std::net::IpAddr;
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::time::timeout;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The address (`host:port`) under which the operator reaches what a pod of this namespace reaches under `address`.
pub async fn complete(address: &str, namespace: &str) -> String {
    let Some(completed) = in_namespace(address, namespace) else { return address.to_owned() };
    // After a timeout the short name could lead to another etcd in the operator's own namespace.
    let is_unknown = matches!(timeout(LOOKUP_TIMEOUT, lookup_host(&completed)).await, Ok(Err(_)));
    if is_unknown { address.to_owned() } else { completed }
}

/// `None` unless the host can be `SERVICE` or `POD.SERVICE`.
fn in_namespace(address: &str, namespace: &str) -> Option<String> {
    let (host, port) = address.rsplit_once(':')?;
    let is_address = host.starts_with('[') || host.parse::<IpAddr>().is_ok();
    let is_short = host.matches('.').count() < 2 && !host.ends_with('.') && host != "localhost";
    (is_short && !is_address).then(|| format!("{host}.{namespace}.svc:{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_a_service_or_of_its_pods_are_completed() {
        assert_eq!(in_namespace("etcd-0.etcd:2380", "shop").unwrap(), "etcd-0.etcd.shop.svc:2380");
        assert_eq!(in_namespace("etcd:2379", "shop").unwrap(), "etcd.shop.svc:2379");
        let others = [
            "etcd-0.etcd.shop:2380",
            "etcd.:2380",
            "192.0.2.1:2380",
            "[::1]:2380",
            "localhost:2380",
        ];
        for address in others {
            assert_eq!(in_namespace(address, "shop"), None, "{address}");
        }
    }
}
