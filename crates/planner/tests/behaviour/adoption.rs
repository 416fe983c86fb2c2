//! A new Cluster takes over a running etcd cluster.

use std::collections::BTreeMap;

use planner::{
    Member, MemberRevision, Members, Membership, OldMembers, Phase, PodData, PodState,
    RecordChange, RunningCluster, Step,
};

use crate::builder::{CLUSTER_ID, Cluster, FIRST, cluster, id, long_ago, now, unserved};

/// The etcd member IDs of the old members start here.
const OLD: u64 = 0xa0;

fn names(old: u64) -> BTreeMap<u64, String> {
    (0..old).map(|it| (OLD + it, format!("etcd-{it}"))).collect()
}

fn running() -> RunningCluster {
    let version = "3.5.21".parse().unwrap();
    RunningCluster { cluster_id: CLUSTER_ID, version, members: names(3) }
}

/// A new cluster whose spec names a running one.
fn adopting() -> Cluster {
    let mut cluster = unserved();
    cluster.desired.adopts = Some(OldMembers::Leave);
    cluster
}

/// New members that have caught up, beside three old ones. An old one leads.
fn beside(new: u32) -> Cluster {
    let mut cluster = cluster(new).size(3);
    cluster.desired.adopts = Some(OldMembers::Leave);
    cluster.observed.record.old_members = names(3);
    cluster.observed.record.reached_size = 0;
    let members = members(&mut cluster);
    for id in OLD..OLD + 3 {
        let (started, healthy) = (true, true);
        members.members.push(Member { id, number: None, started, learner: false, healthy });
    }
    members.leader = Some(OLD);
    let image = planner::Image {
        reference: "r.test/etcd:v3.5.21".into(),
        version: "3.5.21".parse().unwrap(),
    };
    for number in FIRST..FIRST + new {
        let revision = MemberRevision {
            reports: Some(image.version.clone()),
            image: image.clone(),
            lag: Some(0),
            storage_version: None,
            change: None,
            pull: None,
            template: None,
            must_recreate: false,
            unschedulable: None,
            failure: None,
        };
        cluster.observed.revisions.insert(number, revision);
    }
    cluster
}

fn members(cluster: &mut Cluster) -> &mut Members {
    match &mut cluster.observed.membership {
        Membership::Known(members) => members,
        Membership::Unknown => panic!("this cluster has no membership to change"),
    }
}

fn led_by(mut cluster: Cluster, leader: u64) -> Cluster {
    members(&mut cluster).leader = Some(leader);
    cluster
}

#[test]
fn nothing_starts_before_the_running_cluster_is_recorded() {
    let mut cluster = adopting();
    assert_eq!(cluster.step(), None);
    cluster.running = Some(Ok(running()));
    assert_eq!(cluster.step(), Some(Step::SaveRecord(RecordChange::Adoption(running()))));
}

#[test]
fn a_running_cluster_that_does_not_fit_is_left_alone_and_the_status_says_why() {
    let mut cluster = adopting();
    cluster.running = Some(Err("etcd-2 runs 3.4.27".into()));
    assert!(cluster.waits().contains("etcd-2 runs 3.4.27"));
    assert_eq!(cluster.phase(), Phase::Failed);
}

#[test]
fn new_members_join_beside_the_old_ones() {
    let cluster = beside(0);
    let first = cluster.step();
    let Some(Step::CreatePod { data: PodData::Members { initial, .. }, .. }) = first else {
        panic!("{first:?}")
    };
    assert_eq!(initial.len(), 1, "the operator adds the old ones");
    assert_eq!(cluster.phase(), Phase::Creating);
    let next = FIRST + 1;
    assert_eq!(beside(1).waiting(next).step(), Some(Step::AddLearner { number: next }));
    let learner = beside(2).learner(9);
    assert_eq!(learner.step(), Some(Step::PromoteLearner { id: id(9), number: 9 }));
}

