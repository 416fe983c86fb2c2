//! The members of a running etcd cluster that a new Cluster takes over.
//!
//! They have no pod. They are asked at the URLs of the spec, and at the client URLs that they announce.

use std::collections::BTreeSet;
use std::time::Duration;

use api::resources::{Cluster, spec::AdoptMode};
use etcd::{MemberClient, MemberId, MemberList};
use futures::future::join_all;
use planner::names::ClusterName;

use crate::certificates::connections::EtcdConnections;
use crate::observe::etcd::member_answer::{MemberAnswer, OldMemberAnswer};
use crate::observe::etcd::{EtcdState, short_names};
use crate::observe::record;

/// Time for the first answer. A member that does not answer must not delay the others for long.
const LIMIT: Duration = Duration::from_secs(3);

/// Whether old members have to be asked: before they are recorded, and until they are removed.
pub fn are_asked(cluster: &Cluster) -> bool {
    let status = cluster.status.as_ref();
    let has_served = status.is_some_and(|status| status.served);
    let adoption = status.and_then(|status| status.adoption.as_ref());
    let is_under_way = adoption.is_some_and(|adoption| !adoption.old_members.is_empty());
    let joins =
        crate::spec::source::adoption(cluster).is_some_and(|policy| policy.mode == AdoptMode::Join);
    is_under_way || joins && !has_served
}

/// Adds the answers of the old members, and their member list if the Cluster's own members have given none.
pub async fn ask(
    cluster: &Cluster,
    name: &ClusterName,
    etcd: EtcdState,
    access: &EtcdConnections,
) -> EtcdState {
    let recorded = cluster.status.as_ref().and_then(|status| status.adoption.as_ref());
    let of_spec = cluster.spec.adoption().map_or_default(|policy| policy.endpoints);
    let urls = recorded.iter().flat_map(|it| &it.endpoints).chain(&of_spec);
    let named: BTreeSet<String> = urls.map(|url| without_slash(url)).collect();
    let known = record::cluster_id(cluster);
    let lowest = recorded.and_then(|it| u64::try_from(it.raft_index).ok()).unwrap_or_default();
    let own = etcd.statuses().filter(|status| Some(status.cluster_id) == known);
    let newest = own.map(|status| status.raft_applied_index).max().unwrap_or_default();
    // An etcd that was started empty again has the same IDs as before.
    let has_data = |one: &OldMemberAnswer| {
        one.answer.status.as_ref().is_ok_and(|status| status.raft_index >= lowest)
            || one.answer.status.is_err()
    };

    let mut old = ask_all(&named, &name.namespace, access).await;
    old.retain(has_data);
    let is_recovering = cluster.status.as_ref().is_some_and(|status| status.restore.is_some());
    let list = match etcd.list {
        Some(own) if Some(own.0.cluster_id) == known => Some(own),
        // Only the first member of a recovery rightly has another cluster ID.
        other => read_list(&old, newest).await.or(other.filter(|_| is_recovering)),
    };
    if let Some((list, _)) = &list {
        let answering: BTreeSet<MemberId> = old.iter().filter_map(OldMemberAnswer::id).collect();
        let unreachable = list.members.iter().filter(|member| !answering.contains(&member.id));
        let unreachable = unreachable.filter(|member| !is_own(member, name));
        let announced =
            unreachable.flat_map(|member| &member.client_urls).map(|url| without_slash(url));
        let announced = announced.filter(|url| !named.contains(url)).collect();
        old.extend(ask_all(&announced, &name.namespace, access).await);
        old.retain(has_data);
    }
    EtcdState { old, list, ..etcd }
}

/// Whether the operator has added this member.
pub fn is_own(member: &etcd::Member, name: &ClusterName) -> bool {
    member.peer_urls.iter().any(|url| name.number_of_peer_url(url).is_some())
}

/// etcd lists its URLs without a trailing slash.
pub fn without_slash(url: &str) -> String {
    url.trim_end_matches('/').to_owned()
}

/// Asks the members at these URLs, as a pod of this namespace would resolve them.
pub async fn ask_all(
    urls: &BTreeSet<String>,
    namespace: &str,
    access: &EtcdConnections,
) -> Vec<OldMemberAnswer> {
    let asked = urls.iter().map(|url| async move {
        let answer = match address(url, access) {
            Ok((address, host)) => {
                let address = short_names::complete(address, namespace).await;
                MemberAnswer::from(Box::pin(access.ask(&address, host, LIMIT)).await)
            }
            Err(detail) => {
                let endpoint = url.clone();
                let status = Err(etcd::Error::BadEndpoint { endpoint, detail: detail.to_owned() });
                MemberAnswer { client: None, status }
            }
        };
        OldMemberAnswer { url: url.clone(), answer }
    });
    join_all(asked).await
}

fn address<'a>(url: &'a str, access: &EtcdConnections) -> Result<(&'a str, &'a str), &'static str> {
    let (scheme, address) = url.split_once("://").ok_or("it is not a URL")?;
    match (scheme, access.reach.encrypted) {
        ("https", false) => {
            return Err(
                "it is https, but the spec has no certificate for it (TLS.static.operatorSecret, or \
                 adopt.tls.operatorSecret for a copy)",
            );
        }
        ("http", true) => return Err("it is http, but spec.TLS requires https"),
        _ => {}
    }
    let (host, _) = address.rsplit_once(':').ok_or("it has no port")?;
    Ok((address, host.trim_start_matches('[').trim_end_matches(']')))
}

/// Reads the member list from a voter that has a leader, from the leader if possible. It must know at least as much as
/// the Cluster's own members.
pub(super) async fn read_list(
    old: &[OldMemberAnswer],
    newest: u64,
) -> Option<(MemberList, MemberClient)> {
    let mut readers: Vec<_> = old
        .iter()
        .filter_map(|one| Some((one.answer.client.as_ref()?, one.answer.status.as_ref().ok()?)))
        .filter(|(_, status)| {
            !status.is_learner && status.leader.is_some() && status.raft_index >= newest
        })
        .collect();
    readers.sort_by_key(|(_, status)| status.leader != Some(status.member_id));
    for (client, _) in readers {
        match client.member_list().await {
            Ok(list) => return Some((list, client.clone())),
            Err(error) => tracing::debug!(%error, "no linearizable member list"),
        }
    }
    None
}
