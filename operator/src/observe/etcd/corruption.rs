//! Which members hold wrong data, when etcd raises a CORRUPT alarm.
//!
//! The alarm does not always name the right member: the periodic check compares each follower with
//! the leader, whichever of the two is damaged (`server/etcdserver/corrupt.go`, `PeriodicCheck`). A
//! member that is replaced loses its data. So the operator first compares all voters, and what a
//! majority holds is right.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etcd::{AlarmKind, KeyHash, MemberId, MemberStatus};
use futures::future::join_all;
use planner::quorum;

use crate::observe::etcd::member_answer::MemberAnswer;

/// The time limit for a hash of all keys. The member reads its whole database for that.
const HASHING: Duration = Duration::from_secs(20);

/// Which members hold wrong data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Corruption {
    /// The members that an alarm names. No majority contradicts the alarm.
    #[default]
    Named,
    /// These members, by number. A majority holds the same keys, and these members hold others.
    Outvoted(BTreeSet<u32>),
    /// Unknown, since no majority holds the same keys.
    Disputed,
}

/// Compares the voters if one of them reports a CORRUPT alarm.
pub async fn compare(answers: &BTreeMap<u32, MemberAnswer>, voters: usize) -> Corruption {
    let statuses = || answers.values().filter_map(|answer| answer.status.as_ref().ok());
    let is_raised =
        |status: &MemberStatus| status.alarms().any(|alarm| alarm.kind == AlarmKind::Corrupt);
    if !statuses().any(is_raised) {
        return Corruption::Named;
    }
    let alarms: BTreeSet<MemberId> = statuses()
        .flat_map(MemberStatus::alarms)
        .filter(|alarm| alarm.kind == AlarmKind::Corrupt)
        .map(|alarm| alarm.member_id)
        .collect();
    let is_named = |answer: &MemberAnswer| {
        answer.status.as_ref().is_ok_and(|status| alarms.contains(&status.member_id))
    };
    let named = answers.iter().filter(|(_, answer)| is_named(answer)).map(|(&number, _)| number);
    let revision = statuses().filter(|it| !it.is_learner).map(|status| status.revision).min();
    let asked = answers.iter().map(|(&number, answer)| async move {
        let (client, status) = (answer.client.as_ref()?, answer.status.as_ref().ok()?);
        let keys = client.hash_of_keys(revision.filter(|_| !status.is_learner)?, HASHING).await;
        Some((number, keys.ok()?))
    });
    let keys = join_all(asked).await.into_iter().flatten().collect();
    wrong_members(&keys, &named.collect(), voters)
}

fn wrong_members(
    keys: &BTreeMap<u32, KeyHash>,
    named: &BTreeSet<u32>,
    voters: usize,
) -> Corruption {
    let count = |one: &KeyHash| keys.values().filter(|other| *other == one).count();
    let Some(right) = keys.values().find(|one| count(one) >= quorum(voters)) else {
        return Corruption::Disputed;
    };
    // Members that have compacted other revisions have other hashes, and may still hold right data.
    let is_wrong = |one: &KeyHash| one.compacted == right.compacted && one.hash != right.hash;
    let wrong: BTreeSet<u32> =
        keys.iter().filter(|(_, one)| is_wrong(one)).map(|(&number, _)| number).collect();
    // The alarm names a member that differs from the leader. If that member agrees with the
    // majority, the leader is wrong, and the leader may be a member without an answer.
    let is_cleared = named.iter().any(|number| keys.get(number) == Some(right));
    if !wrong.is_empty() {
        Corruption::Outvoted(wrong)
    } else if is_cleared && count(right) < voters {
        Corruption::Disputed
    } else {
        Corruption::Named
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_majority_of_the_voters_holds_is_right_whichever_member_the_alarm_names() {
        let with_alarm_for = |hashes: &[(u32, i64)], named: u32, voters| {
            let keys = hashes.iter().map(|&(hash, compacted)| KeyHash { hash, compacted });
            wrong_members(&(0..).zip(keys).collect(), &[named].into(), voters)
        };
        // The alarm names the last member, which may be unreachable.
        let compared = |hashes: &[(u32, i64)], voters: usize| with_alarm_for(hashes, 2, voters);
        assert_eq!(compared(&[(7, 1), (7, 1), (7, 1)], 3), Corruption::Named);
        assert_eq!(compared(&[(9, 1), (7, 1), (7, 1)], 3), Corruption::Outvoted([0].into()));
        assert_eq!(compared(&[(9, 1), (8, 1), (7, 1)], 3), Corruption::Disputed);
        assert_eq!(compared(&[(9, 1), (7, 1)], 2), Corruption::Disputed);
        assert_eq!(compared(&[(7, 1), (7, 1)], 3), Corruption::Named, "the third is unreachable");
        assert_eq!(compared(&[(7, 1)], 3), Corruption::Disputed);
        assert_eq!(
            with_alarm_for(&[(9, 2), (7, 1), (7, 1)], 0, 3),
            Corruption::Named,
            "it has compacted"
        );
        // The alarm names a member that agrees with the majority, and the leader may be the
        // unreachable one.
        assert_eq!(with_alarm_for(&[(7, 1), (7, 1)], 0, 3), Corruption::Disputed);
        assert_eq!(with_alarm_for(&[(9, 2), (7, 1), (7, 1)], 1, 3), Corruption::Disputed);
    }
}
