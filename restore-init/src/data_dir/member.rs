//! The member for which the data directory is restored, in the terms of etcd's flags.
//!
//! The peer URLs are part of the data, and etcd then ignores its own flags for them. So without flags the
//! member gets the peer URLs that it had when the backup was taken.

use std::collections::BTreeSet;

use archive::formats::{layout::Raised, manifest};

use crate::problem::RestoreError;

/// The values of the flags, with their defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub name: String,
    pub peer_urls: String,
    pub cluster: String,
    pub token: String,
    /// Whether the cluster's ID is new for certain.
    pub has_random_token: bool,
    /// Identifies the restore: it comes from the token that the user has passed to all members.
    pub restore: u64,
}

impl Member {
    /// The names of the other members of the new cluster.
    pub(crate) fn others(&self) -> BTreeSet<&str> {
        let names = entries(&self.cluster).map(|(name, _)| name);
        names.filter(|name| !name.is_empty() && *name != self.name).collect()
    }

    /// The same member in a cluster whose IDs no other cluster has.
    pub(super) fn with_random_token(&self) -> Self {
        Self { token: random_token(), has_random_token: true, ..self.clone() }
    }
}

fn random_token() -> String {
    format!("restored-{:016x}", fastrand::u64(..))
}

#[derive(Debug, Default, clap::Args)]
pub(crate) struct MemberArgs {
    /// Name of the member that gets the data directory. Default: the host name, if a member in the backup had
    /// it, as with kubeadm; otherwise `default`
    #[arg(long, value_name = "MEMBER")]
    pub name: Option<String>,

    /// The member's peer URLs. Default: those of the member with this name in the backup, or else
    /// `http://localhost:2380`
    #[arg(long, value_name = "URLS")]
    pub initial_advertise_peer_urls: Option<String>,

    /// All members of the new cluster, as `NAME=URL`; required if there were several. Default: only this one
    #[arg(long, value_name = "MEMBERS")]
    pub initial_cluster: Option<String>,

    /// A unique name for the new cluster, so that members of the old one cannot join; random by default if
    /// the new cluster begins with one member. Such a cluster usually gets random IDs anyway if it has passwords
    #[arg(long, value_name = "TOKEN")]
    pub initial_cluster_token: Option<String>,
}

/// The checked flags of `run` for the member.
#[derive(Debug)]
pub(crate) struct MemberFlags {
    name: Option<String>,
    peer_urls: Option<String>,
    cluster: Option<String>,
    token: String,
    has_random_token: bool,
}

impl TryFrom<&MemberArgs> for MemberFlags {
    type Error = RestoreError;

    fn try_from(args: &MemberArgs) -> Result<Self, RestoreError> {
        if args.name.as_deref() == Some("") {
            return Err(RestoreError::Usage("--name is empty; pass the member's name".to_owned()));
        }
        let mut names =
            args.initial_cluster.iter().flat_map(|cluster| entries(cluster)).map(|it| it.0);
        let first = names.next();
        let token = match &args.initial_cluster_token {
            Some(token) => token.clone(),
            None if names.all(|name| Some(name) == first) => random_token(),
            None => {
                return Err(RestoreError::Usage(
                    "members that are restored together need the same token; pass the same new \
                     --initial-cluster-token to each"
                        .to_owned(),
                ));
            }
        };
        Ok(Self {
            name: args.name.clone(),
            peer_urls: args.initial_advertise_peer_urls.clone(),
            cluster: args.initial_cluster.clone(),
            token,
            has_random_token: args.initial_cluster_token.is_none(),
        })
    }
}

impl MemberFlags {
    pub(crate) fn has_initial_cluster(&self) -> bool {
        self.cluster.is_some()
    }

