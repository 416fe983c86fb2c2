//! How a member joins: its pod is created, its name is published, and it is added as a learner, started and promoted.

use std::collections::BTreeSet;

use jiff::SignedDuration;
use planner::{NodeState, Phase, PodData, PodState, Requeue, Step};

use crate::builder::{Cluster, FIRST, ago, cluster, id, long_ago, recently, running};

const SECOND: u32 = FIRST + 1;
const THIRD: u32 = FIRST + 2;
const FOURTH: u32 = FIRST + 3;

#[test]
fn the_pod_is_created_first_with_its_future_membership() {
    let step = cluster(1).size(3).step();
    let initial = BTreeSet::from([FIRST, SECOND]);
    assert_eq!(
        step,
        Some(Step::CreatePod {
            number: SECOND,
            data: PodData::Members { initial, instead_of: None }
        })
    );
}

#[test]
fn the_next_pod_is_prepared_for_the_membership_after_the_first() {
    let step =
        cluster(1).size(3).waiting(SECOND).edit_pod(SECOND, |pod| pod.published = false).step();
    let initial = BTreeSet::from([FIRST, SECOND, THIRD]);
    assert_eq!(
        step,
        Some(Step::CreatePod {
            number: THIRD,
            data: PodData::Members { initial, instead_of: None }
        })
    );
}

#[test]
fn as_many_pods_wait_as_learners_are_allowed_and_at_least_two() {
    let two = cluster(1).size(7).waiting(SECOND).waiting(THIRD);
    let two = two.edit_pod(SECOND, |pod| pod.published = false);
    assert_eq!(two.clone().step(), None);
    let third = two.clone().learner_limit(3);
    assert!(matches!(
        third.step(),
        Some(Step::CreatePod { number: FOURTH, data: PodData::Members { .. } })
    ));
    assert_eq!(two.waiting(FOURTH).learner_limit(3).step(), None);
}

#[test]
fn no_more_pods_wait_than_members_are_missing() {
    let waiting = cluster(2).size(3).waiting(THIRD).edit_pod(THIRD, |pod| pod.published = false);
    assert_eq!(waiting.step(), None);
}

#[test]
fn a_member_is_added_when_its_pod_waits_and_its_name_is_published() {
    let waiting = cluster(2).size(3).waiting(THIRD);
    assert_eq!(waiting.step(), Some(Step::AddLearner { number: THIRD }));
    let pending =
        waiting.clone().edit_pod(THIRD, |pod| pod.state = PodState::Pending("pulling".into()));
    assert!(pending.waits().contains("orders-0006: pulling"));
    let unpublished = waiting.edit_pod(THIRD, |pod| pod.published = false);
    assert!(unpublished.waits().contains("the DNS record of orders-0006"));
}

#[test]
fn members_are_added_in_the_order_of_their_pods() {
    let waiting = cluster(1).size(3).waiting(SECOND).waiting(THIRD);
    assert_eq!(waiting.clone().step(), Some(Step::AddLearner { number: SECOND }));
    let first_pends =
        waiting.edit_pod(SECOND, |pod| pod.state = PodState::Pending("pulling".into()));
    assert_eq!(first_pends.step(), None);
}

/// The spec of a pod cannot change. Its image may not exist, or its node selector may match no node.
#[test]
fn a_waiting_pod_with_an_earlier_spec_is_recreated() {
    let outdated = |cluster: Cluster| cluster.edit_pod(THIRD, |pod| pod.state = PodState::Outdated);
    let waiting = outdated(cluster(2).size(3).waiting(THIRD));
    assert_eq!(waiting.step(), Some(Step::DeletePod { number: THIRD }));
    // The member was added to etcd while its guard ran.
    let added = outdated(cluster(2).size(3).unstarted(THIRD));
    assert_eq!(added.step(), Some(Step::RemoveMember { id: id(THIRD), number: THIRD }));
}

#[test]
fn a_member_with_data_is_not_replaced_for_an_outdated_pod() {
    let pending = cluster(3).pod_is(THIRD, PodState::Outdated).down(THIRD);
    assert!(pending.waits().contains("pending and was created from an earlier spec"));
}

#[test]
fn nothing_is_added_while_a_member_has_not_started() {
    let starting = cluster(1).size(3).learner_limit(2).unstarted(SECOND).waiting(THIRD);
    assert!(starting.waits().contains("waiting for orders-0005 to start"));
}

#[test]
fn only_a_learner_that_does_not_answer_is_said_to_catch_up() {
    assert!(cluster(2).size(3).learner(THIRD).down(THIRD).waits().contains("is catching up"));
    assert!(cluster(3).down(THIRD).waits().contains("is not responding"));
}

