//! The first member of a new cluster, and the moment from which on the cluster may hold data.

use jiff::SignedDuration;
use planner::{Membership, NodeState, Phase, PodData, PodState, RecordChange, Requeue, Step};

use crate::builder::{CLUSTER_ID, FIRST, ago, cluster, long_ago, recently, running, unserved};

fn started_again(since_seconds: i64) -> PodState {
    let since = ago(SignedDuration::from_secs(since_seconds));
    PodState::Running { ready: false, restarts: 1, since }
}

#[test]
fn a_new_cluster_gets_a_first_member() {
    assert_eq!(unserved().step(), Some(Step::CreatePod { number: 0, data: PodData::Empty }));
}

#[test]
fn a_recorded_number_is_not_used_again() {
    let crashed = unserved().edit_record(|record| record.next_number = 3);
    assert_eq!(crashed.step(), Some(Step::CreatePod { number: 3, data: PodData::Empty }));
}

#[test]
fn a_first_member_that_is_starting_is_waited_for() {
    let seconds = |seconds| ago(SignedDuration::from_secs(seconds));
    for state in [
        PodState::Pending("no node fits".into()),
        PodState::Gated,
        PodState::Running { ready: false, restarts: 0, since: long_ago() },
        PodState::Running { ready: true, restarts: 2, since: long_ago() },
        started_again(14),
        PodState::CrashLooping(recently()),
        PodState::Failed(seconds(9)),
    ] {
        let plan = unserved().seed(0, state.clone()).plan();
        assert_eq!((plan.step, plan.phase), (None, Phase::Creating), "{state:?}");
    }
}

#[test]
fn a_first_member_that_does_not_start_is_deleted() {
    let seconds = |seconds| ago(SignedDuration::from_secs(seconds));
    for state in [
        started_again(15),
        PodState::CrashLooping(long_ago()),
        PodState::Failed(seconds(10)),
        PodState::DataLost,
        PodState::Outdated,
    ] {
        let step = unserved().seed(0, state.clone()).step();
        assert_eq!(step, Some(Step::DeletePod { number: 0 }), "{state:?}");
    }
}

#[test]
fn a_first_member_on_a_lost_node_is_deleted() {
    for (node, is_deleted) in [
        (NodeState::Gone, true),
        (NodeState::Away(long_ago()), true),
        (NodeState::Away(recently()), false),
        (NodeState::Unknown, false),
    ] {
        let seed = unserved().seed(0, PodState::Gated).edit_pod(0, |pod| pod.node = node.clone());
        let deleted = Some(Step::DeletePod { number: 0 });
        assert_eq!(seed.step(), deleted.filter(|_| is_deleted), "{node:?}");
    }
}

#[test]
fn a_deleted_first_member_is_followed_by_one_of_a_new_number() {
    let deleted = unserved().seed(0, started_again(15)).terminating(0);
    assert_eq!(deleted.step(), Some(Step::CreatePod { number: 1, data: PodData::Empty }));
}

#[test]
fn the_later_of_two_first_members_is_deleted() {
    let two = unserved().seed(0, PodState::Gated).seed(1, PodState::Gated);
    assert_eq!(two.step(), Some(Step::DeletePod { number: 1 }));
}

#[test]
fn a_joiner_without_a_cluster_is_deleted() {
    let stray = unserved().waiting(2);
    assert_eq!(stray.step(), Some(Step::DeletePod { number: 2 }));
}

fn answering() -> crate::builder::Cluster {
    cluster(1)
        .size(3)
        .edit_record(|record| {
            *record = planner::Record { next_number: FIRST + 1, ..Default::default() }
        })
        .edit_pod(FIRST, |pod| pod.marked = false)
}

#[test]
fn an_answering_first_member_is_marked_before_it_is_recorded() {
    let first = answering();
    assert_eq!(first.step(), Some(Step::MarkHasData { number: FIRST }));
    let marked = first.edit_pod(FIRST, |pod| pod.marked = true);
    assert_eq!(marked.step(), Some(Step::SaveRecord(RecordChange::Served(CLUSTER_ID))));
}

#[test]
fn no_member_joins_before_the_cluster_is_recorded() {
    let marked = answering().edit_pod(FIRST, |pod| pod.marked = true);
    let recorded = marked.clone().edit_record(|record| {
        record.served = true;
        record.cluster_id = Some(CLUSTER_ID);
    });
    assert!(!matches!(marked.step(), Some(Step::CreatePod { data: PodData::Members { .. }, .. })));
    assert!(matches!(recorded.step(), Some(Step::CreatePod { data: PodData::Members { .. }, .. })));
}

/// A first member that is being deleted holds no data. A record of it would leave a cluster without a quorum that never
/// held data.
#[test]
fn a_first_member_that_is_being_deleted_is_not_recorded() {
    let leaving = answering().terminating(FIRST);
    assert_eq!(leaving.step(), Some(Step::CreatePod { number: FIRST + 1, data: PodData::Empty }));
}

/// Another cluster's pod may have the IP of the first member by now.
#[test]
fn the_answer_of_another_cluster_s_pod_is_not_recorded() {
    let other_cluster = answering().edit_member(FIRST, |member| member.number = None);
    assert_eq!(other_cluster.step(), None);
}

#[test]
fn a_second_first_member_is_deleted_before_the_answering_one_is_marked() {
    let two = answering().seed(FIRST - 1, running());
    assert_eq!(two.step(), Some(Step::DeletePod { number: FIRST - 1 }));
}

#[test]
fn a_cluster_that_served_is_never_seeded_again() {
    let served = cluster(1).no_quorum().without_pod(FIRST);
    let by_id = served.clone().edit_record(|record| record.served = false);
    let by_mark = cluster(1).no_quorum().edit_record(|record| *record = planner::Record::default());
    for known in [served, by_id, by_mark] {
        assert_eq!(known.step(), None, "{known:?}");
    }
}

#[test]
fn without_a_number_left_nothing_is_created() {
    let used_up = unserved().seed(u32::MAX, PodState::Gated).terminating(u32::MAX);
    assert!(used_up.waits().contains("all member numbers are used up"));
}

#[test]
fn a_paused_cluster_is_not_changed() {
    for paused in
        [unserved().paused(), cluster(3).size(5).paused(), cluster(3).without_pod(5).paused()]
    {
        let plan = paused.plan();
        assert_eq!((plan.step, plan.phase, plan.requeue), (None, Phase::Paused, Requeue::AtRest));
    }
}

#[test]
fn a_lost_status_is_recorded_again_from_marked_members() {
    let forgotten = cluster(3).edit_record(|record| *record = planner::Record::default());
    assert_eq!(forgotten.step(), Some(Step::SaveRecord(RecordChange::Served(CLUSTER_ID))));
}

/// Two operators may each have created a first member.
#[test]
fn a_lost_status_is_not_written_from_a_member_that_is_not_marked() {
    let mut two =
        cluster(1).seed(9, running()).edit_record(|record| *record = planner::Record::default());
    if let Membership::Known(members) = &mut two.observed.membership {
        members.members[0].number = Some(9);
    }
    assert!(two.waits().contains("is not known to hold this cluster's data"));
}
