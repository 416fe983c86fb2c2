//! Every cause alone, beside every other and after every other, from the facts of a reconcile to the conditions.

use std::collections::BTreeSet;

use api::names::condition::{READY, RECONCILING, STALLED};
use api::names::reason::Need::{self, Arrival, User, Work};
use api::names::reason::Reason;
use planner::Phase;

use super::reconciled::Fact::{self, Blocker, Planned, Problem, RolledBack};
use super::reconciled::{Detail, Operator, Reconciled, find};
use crate::observe::progress_clock::ProgressClock;
use crate::status::alarms::tests::current;

const CAUSES: &[(Fact, Need)] = &[
    (Blocker(Reason::VersionTooOld), User),
    (Blocker(Reason::NotImplemented), User),
    (Blocker(Reason::ServiceClash), User),
    (Blocker(Reason::FreezeTimedOut), User),
    (Blocker(Reason::FreezeUndecided), User),
    (Problem(Reason::VersionChange), User),
    (Problem(Reason::NameClash), User),
    (Problem(Reason::NoBackupPolicy), User),
    (Problem(Reason::LastBackupMissing), User),
    (Problem(Reason::ApprovalRequired), User),
    (Problem(Reason::VolumeTooSmall), User),
    (Problem(Reason::VolumeNotGrown), User),
    (Problem(Reason::ForeignData), User),
    (Problem(Reason::InvalidPolicy), User),
    (RolledBack, User),
    (Planned(Phase::Failed, Detail::Nothing), User),
    (Planned(Phase::Failed, Detail::NoBackup), User),
    (Planned(Phase::Unrecoverable, Detail::Nothing), User),
    (Planned(Phase::QuorumLost, Detail::NoPolicy), User),
    (Planned(Phase::QuorumLost, Detail::Unapproved), User),
    (Planned(Phase::QuorumLost, Detail::TwoHistories), User),
    (Planned(Phase::Creating, Detail::Policy), User),
    (Planned(Phase::Scaling, Detail::Policy), User),
    (Planned(Phase::Upgrading, Detail::PolicyForSuccessor), User),
    (Planned(Phase::NoQuorum, Detail::Nothing), Arrival),
    (Blocker(Reason::CertificateMissing), Arrival),
    (Blocker(Reason::CertificateUnusable), Arrival),
    (Blocker(Reason::TokenKeyUnusable), Arrival),
    (Problem(Reason::SecretUnusable), Arrival),
    (Problem(Reason::AuthRequired), Arrival),
    (Problem(Reason::KubernetesRefused), Arrival),
    (Problem(Reason::VolumePending), Arrival),
    (Problem(Reason::SecretMissing), Arrival),
    (Planned(Phase::Failed, Detail::SilentEtcd), Arrival),
    (Planned(Phase::Scaling, Detail::FullQuota), Arrival),
    (Planned(Phase::Upgrading, Detail::NoNodeForSuccessor), Arrival),
    (Planned(Phase::QuorumLost, Detail::SilentSidecar), Arrival),
    (Problem(Reason::VolumeGrowing), Work),
    (Problem(Reason::VolumesChanging), Work),
    (Planned(Phase::Creating, Detail::SilentStore), Work),
    (Planned(Phase::Scaling, Detail::NoNode), Work),
    (Planned(Phase::Healing, Detail::NoNode), Work),
    (Planned(Phase::Creating, Detail::Nothing), Work),
    (Planned(Phase::Scaling, Detail::Nothing), Work),
    (Planned(Phase::Upgrading, Detail::Nothing), Work),
    (Planned(Phase::Healing, Detail::Nothing), Work),
    (Planned(Phase::Recovering, Detail::Nothing), Work),
];

fn pairs() -> impl Iterator<Item = [(Fact, Need); 2]> {
    CAUSES.iter().flat_map(|first| CAUSES.iter().map(|second| [*first, *second]))
}

