//! Databases that are mostly free, or full, and members whose data differs from the others'.

use jiff::{SignedDuration, Timestamp};
use planner::{
    Alarm, AlarmKind, AutoCompaction, Database, FailedTask, Image, MaintenanceTask, MemberRevision,
    NodeState, Phase, PodState, Requeue, RunningTask, Step,
};

use crate::builder::{Cluster, FIRST, ago, cluster, id, now};

const SECOND: u32 = FIRST + 1;
const THIRD: u32 = FIRST + 2;
const QUOTA: u64 = 2_000_000_000;

/// All members have caught up, and a tenth of the quota is in use.
fn healthy(members: u32) -> Cluster {
    let mut cluster = cluster(members);
    let version: planner::version::Version = "3.6.16".parse().unwrap();
    let configured = Image { reference: "r.test/etcd:v3.6.16".into(), version: version.clone() };
    let reported = Some(version.clone());
    let revision = MemberRevision {
        image: configured,
        reports: reported,
        storage_version: None,
        lag: Some(3),
        change: None,
        pull: None,
        template: None,
        must_recreate: false,
        unschedulable: None,
        failure: None,
    };
    cluster.observed.record.version = Some(version);
    cluster.observed.space.revision = 5_000;
    for number in FIRST..FIRST + members {
        cluster.observed.revisions.insert(number, revision.clone());
        cluster = cluster.database(number, 10, 10);
    }
    cluster
}

impl Cluster {
    /// Sets the size of the database and how much of it is in use, both in percent of the quota.
    fn database(mut self, number: u32, size: u64, in_use: u64) -> Self {
        let [size, in_use] = [size, in_use].map(|percent| QUOTA / 100 * percent);
        let database = Database { size, in_use, quota: QUOTA, defragmented: None };
        self.observed.space.databases.insert(number, database);
        self
    }

    fn alarm(mut self, member: u64, kind: AlarmKind) -> Self {
        self.observed.space.alarms.insert(Alarm { member, kind });
        self
    }

    fn compacts(mut self, auto_compaction: AutoCompaction) -> Self {
        self.desired.auto_compaction = auto_compaction;
        self
    }

    fn defragmented(mut self, number: u32, at: Timestamp) -> Self {
        self.observed.space.databases.get_mut(&number).unwrap().defragmented = Some(at);
        self
    }

    pub(crate) fn defragmenting(mut self, number: u32) -> Self {
        let since = ago(SignedDuration::from_secs(9));
        self.observed.space.running =
            Some(RunningTask { task: MaintenanceTask::Defragment { number }, since });
        self.down(number)
    }

    fn failed(mut self, times: u32, at: Timestamp) -> Self {
        let (task, why) =
            (MaintenanceTask::Defragment { number: SECOND }, "no space left on device".into());
        self.observed.space.failure = Some(FailedTask { task, at, times, why });
        self
    }
}

/// All three databases have 99 % of the quota, and this much of it is in use.
fn full(in_use: u64) -> Cluster {
    let full = |cluster: Cluster, number| cluster.database(number, 99, in_use);
    (FIRST..FIRST + 3).fold(healthy(3), full).alarm(id(SECOND), AlarmKind::NoSpace)
}

fn no_space(number: u32) -> Step {
    Step::ClearAlarm(Alarm { member: id(number), kind: AlarmKind::NoSpace })
}

#[test]
fn only_a_database_that_is_mostly_free_is_defragmented() {
    for (size, in_use, step) in [
        (50, 27, Some(Step::Defragment { number: THIRD })),
        (50, 28, None),
        // This is less than 100 MB.
        (4, 0, None),
        (5, 0, Some(Step::Defragment { number: THIRD })),
    ] {
        assert_eq!(healthy(3).database(THIRD, size, in_use).step(), step, "{size} {in_use}");
    }
}

fn running(mut cluster: Cluster, version: &str) -> Cluster {
    for revision in cluster.observed.revisions.values_mut() {
        revision.reports = Some(version.parse().unwrap());
    }
    cluster
}

