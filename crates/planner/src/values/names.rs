//! The names of members and their URLs.

/// etcd's ports for clients and for members.
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// The scheme and the host names of the members' URLs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct UrlScheme {
    /// Whether it is `https`.
    pub encrypted: bool,
    /// The cluster domain, if the host names end with it. Otherwise the pods' search list adds it.
    pub domain: Option<String>,
}

impl UrlScheme {
    /// The URL of a host.
    pub fn url(&self, host: &str, port: u16) -> String {
        let scheme = if self.encrypted { "https" } else { "http" };
        format!("{scheme}://{host}:{port}")
    }
}

/// A cluster's name and namespace, from which all names of its members follow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ClusterName {
    /// The namespace.
    pub namespace: String,
    /// The name of the Cluster.
    pub name: String,
}

impl ClusterName {
    /// The name of the member and of its pod: `<cluster>-%04d`, as in the original CoreOS operator.
    pub fn member(&self, number: u32) -> String {
        format!("{}-{number:04}", self.name)
    }

    /// The number in a member's name; none for other names.
    pub fn number(&self, member: &str) -> Option<u32> {
        let number = member.strip_prefix(&self.name)?.strip_prefix('-')?.parse().ok()?;
        // `parse` also accepts spellings that `member` never writes, such as `1` and `+0001`.
        (self.member(number) == member).then_some(number)
    }

    /// The member's host name without the cluster domain. The domain differs between installations, and the pods'
    /// search list adds it.
    pub fn host(&self, number: u32) -> String {
        format!("{}.{}.{}.svc", self.member(number), self.name, self.namespace)
    }

    /// The member's host name as URLs and certificates have it.
    pub fn host_by(&self, number: u32, scheme: &UrlScheme) -> String {
        let domain = scheme.domain.as_ref().map_or_default(|domain| format!(".{domain}"));
        format!("{}{domain}", self.host(number))
    }

    /// The URL at which the other members reach this one.
    pub fn peer_url(&self, number: u32, scheme: &UrlScheme) -> String {
        scheme.url(&self.host_by(number, scheme), PEER_PORT)
    }

    /// The URL that the member advertises to clients.
    pub fn client_url(&self, number: u32, scheme: &UrlScheme) -> String {
        scheme.url(&self.host_by(number, scheme), CLIENT_PORT)
    }

    /// The number of the member with this peer URL; none if it is not one of this cluster. The scheme and the cluster
    /// domain do not matter, because a member keeps its peer URL when these settings change.
    pub fn number_of_peer_url(&self, url: &str) -> Option<u32> {
        let (scheme, rest) = url.split_once("://")?;
        let (host, port) = rest.split_once(':')?;
        let number = self.number(host.split('.').next()?)?;
        let domain_suffix = host.strip_prefix(&self.host(number))?;
        let is_ours =
            domain_suffix.is_empty() || (domain_suffix.starts_with('.') && domain_suffix.len() > 1);
        (is_ours && matches!(scheme, "http" | "https") && port == PEER_PORT.to_string())
            .then_some(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster() -> ClusterName {
        ClusterName { namespace: "prod".into(), name: "orders-1".into() }
    }

    #[test]
    fn names_and_numbers_are_inverse() {
        for number in [0, 7, 9999, 10_000] {
            assert_eq!(cluster().number(&cluster().member(number)), Some(number));
            for (encrypted, domain) in [(false, None), (true, None), (true, Some("home.arpa"))] {
                let scheme = UrlScheme { encrypted, domain: domain.map(str::to_owned) };
                let url = cluster().peer_url(number, &scheme);
                assert_eq!(cluster().number_of_peer_url(&url), Some(number), "{url}");
            }
        }
    }

    #[test]
    fn urls_say_how_a_member_is_reached() {
        let domain = Some("cluster.local".to_owned());
        let scheme = UrlScheme { encrypted: true, domain };
        let host = "orders-1-0007.orders-1.prod.svc";
        let url = cluster().client_url(7, &scheme);
        assert_eq!(url, format!("https://{host}.cluster.local:2379"));
        assert_eq!(cluster().peer_url(7, &UrlScheme::default()), format!("http://{host}:2380"));
    }

    #[test]
    fn foreign_names_have_no_number() {
        for name in ["orders-1", "orders-1-", "orders-1-7", "orders-1-+007", "orders-0007", ""] {
            assert_eq!(cluster().number(name), None, "{name}");
        }
    }

    #[test]
    fn foreign_peer_urls_have_no_number() {
        for url in [
            "http://10.0.0.1:2380",
            "ftp://orders-1-0007.orders-1.prod.svc:2380",
            "http://orders-1-0007.orders-1.prod.svcx:2380",
            "http://orders-1-0007.orders-1.prod.svc.:2380",
            "http://orders-1-0007.orders-1.test.svc:2380",
            "http://orders-1-0007.orders-1.prod.svc:2379",
        ] {
            assert_eq!(cluster().number_of_peer_url(url), None, "{url}");
        }
    }
}
