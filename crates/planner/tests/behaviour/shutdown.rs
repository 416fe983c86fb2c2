//! Members whose pods are deleted by hand, by a drain or with their node: their successors, and when they end.

use planner::{
    MemberRevision, MemberVolume, NodeState, Phase, PodData, RecordedMember, Restore, RestoreStage,
    Sharing, Step,
};

use crate::builder::{CLUSTER_ID, Cluster, FIRST, cluster, id};
use crate::image_rollout::{OLD, revision};

const SECOND: u32 = FIRST + 1;
const THIRD: u32 = FIRST + 2;
const FOURTH: u32 = FIRST + 3;

impl Cluster {
    /// Every member runs the desired revision and has the whole log of the leader.
    fn caught_up(mut self) -> Self {
        let numbers = self.observed.pods.keys();
        self.observed.revisions = numbers
            .map(|&number| (number, MemberRevision { template: None, ..revision(OLD) }))
            .collect();
        self
    }

    fn planned_step(&self) -> Step {
        self.step().expect("a step")
    }

    fn kept_running(&self) -> Vec<u32> {
        self.plan().must_stay.into_iter().collect()
    }

    fn on_volume(mut self, number: u32) -> Self {
        let volume = MemberVolume {
            terminating: false,
            holds: Some(CLUSTER_ID),
            node_away: None,
            is_closed: false,
        };
        self.observed.volumes.insert(number, volume);
        self
    }

    fn all_on_volumes(self) -> Self {
        let numbers: Vec<u32> = self.observed.pods.keys().copied().collect();
        numbers.into_iter().fold(self, Self::on_volume)
    }

    fn refused(mut self) -> Self {
        self.observed.pod_refusal = Some(planner::PodRefusal::of_pod("exceeded quota"));
        self
    }

    pub(crate) fn moves(mut self, number: u32) -> Self {
        let message = Some("orders-0004 and orders-0006 are on node n1".into());
        self.sharing = Sharing { moves: Some(number), message };
        self
    }
}

fn removal(number: u32) -> Step {
    Step::RemoveMember { id: id(number), number }
}

fn joiner(number: u32, initial: &[u32], instead_of: u32) -> Step {
    let initial = initial.iter().copied().collect();
    Step::CreatePod { number, data: PodData::Members { initial, instead_of: Some(instead_of) } }
}

fn recreation(number: u32) -> Step {
    Step::RecreatePod { number, image: None }
}

#[test]
fn a_member_without_a_volume_stays_until_a_new_one_votes() {
    let leaving = cluster(3).caught_up().shutting_down(SECOND);
    assert_eq!(leaving.planned_step(), joiner(FOURTH, &[FIRST, SECOND, THIRD, FOURTH], SECOND));
    assert_eq!((leaving.phase(), leaving.kept_running()), (Phase::Healing, vec![SECOND]));
    let waiting = leaving.clone().waiting(FOURTH);
    assert_eq!(waiting.step(), Some(Step::AddLearner { number: FOURTH }));
    let learner = leaving.clone().learner(FOURTH).caught_up();
    assert_eq!(learner.step(), Some(Step::PromoteLearner { id: id(FOURTH), number: FOURTH }));
    assert_eq!(learner.kept_running(), [SECOND]);
    let voter = leaving.member(FOURTH, false).caught_up();
    assert_eq!((voter.planned_step(), voter.kept_running()), (removal(SECOND), vec![SECOND]));
    let late = voter.clone().edit_revision(FOURTH, |revision| revision.lag = Some(100_000));
    assert_eq!(late.step(), None, "it lacks much of the data");
    assert!(
        late.waits().contains(
            "orders-0005: its pod is being deleted, but keeps running until a new member"
        )
    );
    let hands_over = voter.leader(SECOND).planned_step();
    assert_eq!(hands_over, Step::MoveLeader { to: id(FIRST), number: FIRST });
}

#[test]
fn the_only_member_hands_its_data_over_before_it_ends() {
    let leaving = cluster(1).caught_up().shutting_down(FIRST);
    assert_eq!(leaving.planned_step(), joiner(SECOND, &[FIRST, SECOND], FIRST));
    assert_eq!(leaving.kept_running(), [FIRST]);
    let both = leaving.member(SECOND, false).caught_up();
    assert_eq!(both.step(), Some(Step::MoveLeader { to: id(SECOND), number: SECOND }));
    assert_eq!(both.leader(SECOND).planned_step(), removal(FIRST));
}