/// etcd before 3.5.23 and 3.6.5 loses data if it receives a snapshot while it is defragmented.
#[test]
fn versions_that_can_lose_data_are_not_defragmented_and_the_message_names_a_fixed_one() {
    let fragmented = healthy(3).database(THIRD, 50, 5);
    for (version, fix) in [("3.5.11", "3.5.23"), ("3.5.22", "3.5.23"), ("3.6.4", "3.6.5")] {
        let plan = running(fragmented.clone(), version).plan();
        assert_eq!((plan.step, plan.phase), (None, Phase::Running), "{version}");
        for words in ["90 % of the database of orders-0006", version, fix, "spec.version"] {
            assert!(plan.message.contains(words), "{words}: {}", plan.message);
        }
    }
    for version in ["3.5.23", "3.6.5", "3.7.0"] {
        let step = running(fragmented.clone(), version).step();
        assert_eq!(step, Some(Step::Defragment { number: THIRD }), "{version}");
    }
    let message = running(healthy(3), "3.6.4").waits();
    assert!(!message.contains("spec.version"), "there is nothing to gain: {message}");
}

#[test]
fn a_full_database_of_such_a_version_is_not_defragmented_either() {
    let message = running(full(40), "3.6.4").waits();
    for words in ["3.6.4", "spec.etcd.quotaBackendBytes", "3.6.5 or later"] {
        assert!(message.contains(words), "{words}: {message}");
    }
    let mut fixed = running(full(40), "3.6.5");
    assert_eq!(fixed.step(), Some(Step::Defragment { number: SECOND }));
    fixed.observed.revisions.get_mut(&SECOND).unwrap().lag = Some(501);
    assert_eq!(fixed.step(), None);
}

#[test]
fn followers_are_defragmented_first_and_the_leader_after_it_moved_its_leadership() {
    let fragmented = |cluster: Cluster, number| cluster.database(number, 50, 5);
    let all = (FIRST..FIRST + 3).fold(healthy(3), fragmented);
    assert_eq!(all.step(), Some(Step::Defragment { number: SECOND }));
    let leader = healthy(3).database(FIRST, 50, 5);
    assert_eq!(leader.step(), Some(Step::MoveLeader { to: id(SECOND), number: SECOND }));
    assert_eq!(leader.leader(SECOND).step(), Some(Step::Defragment { number: FIRST }));
}

#[test]
fn no_member_is_defragmented_while_another_is_unhealthy_or_a_task_is_running() {
    let fragmented = healthy(3).database(THIRD, 50, 5);
    assert_eq!(fragmented.step(), Some(Step::Defragment { number: THIRD }));
    let mut behind = fragmented.clone();
    behind.observed.revisions.get_mut(&SECOND).unwrap().lag = Some(501);
    let mut compacting = fragmented.clone();
    let task = MaintenanceTask::Compact { revision: 9 };
    compacting.observed.space.running = Some(RunningTask { task, since: now() });
    for busy in [
        fragmented.clone().down(SECOND),
        fragmented.clone().terminating(SECOND),
        fragmented.clone().answering_on(SECOND, NodeState::Away(now())),
        fragmented.clone().leader_unknown(),
        fragmented.clone().defragmenting(SECOND),
        behind,
        compacting,
    ] {
        assert_eq!(busy.step(), None, "{busy:?}");
    }
    let joining = fragmented.size(4).unstarted(7).step();
    assert!(!matches!(joining, Some(Step::Defragment { .. })), "{joining:?}");
}

/// Clients would have no member to talk to meanwhile, and etcd uses the free space again.
#[test]
fn the_only_member_is_defragmented_only_when_it_is_full() {
    let fragmented = healthy(1).database(FIRST, 99, 5);
    assert_eq!(fragmented.step(), None);
    let full = fragmented.alarm(id(FIRST), AlarmKind::NoSpace);
    assert_eq!(full.step(), Some(Step::Defragment { number: FIRST }));
}

