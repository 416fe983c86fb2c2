//! Members with volumes: when a member returns on its volume, and when a volume is deleted.

use jiff::{SignedDuration, Timestamp};
use planner::{
    Archive, MemberVolume, Membership, NodeState, OrderState, Phase, PodData, PodState,
    RecordChange, Step,
};

use crate::builder::{CLUSTER_ID, Cluster, FIRST, ago, cluster, id, long_ago, recently, unserved};

const SECOND: u32 = FIRST + 1;
const THIRD: u32 = FIRST + 2;

fn holding(cluster_id: u64) -> MemberVolume {
    MemberVolume { terminating: false, holds: Some(cluster_id), node_away: None, is_closed: false }
}

fn empty() -> MemberVolume {
    MemberVolume { terminating: false, holds: None, node_away: None, is_closed: false }
}

impl Cluster {
    fn volume(mut self, number: u32, volume: MemberVolume) -> Self {
        self.observed.volumes.insert(number, volume);
        self
    }

    pub(crate) fn edit_volume(mut self, number: u32, edit: impl FnOnce(&mut MemberVolume)) -> Self {
        edit(self.observed.volumes.entry(number).or_insert_with(empty));
        self
    }

    pub(crate) fn without_volume(mut self, number: u32) -> Self {
        self.observed.volumes.remove(&number);
        self
    }

    fn without_pods(self) -> Self {
        let numbers: Vec<u32> = self.observed.pods.keys().copied().collect();
        numbers.into_iter().fold(self, Cluster::without_pod)
    }
}

/// Three members, each with a marked volume.
fn durable() -> Cluster {
    (FIRST..=THIRD).fold(cluster(3), |all, number| all.volume(number, holding(CLUSTER_ID)))
}

fn returns(number: u32) -> Step {
    Step::CreatePod {
        number,
        data: PodData::Volume { initial: [FIRST, SECOND, THIRD].into(), marked: true },
    }
}

#[test]
fn a_healthy_cluster_on_volumes_is_not_changed() {
    assert_eq!(durable().step(), None);
    assert_eq!(durable().phase(), Phase::Running);
}

#[test]
fn a_member_whose_pod_is_gone_returns_on_its_volume_and_is_not_removed() {
    let gone = durable().without_pod(SECOND);
    assert_eq!(gone.step(), Some(returns(SECOND)));
    assert_eq!(gone.phase(), Phase::Healing);
}

#[test]
fn a_member_whose_pod_and_volume_are_gone_is_replaced() {
    let gone = durable().without_pod(SECOND).without_volume(SECOND);
    assert_eq!(gone.step(), Some(Step::RemoveMember { id: id(SECOND), number: SECOND }));
}

#[test]
fn no_pod_is_created_on_a_volume_that_is_being_deleted() {
    let leaving =
        durable().without_pod(SECOND).edit_volume(SECOND, |volume| volume.terminating = true);
    assert!(leaving.waits().contains("its volume is being deleted"));
    // A member that runs on such a volume is not changed.
    let runs = durable().edit_volume(SECOND, |volume| volume.terminating = true);
    assert_eq!(runs.step(), None);
}

#[test]
fn a_cluster_that_lost_all_pods_returns_on_its_volumes() {
    let mut gone = durable().no_quorum().without_pods();
    for number in [FIRST, SECOND, THIRD] {
        assert_eq!(gone.step(), Some(returns(number)));
        assert_eq!(gone.phase(), Phase::NoQuorum);
        gone = gone.pod_of_returned(number);
    }
    let waits = gone.waits();
    assert!(waits.contains("there is no quorum (2 of 3 members are needed)"), "{waits}");
}

impl Cluster {
    fn pod_of_returned(self, number: u32) -> Self {
        let pending = PodState::Pending("starting".into());
        self.seed(number, pending).edit_pod(number, |pod| pod.marked = true)
    }
}

#[test]
fn a_member_is_not_started_a_second_time_while_it_may_still_run() {
    let unreachable = durable().node_is(SECOND, NodeState::Away(recently())).without_pod(SECOND);
    assert!(unreachable.waits().contains("the node that ran it is not ready"));
    let unreachable = durable().no_quorum().without_pods();
    let away = |cluster: Cluster, number: u32| {
        cluster.edit_record(|record| {
            record.members.get_mut(&number).expect("a recorded member").node =
                NodeState::Away(recently());
        })
    };
    let unreachable = (FIRST..=THIRD).fold(unreachable, away);
    assert_eq!(unreachable.step(), None);
    let mut answers = durable().no_quorum().without_pods();
    answers.observed.still_running = [FIRST, SECOND, THIRD].into();
    assert_eq!(answers.step(), None);
}

