//! Unmanaged members, answers of other clusters, and pods that belong to no member.

use planner::{Membership, Phase, PodData, Step};

use crate::builder::{CLUSTER_ID, FIRST, cluster, id, running};

#[test]
fn no_member_is_added_beside_an_unmanaged_one() {
    for learner in [true, false] {
        let cluster = cluster(2).size(5).unmanaged(learner).waiting(6);
        assert!(cluster.waits().contains("ctl orders -n prod -- member remove f0`"), "{learner}");
    }
}

#[test]
fn no_managed_member_is_removed_for_an_unmanaged_one() {
    for learner in [true, false] {
        let crowded = cluster(3).unmanaged(learner);
        assert_eq!(crowded.step(), None, "{learner}");
    }
}

#[test]
fn managed_members_are_removed_beside_an_unmanaged_one() {
    let crowded = cluster(5).size(3).unmanaged(false);
    assert_eq!(crowded.step(), Some(Step::RemoveMember { id: id(8), number: 8 }));
}

#[test]
fn an_unmanaged_member_counts_for_the_quorum() {
    // Four voters need three. Besides the lost one, only two are healthy.
    let lost =
        cluster(3).unmanaged(false).without_pod(6).edit_member(5, |member| member.healthy = false);
    assert_eq!(lost.step(), None);
}

#[test]
fn an_unmanaged_learner_is_not_promoted() {
    assert_eq!(cluster(2).size(3).unmanaged(true).step(), None);
}

#[test]
fn another_etcd_cluster_s_answer_changes_nothing() {
    let mut other_cluster = cluster(3).size(5).without_pod(5).without_pod(6);
    if let Membership::Known(members) = &mut other_cluster.observed.membership {
        members.cluster_id = CLUSTER_ID + 1;
    }
    let plan = other_cluster.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost));
    assert!(other_cluster.observed.trusted_membership().is_err());
}

/// The cluster's problem is not the foreign answer, but that no member of its own answers.
#[test]
fn another_etcd_cluster_s_answer_is_reported_when_the_quorum_may_come_back() {
    let mut other_cluster = cluster(3);
    if let Membership::Known(members) = &mut other_cluster.observed.membership {
        members.cluster_id = CLUSTER_ID + 1;
    }
    let plan = other_cluster.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::NoQuorum));
    assert!(plan.message.contains("a different etcd cluster (c1a6)"), "{}", plan.message);
}

/// An operator that trusted this list would delete every pod.
#[test]
fn a_member_list_without_voters_changes_nothing() {
    let mut empty = cluster(3);
    if let Membership::Known(members) = &mut empty.observed.membership {
        members.members.clear();
    }
    assert!(empty.waits().contains("contains no voter"));
}

#[test]
fn a_second_first_member_is_deleted() {
    let late = cluster(3).seed(9, running());
    let plan = late.plan();
    assert_eq!(plan.step, Some(Step::DeletePod { number: 9 }));
    assert!(plan.message.contains("already has its first member"), "{}", plan.message);
}

#[test]
fn a_pod_that_is_being_deleted_is_left_alone() {
    assert_eq!(cluster(3).seed(9, running()).terminating(9).step(), None);
}

/// A person may have added a peer URL with the highest possible number.
#[test]
fn the_highest_possible_number_stops_only_the_growth() {
    let used_up =
        cluster(2).size(3).edit_member(FIRST + 1, |member| member.number = Some(u32::MAX));
    assert_eq!(
        used_up
            .size(3)
            .edit_record(|record| record.members.clear())
            .plan()
            .step
            .map(|step| { matches!(step, Step::CreatePod { data: PodData::Members { .. }, .. }) }),
        Some(false)
    );
}