#[test]
fn a_member_is_defragmented_at_most_once_an_hour() {
    let fragmented = healthy(3).database(THIRD, 50, 5);
    let minutes_ago = |minutes| ago(SignedDuration::from_mins(minutes));
    assert_eq!(fragmented.clone().defragmented(THIRD, minutes_ago(59)).step(), None);
    assert!(fragmented.defragmented(THIRD, minutes_ago(60)).step().is_some());
}

#[test]
fn while_a_member_is_defragmented_the_cluster_runs_and_says_so() {
    let plan = healthy(3).defragmenting(THIRD).plan();
    assert_eq!((plan.phase, plan.requeue), (Phase::Running, Requeue::Soon));
    assert!(plan.message.contains("defragmenting orders-0006 since"), "{}", plan.message);
    let another_is_down = healthy(3).defragmenting(THIRD).down(SECOND);
    assert_eq!(another_is_down.phase(), Phase::Healing);
    let only = healthy(1).defragmenting(FIRST).no_quorum().waits();
    assert!(only.contains("orders-0004 (it is being defragmented"), "{only}");
}

#[test]
fn a_failed_task_is_retried_with_backoff() {
    let fragmented = healthy(3).database(SECOND, 50, 5);
    for (times, minutes) in [(1, 10), (2, 20), (4, 80), (99, 1280)] {
        let ago = |minutes| ago(SignedDuration::from_mins(minutes));
        let message = fragmented.clone().failed(times, ago(minutes - 1)).waits();
        let said = message.contains("defragmenting orders-0005 failed: no space left on device");
        assert!(said && message.contains("it will be retried at"), "{message}");
        assert!(fragmented.clone().failed(times, ago(minutes)).step().is_some(), "{times}");
    }
}

#[test]
fn a_full_database_is_compacted_as_far_as_auto_compaction_goes() {
    let compacted = |cluster: Cluster| match cluster.step() {
        Some(Step::Compact { revision }) => Some(revision),
        _ => None,
    };
    assert_eq!(compacted(full(40)), None);
    let by_revisions = full(40).compacts(AutoCompaction::Revision(1_000));
    assert_eq!(compacted(by_revisions.clone()), Some(4_000));
    assert_eq!(compacted(full(40).compacts(AutoCompaction::Revision(5_000))), None);
    let mut by_time = full(40).compacts(AutoCompaction::Periodic(SignedDuration::from_hours(1)));
    assert_eq!(compacted(by_time.clone()), None);
    by_time.observed.space.past = Some(3_210);
    assert_eq!(compacted(by_time), Some(3_210));
    // It is compacted once, and again after a while if there is more to compact.
    for (last, seconds, again) in
        [(4_000, 999, None), (3_990, 299, None), (3_990, 300, Some(4_000))]
    {
        let mut before = by_revisions.clone();
        before.observed.space.compacted = Some((last, ago(SignedDuration::from_secs(seconds))));
        assert_eq!(compacted(before), again, "{last} {seconds}");
    }
}

#[test]
fn a_full_cluster_is_defragmented_member_by_member_and_then_its_alarm_is_cleared() {
    let full = full(40);
    assert_eq!(full.step(), Some(Step::Defragment { number: SECOND }));
    let second = full.database(SECOND, 40, 40);
    assert_eq!(second.step(), Some(Step::Defragment { number: THIRD }));
    let third = second.database(THIRD, 40, 40);
    assert_eq!(third.step(), Some(Step::MoveLeader { to: id(SECOND), number: SECOND }));
    let led = third.leader(SECOND);
    assert_eq!(led.step(), Some(Step::Defragment { number: FIRST }));
    assert_eq!(led.database(FIRST, 40, 40).step(), Some(no_space(SECOND)));
}

#[test]
fn an_alarm_is_cleared_only_when_there_is_enough_free_space() {
    assert_eq!(full(40).database(SECOND, 90, 90).step(), Some(Step::Defragment { number: THIRD }));
    let room = |percent| {
        let at = |cluster: Cluster, number| cluster.database(number, percent, percent);
        (FIRST..FIRST + 3).fold(full(99), at)
    };
    assert_eq!(room(90).step(), Some(no_space(SECOND)));
    let mut unseen = room(90);
    unseen.observed.space.databases.remove(&THIRD);
    assert_eq!(unseen.step(), None, "its size is unknown");
    let done = |cluster: Cluster, number| cluster.defragmented(number, now());
    assert_eq!((FIRST..FIRST + 3).fold(room(91), done).step(), None);
}

