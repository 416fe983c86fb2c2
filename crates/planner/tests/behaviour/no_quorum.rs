//! No quorum answers: nothing is changed, and the message says whether the quorum may come back.

use planner::{NodeState, Phase, PodState, Requeue};

use crate::builder::{Cluster, cluster, long_ago};

fn phase_and_message(cluster: &Cluster) -> (Phase, String) {
    (cluster.phase(), cluster.waits())
}

#[test]
fn unreachable_members_are_not_lost() {
    for unreachable in [
        cluster(3).no_quorum(),
        cluster(3)
            .node_is(5, NodeState::Away(long_ago()))
            .node_is(6, NodeState::Away(long_ago()))
            .no_quorum(),
        cluster(3).pod_is(5, PodState::CrashLooping(long_ago())).terminating(6).no_quorum(),
        cluster(3).pod_is(5, PodState::Failed(long_ago())).pod_is(6, PodState::Gated).no_quorum(),
    ] {
        let (phase, message) = phase_and_message(&unreachable);
        assert_eq!(phase, Phase::NoQuorum, "{message}");
        assert!(message.contains("2 of 3 members are needed"), "{message}");
    }
}

/// A person took the pods out of the services, or an admission policy changed their labels.
#[test]
fn members_whose_labels_were_changed_are_not_lost() {
    let relabelled =
        cluster(3).pod_is(5, PodState::Unlabelled).pod_is(6, PodState::Unlabelled).no_quorum();
    let (phase, message) = phase_and_message(&relabelled);
    assert_eq!(phase, Phase::NoQuorum, "{message}");
    assert!(message.contains("revert the labels"), "{message}");
}

/// A restored backup had authentication on, or a person enabled it.
#[test]
fn members_that_require_authentication_are_not_changed() {
    let locked = || {
        cluster(3)
            .pod_is(5, PodState::AuthRequired { ready: true })
            .pod_is(6, PodState::AuthRequired { ready: true })
            .no_quorum()
    };
    let plan = locked().plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Failed), "{}", plan.message);
    assert!(
        plan.message
            .contains("ctl orders -n prod --member orders-0005 -- --user=root auth disable")
    );
    let one = cluster(3).pod_is(5, PodState::AuthRequired { ready: true }).down(6).no_quorum();
    let (phase, message) = phase_and_message(&one);
    assert_eq!(phase, Phase::NoQuorum, "one of three is no quorum: {message}");
    assert!(message.contains("orders-0005 (its etcd requires a user"), "{message}");
    let answering = cluster(3).pod_state(5, PodState::AuthRequired { ready: true });
    assert_ne!(answering.phase(), Phase::Failed, "authentication was just disabled");
}

#[test]
fn one_lost_voter_of_three_is_not_a_lost_quorum() {
    let (phase, message) = phase_and_message(&cluster(3).without_pod(6).no_quorum());
    assert_eq!(phase, Phase::NoQuorum);
    assert!(!message.contains("orders-0006"), "{message}");
}

#[test]
fn a_pod_that_vanished_from_an_unreachable_node_is_not_lost() {
    let vanished = cluster(3)
        .node_is(5, NodeState::Away(long_ago()))
        .node_is(6, NodeState::Away(long_ago()))
        .without_pod(5)
        .without_pod(6)
        .no_quorum();
    let (phase, message) = phase_and_message(&vanished);
    assert_eq!(phase, Phase::NoQuorum);
    assert!(message.contains("but etcd may be running"), "{message}");
}

#[test]
fn only_evidence_about_a_member_without_a_pod_is_polled_often() {
    let mut ending = cluster(3).without_pod(5).without_pod(6).no_quorum();
    ending.observed.still_running = [5].into();
    assert_eq!(ending.plan().requeue, Requeue::Soon);
    assert_eq!(cluster(3).without_pod(5).no_quorum().plan().requeue, Requeue::Later);
}

/// The container runtime of the node hangs: the node reports, and ends no process.
#[test]
fn a_member_that_answers_without_a_pod_is_not_lost() {
    for node in [NodeState::Ready, NodeState::Gone, NodeState::Unknown] {
        let mut lost = cluster(3).node_is(5, node).without_pod(5).without_pod(6).no_quorum();
        assert_ne!(lost.phase(), Phase::NoQuorum);
        lost.observed.still_running = [5].into();
        let (phase, message) = phase_and_message(&lost);
        assert_eq!(phase, Phase::NoQuorum, "{message}");
        assert!(message.contains("orders-0005 (its pod is gone, but its etcd still answers"));
    }
}

#[test]
fn a_majority_gone_with_its_data_is_a_lost_quorum() {
    for lost in [
        cluster(3).without_pod(5).without_pod(6).no_quorum(),
        cluster(3).pod_is(5, PodState::DataLost).node_is(6, NodeState::Gone).no_quorum(),
        cluster(2).without_pod(5).no_quorum(),
        cluster(4).without_pod(5).without_pod(6).no_quorum(),
    ] {
        let (phase, message) = phase_and_message(&lost);
        assert_eq!(phase, Phase::QuorumLost, "{message}");
        assert!(message.contains("there is no backup policy, so nothing is deleted"), "{message}");
    }
}

#[test]
fn a_cluster_without_members_and_policy_is_unrecoverable() {
    let (phase, message) = phase_and_message(&cluster(1).without_pod(4).no_quorum());
    assert_eq!(phase, Phase::Unrecoverable, "{message}");
    assert!(message.contains("no member starts"), "{message}");
}

#[test]
fn learners_do_not_count_as_voters() {
    let lost = cluster(3).without_pod(5).without_pod(6).no_quorum().edit_record(|record| {
        for number in [5, 6] {
            record.members.get_mut(&number).unwrap().voter = false;
        }
    });
    assert_eq!(lost.phase(), Phase::NoQuorum);
}

/// The operator was killed, or the quorum was lost, between a promotion and the write of the status. A person who
/// corrects the status ends the wait (docs/rare.md).
#[test]
fn a_voter_that_the_status_lists_as_a_learner_is_waited_for() {
    let known = |voter: bool| {
        let vote = |record: &mut planner::Record| {
            record.members.get_mut(&5).unwrap().voter = voter;
        };
        phase_and_message(&cluster(2).without_pod(5).no_quorum().edit_record(vote))
    };
    let (phase, message) = known(false);
    assert_eq!(phase, Phase::NoQuorum, "{message}");
    assert!(message.contains("the only member is down"), "{message}");
    assert_eq!(known(true).0, Phase::QuorumLost);
}

#[test]
fn a_status_without_voters_is_reported() {
    let forgotten = cluster(3).no_quorum().edit_record(|record| record.members.clear());
    let (phase, message) = phase_and_message(&forgotten);
    assert_eq!(phase, Phase::NoQuorum);
    assert!(message.contains("does not know the members"), "{message}");
}
