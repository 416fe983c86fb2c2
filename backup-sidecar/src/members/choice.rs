//! Chooses among the members that answered. A pure function, so that tests cover every case.

use etcd::{MemberId, MemberStatus};

use super::source::{ReachableMember, SourceError};

/// A follower that lags behind by more log entries is not chosen. A smaller lag is caught up in no time, and the
/// snapshot begins after that.
const MAX_LAG: u64 = 1000;

/// What the backup is for, which decides which members are suitable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A backup of a working cluster.
    Regular,
    /// A backup of the member that the caller has named, with or without quorum. Refused if the member has no leader
    /// while others have one.
    NamedMember,
    /// The cluster may have lost its quorum: the member with the most data is chosen.
    QuorumLost,
    /// A backup of the member that the caller has named, before a recovery. It may be a learner.
    LastCopy,
}

/// Chooses the member to take a snapshot from. With `only`, the member with that URL.
pub(crate) fn choose<'a>(
    members: &'a [ReachableMember],
    purpose: Purpose,
    only: Option<&str>,
) -> Result<&'a ReachableMember, SourceError> {
    let statuses: Vec<_> = members.iter().map(|one| &one.status).collect();
    let eligible: Vec<_> =
        members.iter().filter(|one| only.is_none_or(|url| one.url == url)).collect();
    let candidates: Vec<_> = eligible.iter().map(|one| &one.status).collect();
    let chosen = choose_by_status(&candidates, &statuses, purpose);
    chosen
        .and_then(|index| eligible.get(index).copied())
        .ok_or_else(|| refusal(&eligible, &statuses, purpose))
}

/// The chosen member first, then the leader if that is another member.
pub(crate) fn by_preference<'a>(
    chosen: &'a ReachableMember,
    members: &'a [ReachableMember],
) -> Vec<&'a ReachableMember> {
    let leads = |one: &&ReachableMember| one.status.leader == Some(one.status.member_id);
    let leader = members.iter().find(leads);
    let other = leader.filter(|leader| leader.status.member_id != chosen.status.member_id);
    [Some(chosen), other].into_iter().flatten().collect()
}

/// The first member for which `is_fit` gives true.
pub(crate) async fn first<'a, T, F: Future<Output = bool>>(
    in_order: &[&'a T],
    is_fit: impl Fn(&'a T) -> F,
) -> Option<&'a T> {
    for one in in_order {
        if is_fit(one).await {
            return Some(one);
        }
    }
    None
}

/// Gives the index of the chosen candidate. `all` are all members that answered: one may report an alarm of another.
fn choose_by_status(
    candidates: &[&MemberStatus],
    all: &[&MemberStatus],
    purpose: Purpose,
) -> Option<usize> {
    let fit =
        || candidates.iter().enumerate().filter(|(_, one)| why_unfit(one, all, purpose).is_none());
    let is_leader = |one: &MemberStatus| one.leader == Some(one.member_id);
    let most = |members: &mut dyn Iterator<Item = (usize, &&MemberStatus)>| {
        members.max_by_key(|(_, one)| one.raft_applied_index).map(|(index, _)| index)
    };
    let newest = all.iter().map(|one| one.raft_applied_index).max().unwrap_or_default();
    let is_current = |one: &MemberStatus| one.raft_applied_index.saturating_add(MAX_LAG) >= newest;
    if purpose != Purpose::Regular && !has_leader(candidates) {
        return most(&mut fit());
    }
    let follower = most(&mut fit().filter(|(_, one)| !is_leader(one) && is_current(one)));
    follower.or_else(|| most(&mut fit()))
}

/// Why no backup may be taken from this member.
fn why_unfit(one: &MemberStatus, all: &[&MemberStatus], purpose: Purpose) -> Option<&'static str> {
    let is_alone = one.leader.is_none();
    // A learner does not know how far it lags behind.
    if one.is_learner && purpose != Purpose::LastCopy {
        Some("is a learner")
    } else if all.iter().any(|other| has_corrupt_alarm(other, one.member_id)) {
        Some("has a CORRUPT alarm")
    } else if purpose == Purpose::Regular && is_disputed(all) {
        Some("may have the wrong data: another member has a CORRUPT alarm, and no majority agrees")
    } else if is_alone
        && (purpose == Purpose::Regular || purpose != Purpose::LastCopy && has_leader(all))
    {
        // While others have a leader, this member is isolated, and its last entries may never have been committed.
        Some("sees no leader")
    } else {
        None
    }
}