#[test]
fn a_database_that_defragmentation_does_not_shrink_is_reported() {
    let full = full(97).compacts(AutoCompaction::Periodic(SignedDuration::from_hours(1)));
    let minutes = |minutes| ago(SignedDuration::from_mins(minutes));
    let done = |cluster: Cluster, number| cluster.defragmented(number, minutes(59));
    let stuck = (FIRST..FIRST + 3).fold(full, done);
    let plan = stuck.plan();
    assert_eq!(plan.step, None);
    for words in ["97 % of the quota of orders-0004", "delete keys", "1h", "quotaBackendBytes"] {
        assert!(plan.message.contains(words), "{words}: {}", plan.message);
    }
    // Compacted space counts as in use until the next write, and a full database takes none.
    let mut compacted = stuck.clone();
    compacted.observed.space.compacted = Some((9, minutes(58)));
    assert_eq!(compacted.step(), Some(Step::Defragment { number: SECOND }));
    let done = |cluster: Cluster, number| cluster.defragmented(number, minutes(60));
    assert!((FIRST..FIRST + 3).fold(stuck, done).step().is_some());
}

/// A third member that is unschedulable must not keep the others full.
#[test]
fn a_full_cluster_is_defragmented_although_a_member_is_missing() {
    let two = full(40).size(4).waiting(7).edit_pod(7, |pod| {
        pod.published = false;
        pod.state = PodState::Pending("no node is left".into());
    });
    assert_eq!(two.step(), Some(Step::Defragment { number: SECOND }));
}

#[test]
fn a_member_whose_data_differs_is_replaced_while_the_others_hold_a_healthy_quorum() {
    let corrupt = |cluster: Cluster, number| cluster.alarm(id(number), AlarmKind::Corrupt);
    let removal = Some(Step::RemoveMember { id: id(THIRD), number: THIRD });
    let third = corrupt(healthy(3), THIRD);
    assert_eq!(third.clone().pod_is(THIRD, PodState::Corrupt).step(), removal);
    // The member does not return on its data, whatever happened to its pod.
    assert_eq!(third.clone().without_pod(THIRD).step(), removal);
    let leader = third.clone().leader(THIRD).pod_is(THIRD, PodState::Corrupt);
    assert_eq!(leader.step(), Some(Step::MoveLeader { to: id(FIRST), number: FIRST }));
    let bad = |cluster: Cluster, number| corrupt(cluster, number).pod_is(number, PodState::Corrupt);
    for kept in
        [bad(bad(healthy(3), SECOND), THIRD), bad(healthy(2), SECOND), bad(healthy(1), FIRST)]
    {
        assert_eq!(kept.step(), None, "{kept:?}");
    }
}

/// The alarm names one of two members that differ, and either may be right.
#[test]
fn no_member_is_replaced_while_no_majority_has_the_same_data() {
    let mut disputed = healthy(3).alarm(id(THIRD), AlarmKind::Corrupt);
    disputed.observed.space.is_disputed = true;
    let plan = disputed.plan();
    assert_eq!(plan.step, None);
    assert!(plan.message.contains("no majority agrees"), "{}", plan.message);
}

#[test]
fn the_alarm_of_a_removed_member_is_cleared_before_another_joins() {
    let replaced = healthy(2).size(3).alarm(id(THIRD), AlarmKind::Corrupt);
    let clear = Step::ClearAlarm(Alarm { member: id(THIRD), kind: AlarmKind::Corrupt });
    assert_eq!(replaced.step(), Some(clear));
    // An alarm without a member does not say whose data is wrong. It is not cleared.
    assert_eq!(healthy(3).alarm(0, AlarmKind::Corrupt).step(), None);
}
