//! Takes the members of a Cluster out of a running etcd that it was taking over.
//!
//! They end with the Cluster. If they were still members then, the old members would lose their quorum.

use etcd::{Member, MemberClient, MemberList};
use planner::names::ClusterName;

use crate::observe::etcd::EtcdState;
use crate::observe::old_cluster::old_members::is_own;

#[derive(Debug, PartialEq, Eq)]
pub enum Left {
    OldMembers,
    /// The Cluster had no old members any more, and keeps its own.
    OwnMembers,
}

/// Removes all members of the Cluster, learners first and the leader last. The error says why that is not done.
pub async fn leave(etcd: &EtcdState, name: &ClusterName) -> Result<Left, String> {
    let Some((list, reader)) = &etcd.list else { return Err("there is no quorum".into()) };
    let own = own_members(list, name, etcd.leader());
    if own.len() == list.members.len() {
        return Ok(Left::OwnMembers);
    }
    // A member that was removed answers no more, so an old one is asked if possible.
    let client = old_voter(etcd, list).unwrap_or(reader);
    for member in own {
        match client.remove(member.id).await {
            Ok(()) | Err(etcd::Error::MemberNotFound) => {}
            Err(error) => return Err(format!("{} was not removed: {error}", member.name)),
        }
    }
    Ok(Left::OldMembers)
}

fn own_members<'a>(
    list: &'a MemberList,
    name: &ClusterName,
    leader: Option<u64>,
) -> Vec<&'a Member> {
    let mut own: Vec<&Member> = list.members.iter().filter(|it| is_own(it, name)).collect();
    own.sort_by_key(|member| (Some(member.id.0) == leader, !member.is_learner));
    own
}

/// The connection to an old member that follows a leader.
fn old_voter<'a>(etcd: &'a EtcdState, list: &MemberList) -> Option<&'a MemberClient> {
    etcd.old.iter().find_map(|old| {
        let status = old.answer.status.as_ref().ok()?;
        let serves = status.cluster_id == list.cluster_id && status.leader.is_some();
        old.answer.client.as_ref().filter(|_| serves && !status.is_learner)
    })
}

#[cfg(test)]
mod tests {
    use etcd::{ClusterId, MemberId};

    use super::*;

    #[test]
    fn learners_leave_first_and_the_leader_last() {
        let member = |id: u64, host: &str, is_learner| Member {
            id: MemberId(id),
            name: host.to_owned(),
            peer_urls: vec![format!("http://{host}.kv.shop.svc:2380")],
            client_urls: Vec::new(),
            is_learner,
        };
        let members = vec![
            member(1, "kv-0000", false),
            member(2, "kv-0001", false),
            member(3, "kv-0002", true),
            member(4, "etcd-0", false),
        ];
        let list = MemberList { cluster_id: ClusterId(7), answered_by: MemberId(4), members };
        let name = ClusterName { namespace: "shop".into(), name: "kv".into() };
        let order = own_members(&list, &name, Some(1));
        let order: Vec<u64> = order.iter().map(|member| member.id.0).collect();
        assert_eq!(order, [3, 2, 1]);
    }
}
