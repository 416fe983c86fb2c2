//! Names in certificates. Pure.

use api::names::objects;
use planner::names::{ClusterName, UrlScheme};

/// A certificate must cover these members, the lowest and the highest number. So one certificate for all members
/// needs the name `*.<cluster>.<namespace>.svc`.
const SOME_MEMBERS: [u32; 2] = [0, 9999];

/// Names of the members, with and without the cluster domain.
pub fn of_members(cluster: &ClusterName, domain: &str) -> Vec<String> {
    let all = format!("*.{}.{}.svc", cluster.name, cluster.namespace);
    vec![format!("{all}.{domain}"), all]
}

/// The member itself, for etcdctl in the pod and for a forwarded port.
const ITSELF: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// All names and IP addresses of members for clients: their own, those of both Services, and `others` from the spec.
pub fn of_servers(cluster: &ClusterName, domain: &str, others: &[String]) -> Vec<String> {
    let namespace = &cluster.namespace;
    let services =
        [objects::headless_service(&cluster.name), objects::client_service(&cluster.name)];
    let mut names = of_members(cluster, domain);
    for service in services {
        let host = format!("{service}.{namespace}.svc");
        let domain = format!("{host}.{domain}");
        names.extend([host, domain, format!("{service}.{namespace}"), service]);
    }
    names.extend(ITSELF.map(str::to_owned));
    for other in others {
        if !names.contains(other) {
            names.push(other.clone());
        }
    }
    names
}

/// Names that a certificate of members must cover.
pub fn needed(cluster: &ClusterName, reach: &UrlScheme) -> [String; 2] {
    SOME_MEMBERS.map(|number| cluster.host_by(number, reach))
}

/// A name that the certificate of every member covers.
pub fn of_any(cluster: &ClusterName, reach: &UrlScheme) -> String {
    cluster.host_by(0, reach)
}

/// Reads the cluster domain from a pod's `/etc/resolv.conf`, whose search list has `svc.<domain>`.
pub fn domain(resolv_conf: &str) -> Option<String> {
    let lines = resolv_conf.lines().filter_map(|line| line.trim().strip_prefix("search"));
    let mut words = lines.flat_map(str::split_whitespace);
    words.find_map(|word| Some(word.strip_prefix("svc.")?.trim_end_matches('.').to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster() -> ClusterName {
        ClusterName { namespace: "shop".into(), name: "orders".into() }
    }

    #[test]
    fn a_server_certificate_has_every_name_that_clients_use() {
        let names = of_servers(&cluster(), "home.arpa", &["etcd.example.com".into()]);
        for name in [
            "*.orders.shop.svc",
            "*.orders.shop.svc.home.arpa",
            "orders.shop.svc",
            "orders-client.shop.svc.home.arpa",
            "orders-client.shop",
            "orders-client",
            "localhost",
            "127.0.0.1",
            "etcd.example.com",
        ] {
            assert!(names.iter().any(|it| it == name), "{name}: {names:?}");
        }
    }

    #[test]
    fn the_domain_is_read_from_the_search_list() {
        let file = "nameserver 10.96.0.10\nsearch ops.svc.home.arpa svc.home.arpa home.arpa\n";
        assert_eq!(domain(file).as_deref(), Some("home.arpa"));
        assert_eq!(domain("nameserver 10.0.0.1\nsearch example.com\n"), None);
    }
}