#[test]
fn a_pod_on_a_node_that_is_gone_is_deleted_and_the_member_returns_elsewhere() {
    let gone = durable().node_is(SECOND, NodeState::Gone);
    assert_eq!(gone.step(), Some(Step::RecreatePod { number: SECOND, image: None }));
    let going = gone.terminating(SECOND);
    assert!(going.waits().contains("will return on its volume once its pod is gone"));
    // A member that answers is not deleted for the state of its node.
    let answers = durable().answering_on(SECOND, NodeState::Gone);
    assert!(!matches!(answers.step(), Some(Step::RecreatePod { .. } | Step::DeletePod { .. })));
}

#[test]
fn a_failed_pod_is_recreated_after_ten_seconds() {
    let failed = |since| durable().pod_is(SECOND, PodState::Failed(since));
    let recreated = Some(Step::RecreatePod { number: SECOND, image: None });
    assert_eq!(failed(ago(SignedDuration::from_secs(10))).step(), recreated);
    assert_eq!(failed(ago(SignedDuration::from_secs(9))).step(), None);
    let unreachable = failed(long_ago()).no_quorum();
    assert_eq!(unreachable.step(), recreated, "also without a quorum");
}

/// The pod waits for a volume whose only node has been away since this time.
fn far_from_its_volume(since: Timestamp) -> Cluster {
    durable()
        .edit_pod(SECOND, |pod| pod.state = PodState::Pending("no node".into()))
        .edit_volume(SECOND, |volume| volume.node_away = Some(NodeState::Away(since)))
}

#[test]
fn a_member_far_from_its_volume_has_the_usual_deadline() {
    let waits = far_from_its_volume(long_ago()).down(SECOND).out_since(SECOND, recently()).waits();
    assert!(waits.contains("on a node that is unavailable; it will be replaced at"), "{waits}");
}

#[test]
fn without_a_quorum_the_message_says_what_to_do_about_a_volume_on_a_missing_node() {
    let message = far_from_its_volume(long_ago()).no_quorum().waits();
    for expected in ["is unavailable", "orders-0005 (its volume", "#most-nodes-are-dead"] {
        assert!(message.contains(expected), "{expected}: {message}");
    }
}

#[test]
fn a_member_with_an_emptied_volume_is_replaced_while_others_hold_a_quorum() {
    let empty = durable().pod_is(SECOND, PodState::DataLost);
    assert_eq!(empty.step(), Some(Step::RemoveMember { id: id(SECOND), number: SECOND }));
}

#[test]
fn a_quorum_is_not_lost_while_the_volumes_exist() {
    let stored =
        Archive::Known { backups: Vec::new(), unusable: Vec::new(), order: OrderState::None };
    let mut unreachable = durable().no_quorum();
    unreachable.observed.archive = stored;
    let unreachable = [FIRST, SECOND]
        .into_iter()
        .fold(unreachable, |cluster, number| cluster.pod_state(number, PodState::DataLost));
    let waits = unreachable.waits();
    assert!(
        waits.contains("their volumes are empty")
            && waits.ends_with("put the data back, or follow docs/runbook.md#declare-data-lost"),
        "{waits}"
    );
    assert_eq!(unreachable.phase(), Phase::NoQuorum);
    let declared = unreachable.without_volume(FIRST).without_volume(SECOND);
    let message = declared.plan().message;
    assert!(
        message.starts_with("quorum is lost, and the recovery waits for orders-0006"),
        "{message}"
    );
}

#[test]
fn the_volume_of_a_removed_member_is_deleted_after_its_pod() {
    let removed = durable().volume(9, holding(CLUSTER_ID)).waiting(9);
    let removed = removed.edit_pod(9, |pod| pod.marked = true);
    assert_eq!(removed.step(), Some(Step::DeletePod { number: 9 }));
    let without = removed.without_pod(9);
    assert_eq!(without.step(), Some(Step::DeleteVolume { number: 9 }));
    let leaving = without.edit_volume(9, |volume| volume.terminating = true);
    assert_eq!(leaving.step(), None);
}

