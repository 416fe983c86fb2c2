//! Checks the flags for the members of the new cluster, by the rules of etcd (`client/pkg/types/urls.go`, and
//! `VerifyBootstrap` in `server/config/config.go`).

use std::collections::{BTreeMap, BTreeSet};

use snapshot::build::NewCluster;

use super::member::{Member, entries};
use crate::problem::RestoreError;

/// Fails unless the member is in the cluster with exactly its URLs, and no URL comes twice.
pub(crate) fn cluster(member: &Member) -> Result<NewCluster, RestoreError> {
    check(member).map_err(RestoreError::Usage)
}

fn check(Member { name, peer_urls, cluster, token, .. }: &Member) -> Result<NewCluster, String> {
    let (mut members, mut all) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeSet::new());
    let own: BTreeSet<_> = peer_urls.split(',').map(url).collect::<Result<_, _>>()?;
    for (name, text) in entries(cluster).filter(|(name, _)| !name.is_empty()) {
        let url = url(text)?;
        if !all.insert(url.clone()) {
            return Err(format!(
                "--initial-cluster has {url} twice; each member needs its own URLs"
            ));
        }
        members.entry(name.to_owned()).or_default().insert(url);
    }
    if members.get(name).is_some_and(|listed| *listed != own) {
        return Err(format!(
            "--initial-cluster has other URLs for {name} than {peer_urls}; pass the same ones there and in \
             --initial-advertise-peer-urls"
        ));
    }
    NewCluster::new(name, &members, token).ok_or_else(|| {
        format!("--initial-cluster has no member {name:?}; pass this member's name with --name")
    })
}

/// The URL as etcd writes it. Its ID depends on every character, so the crate `url` must not normalise it.
fn url(text: &str) -> Result<String, String> {
    let invalid = || format!("invalid peer URL {text:?}; write it like https://10.0.0.1:2380");
    let (scheme, address) = text.trim().split_once("://").ok_or_else(invalid)?;
    let scheme = scheme.to_ascii_lowercase();
    let has_port = address.rsplit_once(':').is_some_and(|(host, port)| {
        let is_one_host = !host.contains(':') || (host.starts_with('[') && host.ends_with(']'));
        is_one_host && port.parse::<u16>().is_ok() && !port.starts_with('+')
    });
    let is_valid = match scheme.as_str() {
        "http" | "https" => has_port && !address.contains('/'),
        "unix" | "unixs" => !address.is_empty(),
        _ => false,
    };
    let is_plain = address.chars().all(|it| it.is_ascii_graphic() && !"?#@".contains(it));
    if is_valid && is_plain { Ok(format!("{scheme}://{address}")) } else { Err(invalid()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(name: &str, peer_urls: &str, cluster: &str) -> Result<NewCluster, String> {
        let [name, peer_urls, cluster, token] =
            [name, peer_urls, cluster, "new"].map(str::to_owned);
        check(&Member { name, peer_urls, cluster, token, has_random_token: false, restore: 0 })
    }

    #[test]
    fn the_order_of_members_and_urls_does_not_matter() {
        let one =
            checked("a", "http://a:1,http://[::1]:2", "a=http://a:1,b=http://b:1,a=http://[::1]:2");
        let other = checked(
            "a",
            "http://[::1]:2, HTTP://a:1",
            "b=http://b:1,a=http://[::1]:2,a=http://a:1,",
        );
        assert_eq!(one.unwrap(), other.unwrap());
    }

    #[test]
    fn flags_that_contradict_each_other_are_refused() {
        for (urls, cluster, words) in [
            ("http://a:1", "b=http://a:1", "has no member \"a\""),
            ("http://a:1", "a=http://a:2", "other URLs for a"),
            ("http://a:1", "a=http://a:1,a=http://a:2", "other URLs for a"),
            ("http://a:1", "a=http://a:1,b=http://a:1", "has http://a:1 twice"),
            ("http://a:1", "a=http://a:1,b", "invalid peer URL"),
        ] {
            let error = checked("a", urls, cluster).unwrap_err();
            assert!(error.contains(words), "{cluster}: {error}");
        }
    }

    #[test]
    fn a_url_has_a_scheme_and_a_port_and_nothing_else() {
        for text in [
            "a:1",
            "ftp://a:1",
            "http://a",
            "http://a:1/",
            "http://::1:2",
            "http://u@a:1",
            "http://a b:1",
            "",
        ] {
            assert!(url(text).is_err(), "{text}");
        }
        assert_eq!(url("https://Fig:443").unwrap(), "https://Fig:443");
    }
}