#[test]
fn members_that_shut_down_are_replaced_one_at_a_time_and_the_leader_last() {
    let all =
        cluster(3).caught_up().shutting_down(FIRST).shutting_down(SECOND).shutting_down(THIRD);
    assert_eq!(all.planned_step(), joiner(FOURTH, &[FIRST, SECOND, THIRD, FOURTH], SECOND));
    assert_eq!(all.kept_running(), [FIRST, SECOND, THIRD]);
    let joined = all.member(FOURTH, false).caught_up();
    assert_eq!(joined.planned_step(), removal(SECOND));
}

/// Two healthy voters are a quorum of three. They would be none of four once the pod has ended.
#[test]
fn a_member_that_shuts_down_is_removed_if_the_others_are_a_quorum_afterwards() {
    let leaving = cluster(3).member(FOURTH, false).caught_up().shutting_down(SECOND);
    assert_eq!(leaving.down(THIRD).planned_step(), removal(SECOND));
    let needed = cluster(3).size(2).caught_up().shutting_down(SECOND).down(THIRD);
    assert_eq!((needed.step(), needed.kept_running()), (None, vec![SECOND]));
}

#[test]
fn a_lost_member_is_replaced_before_one_that_shuts_down() {
    let lost = cluster(3).caught_up().shutting_down(SECOND).without_pod(THIRD);
    assert_eq!((lost.planned_step(), lost.kept_running()), (removal(THIRD), vec![SECOND]));
}

/// The members have anti-affinity and each node has one, or a quota has no room for one more pod.
#[test]
fn a_member_without_a_possible_successor_ends_while_the_others_hold_the_quorum() {
    let unschedulable = |size, seconds| {
        let new = FIRST + size;
        let leaving = cluster(size).caught_up().shutting_down(FIRST + size - 1).waiting(new);
        leaving.caught_up().unschedulable(new, seconds)
    };
    assert_eq!(unschedulable(3, 10).planned_step(), removal(THIRD));
    assert_eq!(unschedulable(3, 5).step(), None);
    assert_eq!(unschedulable(3, 10).down(SECOND).step(), None);
    assert_eq!(unschedulable(2, 60).step(), None, "one copy would be left");
    let refused = |size| cluster(size).caught_up().shutting_down(FIRST).leader(SECOND).refused();
    assert_eq!(refused(3).planned_step(), removal(FIRST));
    assert_eq!((refused(2).step(), refused(2).kept_running()), (None, vec![FIRST]));
}

#[test]
fn a_member_on_a_volume_ends_once_the_others_hold_the_quorum() {
    let leaving =
        cluster(3).all_on_volumes().shutting_down(FIRST).shutting_down(SECOND).shutting_down(THIRD);
    assert_eq!(
        (leaving.planned_step(), leaving.kept_running()),
        (recreation(SECOND), vec![FIRST, THIRD])
    );
    let ending = leaving.clone().terminating(SECOND).down(SECOND);
    assert_eq!((ending.step(), ending.kept_running()), (None, vec![FIRST, THIRD]));
    assert!(ending.waits().contains("until the others have a healthy quorum without it"));
    let back = leaving.edit_pod(SECOND, |pod| pod.shutting_down = false);
    assert_eq!(back.planned_step(), recreation(THIRD));
}

/// The other members cannot take over, or all of them are healthy. Waiting would gain nothing.
#[test]
fn one_or_two_members_on_volumes_end_at_once() {
    for size in [1, 2] {
        let leaving = cluster(size).all_on_volumes().shutting_down(FIRST);
        assert_eq!((leaving.planned_step(), leaving.kept_running()), (recreation(FIRST), vec![]));
    }
    let last = cluster(2).all_on_volumes().shutting_down(FIRST).down(SECOND);
    assert_eq!((last.step(), last.kept_running()), (None, vec![FIRST]));
}

#[test]
fn without_a_quorum_only_members_without_a_volume_keep_running() {
    let lost = cluster(3).shutting_down(FIRST).shutting_down(SECOND).on_volume(SECOND).no_quorum();
    assert_eq!(lost.kept_running(), [FIRST]);
}