#[test]
fn leadership_moves_before_the_first_old_member_leaves() {
    let step = Some(Step::MoveLeader { to: id(FIRST), number: FIRST });
    assert_eq!(beside(3).step(), step);
    let led = led_by(beside(3), id(FIRST));
    assert_eq!(led.step(), Some(Step::RemoveOldMember { id: OLD }));
}

#[test]
fn an_old_member_that_is_down_leaves_first() {
    let mut cluster = led_by(beside(3), id(FIRST));
    let last = members(&mut cluster).members.last_mut().unwrap();
    last.healthy = false;
    let id = last.id;
    assert_eq!(cluster.step(), Some(Step::RemoveOldMember { id }));
}

#[test]
fn no_old_member_leaves_while_a_new_one_is_down_or_behind() {
    let down = led_by(beside(3), id(FIRST)).down(FIRST + 1);
    assert_eq!(down.step(), None);
    let mut behind = led_by(beside(3), id(FIRST));
    behind.observed.revisions.get_mut(&(FIRST + 2)).unwrap().lag = Some(100_000);
    assert_eq!(behind.step(), None);
}

#[test]
fn the_old_members_stay_until_a_person_has_looked() {
    let mut cluster = beside(3);
    cluster.desired.adopts = Some(OldMembers::Stay);
    let message = cluster.waits();
    for words in ["once your clients have moved", "kubectl etcd resolve", "to remove the old ones"]
    {
        assert!(message.contains(words), "{message}");
    }
}

/// As many new members as the spec asks for, beside three old ones that stay.
fn staying(new: u32) -> Cluster {
    let mut cluster = beside(new).size(usize::try_from(new).unwrap());
    cluster.desired.adopts = Some(OldMembers::Stay);
    cluster
}

#[test]
fn the_status_says_while_the_old_members_are_needed_for_a_quorum() {
    let needed = "the old members are needed for a quorum";
    let half = staying(3).waits();
    for words in [needed, "keep them running", "spec.size above 3"] {
        assert!(half.contains(words), "{half}");
    }
    let majority = staying(4).waits();
    assert!(!majority.contains(needed), "{majority}");
    let one_down = staying(4).down(FIRST + 1).waits();
    assert!(
        one_down.contains(needed) && one_down.starts_with("orders-0005: it is not responding"),
        "{one_down}"
    );
}

#[test]
fn the_status_asks_to_stop_the_old_members_only_if_the_new_ones_have_a_quorum() {
    for (new, may_stop) in [(3, false), (4, true)] {
        let mut cluster = led_by(staying(new), id(FIRST));
        let message = cluster.waits();
        assert_eq!(message.contains("stop the old members, and then run"), may_stop, "{message}");

        members(&mut cluster).members.last_mut().unwrap().healthy = false;
        let message = cluster.waits();
        assert_eq!(message.contains("does not answer: start it again"), !may_stop, "{message}");
        assert_eq!(message.contains("to remove the old ones"), may_stop, "{message}");
    }
}

#[test]
fn deleted_old_members_are_no_way_back_and_a_new_majority_removes_them() {
    let mut cluster = led_by(staying(4), id(FIRST));
    for member in &mut members(&mut cluster).members {
        member.healthy = member.number.is_some();
    }
    let message = cluster.waits();
    assert!(message.contains("kubectl etcd resolve"), "{message}");
    assert!(!message.contains("delete this Cluster"), "{message}");
    cluster.desired.adopts = Some(OldMembers::Leave);
    assert_eq!(cluster.step(), Some(Step::RemoveOldMember { id: OLD }));
}

/// Otherwise a member that nobody asked to remove would go.
#[test]
fn without_the_spec_they_are_unmanaged_members() {
    let mut cluster = led_by(beside(3), id(FIRST));
    cluster.desired.adopts = None;
    assert!(cluster.waits().contains("`kubectl etcd ctl orders -n prod -- member remove a0`"));
}