/// Whether the data of the leader itself may be corrupt: members have CORRUPT alarms because their data differs from
/// the leader's, and the other voters that answered are no majority. etcd refuses writes meanwhile, so there is nothing
/// new to back up.
fn is_disputed(all: &[&MemberStatus]) -> bool {
    let voters = || all.iter().filter(|one| !one.is_learner);
    let is_named = |one: &&&MemberStatus| all.iter().any(|it| has_corrupt_alarm(it, one.member_id));
    let (count, named) = (voters().count(), voters().filter(is_named).count());
    named > 0 && named * 2 >= count
}

/// Whether the leader itself has answered. Other members notice late that a leader is gone.
fn has_leader(all: &[&MemberStatus]) -> bool {
    all.iter().any(|one| one.leader == Some(one.member_id))
}

/// The status of a member contains the alarms of all members as texts such as `memberID:123 alarm:CORRUPT`
/// (server/etcdserver/api/v3rpc/maintenance.go, Status). The call for alarms would write into etcd's log.
fn has_corrupt_alarm(status: &MemberStatus, member: MemberId) -> bool {
    let names = |error: &&String| {
        let digits = error.split_once("memberID:").map(|(_, rest)| rest.trim_start());
        let id = digits.and_then(|rest| rest.split(|c: char| !c.is_ascii_digit()).next());
        id.and_then(|id| id.parse().ok()) == Some(member.0)
    };
    status.errors.iter().filter(|error| error.contains("CORRUPT")).any(|error| names(&error))
}

fn refusal(
    candidates: &[&ReachableMember],
    all: &[&MemberStatus],
    purpose: Purpose,
) -> SourceError {
    let said = |one: &&ReachableMember| {
        Some(format!("{} {}", one.name(), why_unfit(&one.status, all, purpose)?))
    };
    let has_no_leader = all.iter().all(|one| one.leader.is_none());
    let advice = match purpose {
        Purpose::NamedMember if has_leader(all) => {
            "other members have a leader: select one of them with --member, or omit that flag"
        }
        Purpose::Regular if has_no_leader => {
            "bring the majority back, or back up a surviving member with --reason before-recovery"
        }
        _ if candidates.iter().all(|one| one.status.is_learner) => {
            "bring a healthy voter back, or back up a learner with --reason before-recovery \
             and --member URL"
        }
        _ => "bring a healthy voter back",
    };
    SourceError::Unfit { unfit: candidates.iter().filter_map(said).collect(), advice }
}

#[cfg(test)]
mod tests {
    use etcd::ClusterId;

    use super::*;

    fn member(id: u64, applied: u64) -> MemberStatus {
        MemberStatus {
            member_id: MemberId(id),
            cluster_id: ClusterId(7),
            version: "3.6.16".into(),
            storage_version: "3.6.0".into(),
            db_size: 1,
            db_size_in_use: 1,
            leader: Some(MemberId(1)),
            revision: 1,
            raft_term: 2,
            raft_index: applied,
            raft_applied_index: applied,
            is_learner: false,
            errors: Vec::new(),
        }
    }

    fn without_leader(id: u64, applied: u64) -> MemberStatus {
        MemberStatus { leader: None, ..member(id, applied) }
    }

    fn chosen(all: &[MemberStatus], purpose: Purpose) -> Option<usize> {
        let all: Vec<_> = all.iter().collect();
        choose_by_status(&all, &all, purpose)
    }

    #[test]
    fn a_current_follower_is_better_than_the_leader_and_the_leader_better_than_one_behind() {
        let all = [member(1, 5000), member(2, 4999), member(3, 4990)];
        assert_eq!(chosen(&all, Purpose::Regular), Some(1));
        let all = [member(1, 5000), member(2, 3999), member(3, 10)];
        assert_eq!(chosen(&all, Purpose::Regular), Some(0));
        assert_eq!(chosen(&all[..1], Purpose::Regular), Some(0));
    }

    #[tokio::test]
    async fn a_follower_that_does_not_catch_up_gives_way_to_the_leader() {
        let (follower, leader) = (member(2, 4900), member(1, 5000));
        let in_order = [&follower, &leader];
        let chosen = async |up_to_date: u64| {
            let is_fit = |one: &MemberStatus| std::future::ready(one.member_id.0 == up_to_date);
            first(&in_order, is_fit).await.map(|one| one.member_id.0)
        };
        assert_eq!([chosen(2).await, chosen(1).await, chosen(0).await], [Some(2), Some(1), None]);
    }