#[test]
fn a_survivor_keeps_running_until_its_data_is_stored() {
    let restoring = |stage| {
        let cause = planner::RestoreCause::Recovery(1);
        let record = Restore { cause, first: 9, stage, refused: [].into() };
        let lost = cluster(3).shutting_down(FIRST).no_quorum();
        lost.edit_record(|it| it.restore = Some(record)).kept_running()
    };
    assert_eq!(restoring(RestoreStage::Saving { survivor: FIRST, order: 0 }), [FIRST]);
    let backup = crate::archive::backup("b-1", 700, 90);
    let restored = |first| {
        let stage = RestoreStage::Restoring { backup: backup.clone(), saved: None };
        let record =
            Restore { cause: planner::RestoreCause::Recovery(1), first, stage, refused: [].into() };
        let lost = cluster(3).shutting_down(FIRST).no_quorum();
        lost.edit_record(|it| it.restore = Some(record)).kept_running()
    };
    assert_eq!(restored(9), [0_u32; 0]);
    assert_eq!(restored(FIRST), [FIRST], "it is the new first member");
}

/// A paused cluster gets no successors, but its quorum and its last copy of the data are kept.
#[test]
fn in_a_paused_cluster_only_members_that_the_others_need_keep_running() {
    assert_eq!(cluster(3).paused().shutting_down(SECOND).kept_running(), [0_u32; 0]);
    assert_eq!(cluster(3).paused().shutting_down(SECOND).down(THIRD).kept_running(), [SECOND]);
    assert_eq!(cluster(1).paused().shutting_down(FIRST).kept_running(), [FIRST]);
}

#[test]
fn learners_and_members_that_never_served_end_at_once() {
    let new = crate::builder::unserved().seed(0, crate::builder::running()).shutting_down(0);
    assert_eq!(new.kept_running(), [0_u32; 0]);
    assert_eq!(cluster(2).size(3).learner(THIRD).shutting_down(THIRD).kept_running(), [0_u32; 0]);
}

/// The pod of a member that answers is not deleted when its node shuts down gracefully.
#[test]
fn a_member_on_a_node_that_shuts_down_is_replaced_without_a_timeout() {
    let away = NodeState::Away(crate::builder::recently());
    let leaving = cluster(3).caught_up().answering_on(SECOND, away).shutting_down(SECOND);
    assert_eq!(leaving.planned_step(), joiner(FOURTH, &[FIRST, SECOND, THIRD, FOURTH], SECOND));
    let seen = &leaving.observed.record.members[&SECOND];
    assert!(matches!(seen, RecordedMember { node: NodeState::Away(_), .. }));
}

#[test]
fn one_of_two_members_that_share_a_node_is_replaced_by_a_new_one() {
    let sharing = cluster(3).caught_up().moves(THIRD);
    assert_eq!(sharing.planned_step(), joiner(FOURTH, &[FIRST, SECOND, THIRD, FOURTH], THIRD));
    assert_eq!(sharing.clone().down(SECOND).step(), None);
    let learner = sharing.clone().learner(FOURTH).caught_up();
    assert_eq!(learner.step(), Some(Step::PromoteLearner { id: id(FOURTH), number: FOURTH }));
    let voter = sharing.member(FOURTH, false).caught_up();
    assert_eq!(voter.planned_step(), removal(THIRD));
    // Without another node for the member, all members stay.
    let mut none = cluster(3).caught_up().moves(THIRD);
    none.sharing.moves = None;
    assert_eq!(
        none.waits(),
        "all 3 members are healthy; orders-0004 and orders-0006 are on node n1"
    );
}

#[test]
fn a_member_on_a_volume_moves_while_all_others_are_healthy() {
    let sharing = |size| cluster(size).all_on_volumes().caught_up().moves(SECOND);
    assert_eq!(sharing(3).planned_step(), recreation(SECOND));
    assert_eq!(sharing(3).down(THIRD).step(), None);
    assert_eq!(sharing(2).step(), None, "the other one holds no quorum alone");
    let leading = sharing(3).leader(SECOND).step();
    assert_eq!(leading, Some(Step::MoveLeader { to: id(FIRST), number: FIRST }));
}