#[test]
fn the_adoption_is_over_when_only_new_members_are_left() {
    let mut cluster = led_by(beside(3), id(FIRST));
    members(&mut cluster).members.retain(|member| member.number.is_some());
    assert_eq!(cluster.step(), Some(Step::SaveRecord(RecordChange::AdoptionFinished)));
    cluster.observed.record.old_members.clear();
    assert_eq!((cluster.step(), cluster.phase()), (None, Phase::Running));
}

/// A chart may remove and add its members when they restart.
#[test]
fn an_old_member_with_another_id_is_removed_too_and_does_not_count_for_the_size() {
    let rejoined = |new| {
        let mut cluster = led_by(beside(new), OLD + 9);
        members(&mut cluster).members.last_mut().unwrap().id = OLD + 9;
        cluster.size(1)
    };
    assert!(matches!(rejoined(0).step(), Some(Step::CreatePod { .. })));
    let step = Some(Step::MoveLeader { to: id(FIRST), number: FIRST });
    assert_eq!(rejoined(1).step(), step);
}

/// An etcd without a volume that starts empty has the same IDs as before.
#[test]
fn new_members_keep_their_data_although_old_ones_do_not_list_them() {
    let mut cluster = led_by(beside(1), OLD);
    members(&mut cluster).members.retain(|member| member.number.is_none());
    let deletes = matches!(cluster.step(), Some(Step::DeletePod { .. }));
    assert!(!deletes, "{:?}", cluster.plan());
}

#[test]
fn without_a_quorum_the_old_members_have_to_come_back() {
    let cluster = beside(1).no_quorum().edit_record(|record| {
        record.unmanaged = (OLD..OLD + 3).map(|id| (id, true)).collect();
    });
    let message = cluster.waits();
    assert!(message.contains("start the old members") && message.contains("etcd-2"), "{message}");
}

/// The old members would lose their quorum.
#[test]
fn a_cluster_does_not_hibernate_beside_old_members() {
    let mut cluster = beside(3);
    cluster.desired.adopts = Some(OldMembers::Stay);
    cluster.desired.hibernated = true;
    let message = cluster.waits();
    assert!(message.contains("spec.hibernated is waiting: the adopted etcd"), "{message}");
}

#[test]
fn a_learner_that_gets_no_data_names_what_old_members_must_resolve() {
    let message = |cluster: Cluster, since| {
        let running = PodState::Running { ready: false, restarts: 0, since };
        cluster.unstarted(FIRST + 2).pod_state(FIRST + 2, running).waits()
    };
    let stuck = message(beside(2), long_ago());
    assert!(stuck.contains(".svc and reach its port 2380") && stuck.contains("Copy"), "{stuck}");
    for usual in [message(beside(2), now()), message(cluster(2).size(3), long_ago())] {
        assert!(usual.contains("to start") && !usual.contains("resolve"), "{usual}");
    }
}

#[test]
fn a_surplus_member_that_shuts_down_is_removed_although_an_old_member_is_down() {
    let number = FIRST + 1;
    let mut cluster = led_by(beside(3), id(FIRST)).size(1).shutting_down(number);
    cluster.observed.record.old_members = names(1);
    let all = &mut members(&mut cluster).members;
    all.retain(|member| member.number.is_some() || member.id == OLD);
    all.last_mut().unwrap().healthy = false;
    assert_eq!(cluster.step(), Some(Step::RemoveMember { id: id(number), number }));
}

#[test]
fn an_old_member_that_is_down_is_named_while_etcd_may_refuse_a_learner() {
    let mut cluster = beside(1).waiting(FIRST + 1);
    members(&mut cluster).members.last_mut().unwrap().healthy = false;
    let plan = cluster.plan();
    assert_eq!(plan.step, Some(Step::AddLearner { number: FIRST + 1 }));
    assert!(plan.message.contains("does not answer: start it again"), "{}", plan.message);
}

#[test]
fn a_pod_that_never_finishes_terminating_does_not_keep_the_old_members() {
    let with_leftover = beside(3).waiting(9).terminating(9);
    assert_eq!(with_leftover.step(), Some(Step::MoveLeader { to: id(FIRST), number: FIRST }));
}