    #[test]
    fn a_learner_is_only_chosen_as_the_last_copy_that_was_named() {
        let learner = MemberStatus { is_learner: true, ..member(2, 5000) };
        assert_eq!(chosen(&[member(1, 5000), learner.clone()], Purpose::Regular), Some(0));
        assert_eq!(chosen(std::slice::from_ref(&learner), Purpose::QuorumLost), None);
        // A learner notices that its leader is gone only after a restart.
        for leader in [learner.leader, None] {
            let lone = MemberStatus { leader, ..learner.clone() };
            assert_eq!(chosen(&[lone], Purpose::LastCopy), Some(0), "{leader:?}");
        }
    }

    #[test]
    fn a_member_with_a_corrupt_alarm_is_never_chosen() {
        for text in
            ["memberID:2 alarm:CORRUPT ", "alarm:CORRUPT memberID:2", "memberID: 2  alarm:CORRUPT"]
        {
            let mut all = [member(1, 5000), member(2, 5000), member(3, 4999)];
            all[0].errors = vec!["etcdserver: no leader".into(), text.into()];
            assert_eq!(chosen(&all, Purpose::Regular), Some(2), "{text}");
        }
        let mut lone = without_leader(22, 5000);
        lone.errors = vec!["memberID:2 alarm:CORRUPT".into(), "memberID:22 alarm:NOSPACE".into()];
        assert_eq!(chosen(&[lone.clone()], Purpose::QuorumLost), Some(0));
        lone.errors = vec!["memberID:22 alarm:CORRUPT".into()];
        assert_eq!(chosen(&[lone], Purpose::QuorumLost), None);
    }

    /// etcd gives the CORRUPT alarm to members that differ from the leader.
    #[test]
    fn no_member_is_chosen_while_the_leader_may_be_corrupt() {
        let mut all = [member(1, 5000), member(2, 5000), member(3, 4999)];
        all[0].errors = vec!["memberID:2 alarm:CORRUPT".into()];
        assert_eq!(chosen(&all[..2], Purpose::Regular), None, "one against one");
        assert_eq!(chosen(&all, Purpose::Regular), Some(2));
        let learner = MemberStatus { is_learner: true, ..all[2].clone() };
        assert_eq!(chosen(&[all[0].clone(), all[1].clone(), learner], Purpose::Regular), None);
        all[0].errors.push("memberID:3 alarm:CORRUPT".into());
        assert_eq!(chosen(&all, Purpose::Regular), None, "the leader against two");
    }

    #[test]
    fn without_a_leader_only_a_survivor_is_taken_and_of_those_the_one_with_most() {
        let all = [without_leader(1, 90), without_leader(2, 4000), without_leader(3, 80)];
        assert_eq!(chosen(&all, Purpose::Regular), None);
        assert_eq!(chosen(&all, Purpose::QuorumLost), Some(1));
    }

    #[test]
    fn a_leader_that_is_gone_does_not_count_though_one_has_not_noticed() {
        let all = [without_leader(2, 4000), member(3, 80)];
        assert_eq!(chosen(&all, Purpose::QuorumLost), Some(0));
    }

    #[test]
    fn a_member_that_is_cut_off_is_not_taken_while_others_have_a_leader() {
        let all = [without_leader(3, 6000), member(1, 5000), member(2, 5000)];
        for purpose in [Purpose::Regular, Purpose::QuorumLost] {
            assert_eq!(chosen(&all, purpose), Some(2), "{purpose:?}");
        }
    }

    #[test]
    fn a_member_that_was_named_is_taken_without_a_quorum_but_not_when_it_alone_is_cut_off() {
        let [lone, other] = [without_leader(3, 6000), without_leader(2, 5000)];
        let chosen = |all: &[&MemberStatus], purpose| choose_by_status(&all[..1], all, purpose);
        assert_eq!(chosen(&[&lone, &other], Purpose::NamedMember), Some(0));
        let others = [member(1, 5000), member(2, 5000)];
        assert_eq!(chosen(&[&lone, &others[0], &others[1]], Purpose::NamedMember), None);
        // Before a recovery the caller has already decided which copy is the last one.
        assert_eq!(chosen(&[&lone, &others[0], &others[1]], Purpose::LastCopy), Some(0));
    }
}