/// The member has started, so it holds data in every state of its pod.
#[test]
fn a_started_learner_is_marked_in_every_state_of_its_pod() {
    for state in [running(), PodState::Gated, PodState::Pending("starting".into())] {
        let started = cluster(1).size(2).learner(SECOND).edit_pod(SECOND, |pod| {
            pod.marked = false;
            pod.state = state.clone();
        });
        assert_eq!(started.step(), Some(Step::MarkHasData { number: SECOND }), "{state:?}");
    }
}

#[test]
fn a_healthy_learner_is_promoted() {
    let joined = cluster(2).size(3).learner(THIRD);
    assert_eq!(joined.step(), Some(Step::PromoteLearner { id: id(THIRD), number: THIRD }));
}

#[test]
fn an_unhealthy_learner_is_not_promoted() {
    let joined = cluster(2).size(3).learner(THIRD);
    for unhealthy in [
        joined.clone().down(THIRD),
        joined.clone().terminating(THIRD),
        joined.clone().answering_on(THIRD, NodeState::Away(recently())),
        joined.clone().edit_member(THIRD, |member| member.started = false),
    ] {
        assert!(!matches!(unhealthy.step(), Some(Step::PromoteLearner { .. })), "{unhealthy:?}");
    }
}

#[test]
fn no_learner_is_promoted_beyond_the_desired_size() {
    let joined = cluster(3).size(3).learner(FOURTH);
    assert_eq!(joined.step(), Some(Step::RemoveMember { id: id(FOURTH), number: FOURTH }));
}

#[test]
fn no_learner_is_promoted_if_that_would_cost_the_quorum() {
    // Two of four voters would be healthy.
    let unhealthy = cluster(3).size(4).learner(FOURTH).down(SECOND).down(THIRD);
    assert_eq!(unhealthy.step(), None);
}

/// A first learner whose container started this many seconds ago, and a pod that waits.
fn first_of_two(cluster: Cluster, learner: u32, seconds: i64) -> Cluster {
    let since = ago(SignedDuration::from_secs(seconds));
    cluster
        .learner(learner)
        .waiting(learner + 1)
        .edit_pod(learner, |pod| pod.state = PodState::Running { ready: false, restarts: 0, since })
}

#[test]
fn two_learners_join_at_once_only_if_every_member_allows_it() {
    let first = first_of_two(cluster(1).size(3), SECOND, 1);
    assert_eq!(first.clone().step(), Some(Step::PromoteLearner { id: id(SECOND), number: SECOND }));
    assert_eq!(first.learner_limit(2).step(), Some(Step::AddLearner { number: THIRD }));
}

/// All other members of five join before the first learner is promoted.
#[test]
fn as_many_learners_join_at_once_as_every_member_allows() {
    let started = |cluster: Cluster, number| {
        let since = ago(SignedDuration::from_secs(3));
        let running = PodState::Running { ready: false, restarts: 0, since };
        cluster.learner(number).edit_pod(number, |pod| pod.state = running)
    };
    let three =
        started(started(started(cluster(1).size(5), SECOND), THIRD), FOURTH).waiting(FOURTH + 1);
    assert_eq!(
        three.clone().learner_limit(4).step(),
        Some(Step::AddLearner { number: FOURTH + 1 })
    );
    assert_eq!(
        three.learner_limit(3).step(),
        Some(Step::PromoteLearner { id: id(SECOND), number: SECOND })
    );
}

/// The second learner is starting. The third could not be added before, and etcd refuses it for five seconds after a
/// promotion.
#[test]
fn a_promotion_waits_for_a_moment_until_all_ready_learners_have_joined() {
    let after = |seconds| {
        let since = ago(SignedDuration::from_secs(seconds));
        let running = PodState::Running { ready: false, restarts: 0, since };
        let first = cluster(1).size(4).learner(SECOND).edit_pod(SECOND, |pod| pod.state = running);
        first.unstarted(THIRD).waiting(FOURTH)
    };
    let promotes = Some(Step::PromoteLearner { id: id(SECOND), number: SECOND });
    assert_eq!(after(9).learner_limit(4).step(), None);
    assert_eq!(after(10).learner_limit(4).step(), promotes, "the second may take long");
    assert_eq!(after(-60).learner_limit(4).step(), promotes, "its clock is ahead");
    assert_eq!(after(9).learner_limit(2).step(), promotes, "there is no room for the third");
    let pending = after(9).edit_pod(FOURTH, |pod| pod.published = false);
    assert_eq!(pending.learner_limit(4).step(), promotes, "the third may take long");
}