#[test]
fn no_volume_is_deleted_without_a_healthy_quorum() {
    let unused = durable().volume(9, holding(CLUSTER_ID));
    let down = unused.clone().down(FIRST).down(SECOND);
    assert!(!matches!(down.step(), Some(Step::DeleteVolume { .. })));
    let unreachable = unused.no_quorum();
    assert!(!matches!(unreachable.step(), Some(Step::DeleteVolume { .. })));
}

#[test]
fn no_pod_is_created_on_the_volume_of_an_earlier_cluster() {
    let before = durable().no_quorum().volume(1, holding(CLUSTER_ID + 1));
    assert_eq!(before.step(), None);
}

#[test]
fn a_member_s_volume_is_marked_as_soon_as_it_holds_data() {
    let unmarked = durable().edit_volume(SECOND, |volume| volume.holds = None);
    assert_eq!(unmarked.step(), Some(Step::MarkHasData { number: SECOND }));
    let gone = unmarked.without_pod(SECOND);
    assert_eq!(gone.step(), Some(Step::MarkHasData { number: SECOND }), "before it returns");
}

#[test]
fn without_a_status_a_volume_with_data_shows_that_the_cluster_served() {
    let lost = unserved().volume(0, holding(CLUSTER_ID));
    let served = Step::SaveRecord(planner::RecordChange::Served(CLUSTER_ID));
    assert_eq!(lost.step(), Some(served), "so that its member can return");
    assert_eq!(lost.volume(1, holding(CLUSTER_ID)).step(), None, "nothing starts empty");
    let mut never = unserved().volume(0, empty());
    assert_eq!(never.step(), Some(Step::DeleteVolume { number: 0 }));
    never.observed.volumes.clear();
    never.observed.record.next_number = 1;
    assert_eq!(never.step(), Some(Step::CreatePod { number: 1, data: PodData::Empty }));
}

#[test]
fn without_a_quorum_the_cluster_on_the_only_volume_is_recorded_before_any_recovery() {
    let lost = cluster(1).volume(FIRST, holding(CLUSTER_ID)).no_quorum();
    let lost = lost.archive(vec![crate::archive::backup("b-1", 700, 90)]);
    let unrecorded = lost.edit_record(|record| record.cluster_id = None);
    let served = Some(Step::SaveRecord(RecordChange::Served(CLUSTER_ID)));
    assert_ne!(unrecorded.step(), served, "its pod may still answer");
    let alone = unrecorded.without_pods();
    assert_eq!(alone.step(), served);
    assert_ne!(alone.edit_volume(FIRST, |volume| volume.terminating = true).step(), served);
}

#[test]
fn no_number_of_a_volume_is_used_again() {
    let growing = durable().size(5).volume(9, holding(CLUSTER_ID)).edit_volume(9, |volume| {
        volume.terminating = true;
    });
    let Some(Step::CreatePod { number, data: PodData::Members { .. } }) = growing.step() else {
        panic!("it does not grow")
    };
    assert_eq!(number, 10);
}

#[test]
fn a_survivor_returns_on_its_volume_before_a_backup_is_restored() {
    let mut lost =
        durable().no_quorum().without_pods().without_volume(FIRST).without_volume(SECOND);
    lost.observed.archive =
        Archive::Known { backups: Vec::new(), unusable: Vec::new(), order: OrderState::None };
    assert_eq!(lost.observed.membership, Membership::Unknown);
    assert_eq!(lost.step(), Some(returns(THIRD)));
    let unreachable = lost.pod_of_returned(THIRD);
    assert!(
        unreachable.waits().contains("the recovery waits for orders-0006"),
        "{}",
        unreachable.waits()
    );
}

#[test]
fn a_marked_volume_identifies_the_first_member_after_a_crash() {
    let mut first = cluster(1).volume(FIRST, holding(CLUSTER_ID));
    first = first.edit_pod(FIRST, |pod| pod.marked = false);
    first.observed.record.served = false;
    first.observed.record.cluster_id = None;
    assert_eq!(first.step(), Some(Step::SaveRecord(RecordChange::Served(CLUSTER_ID))));
    let other = first.edit_volume(FIRST, |volume| volume.holds = Some(CLUSTER_ID + 1));
    assert_eq!(other.step(), None, "it is another cluster's volume");
}