/// Checks from this minute on that one of the causes in `winners` is reported as its need demands.
fn check(operator: &mut Operator, facts: &[Fact], winners: &[Fact], need: Need, start: i64) {
    let found = Reconciled::new(facts);
    for minute in [0, 9, 10, 600] {
        let expected = need == User || minute >= 10;
        assert_eq!(operator.stalls(&found, start + minute), expected, "{facts:?} at {minute}");
        let type_ = if expected { STALLED } else { RECONCILING };
        let is_named = winners.iter().any(|it| operator.names(type_, *it));
        assert!(is_named, "{facts:?}: {:?}", find(&operator.status, type_));
    }
}

#[test]
fn of_every_pair_of_causes_the_higher_one_is_reported_with_its_own_remedy() {
    for pair in pairs().filter(|pair| !matches!(pair, [(Planned(..), _), (Planned(..), _)])) {
        let is_needed = |need: &Need| pair.iter().any(|it| it.1 == *need);
        let need = [User, Arrival, Work].into_iter().find(is_needed).unwrap();
        let winners: Vec<Fact> = pair.iter().filter(|it| it.1 == need).map(|it| it.0).collect();
        let mut operator = Operator::default();
        check(&mut operator, &pair.map(|it| it.0), &winners, need, 0);
        let explains_ready =
            |it: &Fact| matches!(it, Problem(Reason::InvalidPolicy)) || operator.names(READY, *it);
        assert!(winners.iter().any(explains_ready), "{pair:?}");
    }
}

#[test]
fn the_end_of_a_cause_restarts_the_clock() {
    let causes = |fact: Fact| -> BTreeSet<_> {
        let all = Reconciled::new(&[fact]).status().problems;
        all.iter().filter(|it| it.holds_up()).map(|it| (it.reason, it.need == User)).collect()
    };
    let has_ended = |[a, b]: &[(Fact, Need); 2]| !causes(a.0).is_subset(&causes(b.0));
    for [(first, _), (second, need)] in pairs().filter(has_ended) {
        let mut operator = Operator::default();
        operator.stalls(&Reconciled::new(&[first]), 0);
        check(&mut operator, &[second], &[second], need, 60);
    }
}

#[test]
fn causes_that_alternate_stall_as_one() {
    for [(first, _), (second, _)] in pairs() {
        let mut operator = Operator::default();
        let both: Vec<_> = [first, second].iter().map(|it| Reconciled::new(&[*it])).collect();
        let minutes = [0, 1, 2, 3, 8, 12, 13].into_iter().zip(both.iter().cycle());
        let stalls: Vec<_> =
            minutes.map(|(minute, found)| operator.stalls(found, minute)).collect();
        assert!(stalls[6], "{first:?} and {second:?}");
    }
}

#[test]
fn a_warning_neither_stalls_nor_hides_a_cause() {
    for warning in [
        Problem(Reason::ServiceClash),
        Problem(Reason::OldEtcdServes),
        Problem(Reason::ClientsRefused),
        Problem(Reason::ConnectionUnwritten),
        Problem(Reason::SameNode),
        Problem(Reason::ClusterHasData),
        Problem(Reason::Denied),
    ] {
        let mut operator = Operator::default();
        let found = Reconciled::new(&[warning]);
        assert!(!operator.stalls(&found, 0) && !operator.stalls(&found, 600));
        assert!(find(&operator.status, RECONCILING).is_none());
        assert_eq!(find(&operator.status, READY).unwrap().status, "True");
        for &(cause, need) in CAUSES {
            check(&mut Operator::default(), &[warning, cause], &[cause], need, 0);
        }
    }
}

#[test]
fn authentication_that_waits_for_the_members_leaves_the_status_to_their_cause() {
    let waiting = Problem(Reason::AuthWaiting);
    for &(cause, need) in CAUSES.iter().filter(|it| matches!(it.0, Planned(..))) {
        let mut operator = Operator::default();
        check(&mut operator, &[waiting, cause], &[cause], need, 0);
        assert!(operator.names(READY, cause), "{cause:?}");
    }
}

