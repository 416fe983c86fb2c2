//! Votes that are missing in the status.
//!
//! After a learner was promoted, the operator writes its vote to the status. The operator may end
//! in between. If the quorum is lost then, too few voters are counted, and a cluster that grew from
//! one member to two waits for ever. The remaining members know more: each has the member list as
//! it last applied it.
//!
//! One member's list is no decision of the majority. So only one fact in it counts: a member that
//! the status calls a learner has a vote. The cluster agreed on that vote, and never takes it back
//! from the same number. Every remaining voter with a known data position must report the vote: a
//! voter that has applied the removal of that member could lead the others.
//!
//! The lists also show members that the operator did not add. To count one too many only makes the
//! operator wait for the user, so one list is enough.

use std::collections::{BTreeMap, BTreeSet};

use api::resources::Cluster;
use etcd::{ClusterId, MemberClient, MemberId, MemberList};
use futures::future::join_all;
use planner::Record;
use planner::names::ClusterName;

use crate::observe::etcd::EtcdState;
use crate::observe::etcd::member_answer::MemberAnswer;
use crate::observe::record::{cluster_id, ids};

/// Returns this record, with the votes that the remaining members know of. Members are asked only
/// without a quorum, and within the time of one read.
pub async fn with_votes(
    mut record: Record,
    etcd: &EtcdState,
    cluster: &Cluster,
    name: &ClusterName,
) -> Record {
    let known = cluster_id(cluster);
    if etcd.list.is_some() || known.is_none() {
        return record;
    }
    let left = etcd.stranded(known);
    let answers = left.keys().filter_map(|number| etcd.answers.get(number));
    // A learner refuses to list the members.
    let votes_itself =
        |one: &&MemberAnswer| one.status.as_ref().is_ok_and(|status| !status.is_learner);
    let clients: Vec<&MemberClient> =
        answers.filter(votes_itself).filter_map(|one| one.client.as_ref()).collect();
    let asked = clients.iter().map(|client| client.member_list_serializable());
    let answers = join_all(asked).await;
    let lists: Vec<MemberList> = answers.iter().filter_map(|list| list.clone().ok()).collect();
    if lists.len() == answers.len() {
        add_votes(&mut record, &votes(&lists, known, name));
    }
    record.unmanaged.extend(unmanaged(&lists, known, name, &own_ids(cluster, etcd, name)));
    record
}

/// The IDs of the members that the operator manages. Their peer URLs may have changed since they
/// were added.
fn own_ids(cluster: &Cluster, etcd: &EtcdState, name: &ClusterName) -> BTreeSet<MemberId> {
    let statuses = etcd.answers.values().filter_map(|answer| answer.status.as_ref().ok());
    ids(cluster, name).into_keys().chain(statuses.map(|status| status.member_id)).collect()
}

/// The members in any of these lists that the operator does not manage, and whether they have a
/// vote.
fn unmanaged(
    lists: &[MemberList],
    known: Option<ClusterId>,
    name: &ClusterName,
    own: &BTreeSet<MemberId>,
) -> BTreeMap<u64, bool> {
    let is_unmanaged = |member: &&etcd::Member| {
        let is_named = member.peer_urls.iter().any(|url| name.number_of_peer_url(url).is_some());
        !is_named && !own.contains(&member.id)
    };
    let ours = lists.iter().filter(|list| Some(list.cluster_id) == known);
    let others = ours.flat_map(|list| &list.members).filter(is_unmanaged);
    others.map(|member| (member.id.0, !member.is_learner)).collect()
}

fn add_votes(record: &mut Record, votes: &BTreeSet<u32>) {
    for (number, seen) in &mut record.members {
        seen.voter |= votes.contains(number);
    }
}