    /// `before` are the members in the backup, `host` is the name of this machine.
    pub(crate) fn member(&self, before: &[manifest::Member], host: &str) -> Member {
        let given = self.cluster.iter().flat_map(|cluster| entries(cluster)).collect::<Vec<_>>();
        let known = given.iter().map(|(name, _)| *name);
        let mut known = known.chain(before.iter().map(|member| member.name.as_str()));
        let of_this_host = known.find(|name| !name.is_empty() && name.eq_ignore_ascii_case(host));
        let name = self.name.as_deref().or(of_this_host).unwrap_or("default");
        let urls: Vec<_> =
            given.iter().filter(|(of, _)| *of == name).map(|(_, url)| *url).collect();
        let earlier =
            before.iter().find(|member| member.name == name && !member.peer_urls.is_empty());
        let peer_urls = match (&self.peer_urls, earlier) {
            (Some(urls), _) => urls.clone(),
            (None, _) if !urls.is_empty() => urls.join(","),
            (None, Some(member)) => member.peer_urls.join(","),
            (None, None) => "http://localhost:2380".to_owned(),
        };
        let alone = || {
            let urls = peer_urls.split(',').map(|url| format!("{name}={url}"));
            urls.collect::<Vec<_>>().join(",")
        };
        Member {
            cluster: self.cluster.clone().unwrap_or_else(alone),
            name: name.to_owned(),
            token: self.token.clone(),
            has_random_token: self.has_random_token,
            restore: Raised::number_of(&self.token),
            peer_urls,
        }
    }
}

/// Names and URLs of `--initial-cluster`.
pub(crate) fn entries(cluster: &str) -> impl Iterator<Item = (&str, &str)> {
    cluster.split(',').map(|entry| entry.split_once('=').unwrap_or((entry, "")))
}

#[cfg(test)]
mod tests {
    use archive::formats::manifest::EtcdId;

    use super::*;

    fn flags(name: Option<&str>, urls: Option<&str>, cluster: Option<&str>) -> MemberFlags {
        let [name, peer_urls, cluster] = [name, urls, cluster].map(|text| text.map(str::to_owned));
        MemberFlags { name, peer_urls, cluster, token: "new".to_owned(), has_random_token: false }
    }

    fn before() -> Vec<manifest::Member> {
        let member = |name: &str, address: &str| manifest::Member {
            name: name.to_owned(),
            id: EtcdId(7),
            peer_urls: vec![format!("https://{address}:2380")],
            client_urls: Vec::new(),
            is_learner: false,
            unknown: serde_json::Map::new(),
        };
        vec![member("cp-1", "10.0.0.1"), member("cp-2", "10.0.0.2")]
    }

    fn member(flags: &MemberFlags, host: &str) -> [String; 3] {
        let Member { name, peer_urls, cluster, .. } = flags.member(&before(), host);
        [name, peer_urls, cluster]
    }

    #[test]
    fn on_the_machine_of_a_member_its_name_and_urls_stay_as_they_were() {
        let second = ["cp-2", "https://10.0.0.2:2380", "cp-2=https://10.0.0.2:2380"];
        assert_eq!(member(&flags(None, None, None), "CP-2"), second);
        assert_eq!(member(&flags(Some("cp-2"), None, None), "elsewhere"), second);
    }

    #[test]
    fn elsewhere_it_is_one_that_only_its_machine_reaches() {
        let local = ["default", "http://localhost:2380", "default=http://localhost:2380"];
        assert_eq!(member(&flags(None, None, None), "elsewhere"), local);
        let fig = member(&flags(Some("fig"), None, None), "cp-1");
        assert_eq!(fig, ["fig", "http://localhost:2380", "fig=http://localhost:2380"]);
    }

    #[test]
    fn what_is_given_counts() {
        let moved = member(&flags(Some("cp-1"), Some("https://10.0.0.9:2380"), None), "cp-1");
        assert_eq!(moved[1..], ["https://10.0.0.9:2380", "cp-1=https://10.0.0.9:2380"]);
        let all = "cp-1=https://10.0.0.9:2380,cp-3=https://10.0.0.3:2380";
        assert_eq!(
            member(&flags(None, None, Some(all)), "cp-3"),
            ["cp-3", "https://10.0.0.3:2380", all]
        );
    }
}