#[test]
fn a_cluster_stays_stalled_across_a_restart_and_until_the_spec_changes() {
    let (old, new) = (Problem(Reason::VolumePending), Problem(Reason::SecretUnusable));
    let (mut operator, both) = (Operator::default(), Reconciled::new(&[old, new]));
    assert!(!operator.stalls(&Reconciled::new(&[old]), 0));
    assert!(operator.stalls(&both, 10) && operator.names(STALLED, old));
    operator.clock = ProgressClock::default();
    assert!(operator.stalls(&both, 11) && operator.stalls(&both, 12));
    operator.generation += 1;
    assert!(!operator.stalls(&both, 13) && operator.stalls(&both, 23));
    operator.clock = ProgressClock::default();
    assert!(!operator.stalls(&Reconciled::new(&[new]), 24), "the cause has ended meanwhile");
}

#[test]
fn a_cause_that_the_running_work_may_end_does_not_stall() {
    let stalls = |found: &Reconciled| Operator::default().stalls(found, 0);
    let (going, upgrading) =
        (Problem(Reason::VolumeGoing), Planned(Phase::Upgrading, Detail::Nothing));
    assert!(stalls(&Reconciled::new(&[going])) && !stalls(&Reconciled::new(&[going, upgrading])));

    let corrupt = |facts: &[Fact]| {
        let mut found = Reconciled::of(current("alarm:CORRUPT "));
        for fact in facts {
            found.add(*fact);
        }
        found
    };
    assert!(stalls(&corrupt(&[])));
    assert!(!stalls(&corrupt(&[Planned(Phase::Healing, Detail::Nothing)])));
}

#[test]
fn an_invalid_backup_policy_stalls_a_cluster_that_is_ready() {
    let mut operator = Operator::default();
    assert!(operator.stalls(&Reconciled::new(&[Problem(Reason::InvalidPolicy)]), 0));
    assert_eq!(find(&operator.status, READY).unwrap().status, "True");
}

#[test]
fn a_cluster_that_cannot_be_read_is_ranked_against_every_cause_from_before() {
    for (reason, own) in [
        (Reason::NameClash, User),
        (Reason::KubernetesRefused, User),
        (Reason::KubernetesRefused, Arrival),
    ] {
        for &(cause, need) in CAUSES {
            let mut operator = Operator::default();
            operator.stalls(&Reconciled::new(&[cause]), 0);
            for minute in [0, 9, 10] {
                let expected = own == User || need == User || minute == 10;
                assert_eq!(operator.stalls_undecided(reason, own, minute), expected, "{cause:?}");
            }
            let winner = if need < own { cause } else { Problem(reason) };
            assert!(operator.names(STALLED, winner), "{reason:?} after {cause:?}");

            let written = operator.status.clone();
            operator.clock = ProgressClock::default();
            operator.stalls_undecided(reason, own, 11);
            assert_eq!(operator.status, written, "a restart changes nothing");

            operator.generation += 1;
            assert_eq!(operator.stalls_undecided(reason, own, 12), own == User);
            assert_eq!(operator.status.observed_generation == Some(1), own == User);
        }
    }
}

#[test]
fn a_failed_read_restarts_no_wait() {
    let mut operator = Operator::default();
    let no_quorum = Reconciled::new(&[Planned(Phase::NoQuorum, Detail::Nothing)]);
    assert!(!operator.stalls(&no_quorum, 0));
    assert!(!operator.stalls_undecided(Reason::KubernetesRefused, Arrival, 5));
    assert!(operator.stalls(&no_quorum, 10));
}

#[test]
fn a_missing_quorum_does_not_hide_its_cause() {
    let cause = Blocker(Reason::CertificateUnusable);
    let facts = [Planned(Phase::NoQuorum, Detail::Nothing), cause];
    check(&mut Operator::default(), &facts, &[cause], Arrival, 0);
}

/// Without its certificates, the operator may take a good etcd for one that would lock it out.
#[test]
fn an_unfit_etcd_needs_the_user_once_no_secret_is_missing() {
    let unfit = Planned(Phase::Failed, Detail::UnfitEtcd);
    let missing = Blocker(Reason::CertificateMissing);
    let mut operator = Operator::default();
    assert!(!operator.stalls(&Reconciled::new(&[unfit, missing]), 0));
    assert!(operator.stalls(&Reconciled::new(&[unfit]), 1));
}