/// The members that have a vote in each of these lists.
fn votes(lists: &[MemberList], known: Option<ClusterId>, name: &ClusterName) -> BTreeSet<u32> {
    let number = |member: &etcd::Member| {
        let ours = member.peer_urls.iter().find_map(|url| name.number_of_peer_url(url));
        ours.filter(|_| !member.is_learner)
    };
    let voters = |list: &MemberList| -> BTreeSet<u32> {
        let is_ours = Some(list.cluster_id) == known;
        list.members.iter().filter(|_| is_ours).filter_map(number).collect()
    };
    let all = lists.iter().map(voters);
    all.reduce(|some, others| &some & &others).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use etcd::{Member, MemberId};
    use planner::names::UrlScheme;
    use planner::{NodeState, RecordedMember};

    use super::*;

    const OURS: Option<ClusterId> = Some(ClusterId(0xC));

    fn name() -> ClusterName {
        ClusterName { namespace: "shop".into(), name: "orders".into() }
    }

    /// The list of a member that knows these voters and these learners.
    fn knows(voters: &[u32], learners: &[u32]) -> MemberList {
        let member = |number: u32, is_learner| Member {
            id: MemberId(u64::from(number) + 1),
            name: String::new(),
            peer_urls: vec![name().peer_url(number, &UrlScheme::default())],
            client_urls: Vec::new(),
            is_learner,
        };
        let voters = voters.iter().map(|number| member(*number, false));
        let members = voters.chain(learners.iter().map(|number| member(*number, true))).collect();
        MemberList { cluster_id: ClusterId(0xC), answered_by: MemberId(1), members }
    }

    #[test]
    fn a_vote_counts_only_if_all_who_are_left_know_of_it() {
        let of = |lists: &[MemberList]| votes(lists, OURS, &name()).into_iter().collect::<Vec<_>>();
        assert_eq!(of(&[knows(&[3, 4], &[])]), [3, 4]);
        assert_eq!(of(&[knows(&[3, 4], &[]), knows(&[3], &[4])]), [3]);
        assert_eq!(of(&[knows(&[3, 4], &[]), knows(&[3], &[])]), [3]);
        assert_eq!(of(&[]), [0_u32; 0]);
        let other_cluster = MemberList { cluster_id: ClusterId(0xD), ..knows(&[3, 4], &[]) };
        assert_eq!(of(&[other_cluster]), [0_u32; 0]);
    }

    #[test]
    fn one_list_with_an_unmanaged_member_is_enough() {
        let other = |is_learner| Member {
            id: MemberId(0xf0),
            name: String::new(),
            peer_urls: vec!["http://10.1.2.3:2380".into()],
            client_urls: Vec::new(),
            is_learner,
        };
        let with = |member: Member| {
            let mut list = knows(&[3, 4], &[]);
            list.members.push(member);
            list
        };
        let of = |lists: &[MemberList], own: &[u64]| {
            let own = own.iter().copied().map(MemberId).collect();
            unmanaged(lists, OURS, &name(), &own).into_iter().collect::<Vec<_>>()
        };
        assert_eq!(of(&[knows(&[3], &[]), with(other(false))], &[]), [(0xf0, true)]);
        assert_eq!(of(&[with(other(true))], &[]), [(0xf0, false)]);
        assert_eq!(of(&[with(other(false))], &[0xf0]), [], "its peer URL was changed");
        let elsewhere = MemberList { cluster_id: ClusterId(0xD), ..with(other(false)) };
        assert_eq!(of(&[elsewhere], &[]), []);
    }

    #[test]
    fn a_learner_of_the_status_gets_its_vote_and_no_member_loses_one() {
        let seen = |voter| RecordedMember { voter, node: NodeState::Ready };
        let members = [(3, seen(true)), (4, seen(false)), (5, seen(true))].into();
        let mut record = Record { members, ..Record::default() };
        add_votes(&mut record, &[3, 4, 9].into());
        let voters: Vec<u32> = record.members.keys().copied().collect();
        assert_eq!(voters, [3, 4, 5]);
        assert!(record.members.values().all(|seen| seen.voter));
    }
}