/// For five seconds after a promotion etcd refuses to add a member.
#[test]
fn the_second_learner_is_added_before_the_first_is_promoted() {
    let promotes = |number| Some(Step::PromoteLearner { id: id(number), number });
    for (pair, step) in [
        (first_of_two(cluster(3).size(5), 7, 9), Some(Step::AddLearner { number: 8 })),
        (first_of_two(cluster(3).size(5), 7, 10), promotes(7)),
        (first_of_two(cluster(2).size(5), 6, 1), promotes(6)),
        (
            first_of_two(cluster(3).size(5), 7, 1).edit_pod(8, |pod| pod.published = false),
            promotes(7),
        ),
        (first_of_two(cluster(3).size(5), 7, 1).down(7), Some(Step::AddLearner { number: 8 })),
    ] {
        assert_eq!(pair.learner_limit(2).step(), step);
    }
}

#[test]
fn a_waiting_pod_is_recreated_when_the_membership_changed() {
    let stale = cluster(3).size(5).waiting(7).without_pod(THIRD);
    let removed = cluster(2).size(5).waiting(7).edit_pod(7, |pod| {
        pod.role = planner::PodRole::Joiner(BTreeSet::from([FIRST, SECOND, THIRD, 7]));
    });
    assert_eq!(stale.step(), Some(Step::RemoveMember { id: id(THIRD), number: THIRD }));
    let plan = removed.plan();
    assert_eq!(plan.step, Some(Step::DeletePod { number: 7 }));
    assert!(plan.message.contains("out of date"), "{}", plan.message);
}

#[test]
fn a_member_that_cannot_start_since_the_membership_changed_is_removed() {
    let late = cluster(2).size(3).unstarted(THIRD).edit_pod(THIRD, |pod| {
        pod.role = planner::PodRole::Joiner(BTreeSet::from([FIRST, THIRD]));
        pod.state = PodState::CrashLooping(recently());
    });
    assert_eq!(late.step(), Some(Step::RemoveMember { id: id(THIRD), number: THIRD }));
}

#[test]
fn a_waiting_pod_whose_node_went_away_is_deleted() {
    for node in [NodeState::Away(recently()), NodeState::Gone] {
        let away = cluster(2).size(3).waiting(THIRD).edit_pod(THIRD, |pod| pod.node = node.clone());
        assert_eq!(away.step(), Some(Step::DeletePod { number: THIRD }), "{node:?}");
    }
}

#[test]
fn waiting_pods_beyond_the_desired_size_are_deleted() {
    let fewer = cluster(3).size(3).waiting(FOURTH);
    assert_eq!(fewer.step(), Some(Step::DeletePod { number: FOURTH }));
}

/// Otherwise a lasting cause would use up a number with every attempt.
#[test]
fn a_pod_that_fails_before_it_joined_is_not_recreated_at_once() {
    let seconds = |seconds| ago(SignedDuration::from_secs(seconds));
    for (state, is_deleted) in [
        (PodState::CrashLooping(recently()), false),
        (PodState::CrashLooping(long_ago()), true),
        (PodState::Failed(seconds(9)), false),
        (PodState::Failed(seconds(10)), true),
    ] {
        let fails =
            cluster(2).size(3).waiting(THIRD).edit_pod(THIRD, |pod| pod.state = state.clone());
        let fails = fails.out_since(THIRD, if is_deleted { long_ago() } else { recently() });
        let deleted = Some(Step::DeletePod { number: THIRD });
        assert_eq!(fails.step(), deleted.filter(|_| is_deleted), "{state:?}");
    }
}

/// etcd refuses it, and the message would name the wrong cause.
#[test]
fn nothing_is_added_while_voters_are_missing() {
    let missing = cluster(3).size(5).waiting(7).waiting(8).down(THIRD);
    assert!(missing.waits().contains("orders-0006: it is not responding"));
    let enough = cluster(5).size(6).waiting(9).down(8);
    assert_eq!(enough.step(), Some(Step::AddLearner { number: 9 }));
}

#[test]
fn a_cluster_that_grows_for_the_first_time_is_being_created() {
    let created = cluster(1).size(3).edit_record(|record| record.reached_size = 0);
    assert_eq!(created.phase(), Phase::Creating);
    assert_eq!(cluster(1).size(3).phase(), Phase::Scaling);
}

#[test]
fn a_whole_cluster_is_at_rest() {
    let plan = cluster(5).plan();
    assert_eq!((plan.step, plan.phase, plan.requeue), (None, Phase::Running, Requeue::AtRest));
    assert_eq!(plan.message, "all 5 members are healthy");
}
