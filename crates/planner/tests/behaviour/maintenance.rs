//! Databases that are mostly free, or full, and members whose data differs from the others'.

use jiff::{SignedDuration, Timestamp};
use planner::{
    Alarm, AlarmKind, AutoCompaction, Database, FailedTask, Image, MaintenanceTask, MemberRevision,
    NodeState, Phase, PodState, Requeue, RunningTask, Step, Subject, Usage,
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

    /// The keys were just measured, and take this much of the quota, in percent.
    fn live(mut self, percent: u64) -> Self {
        let (revision, live) = (self.observed.space.revision, QUOTA / 100 * percent);
        self.observed.space.usage = Some(Usage { oldest: 700, revision, live, at: now() });
        self
    }

    fn answered(mut self) -> Self {
        self.observed.space.approved = Some(self.question().approval);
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
    let all = vec![
        fragmented.clone().down(SECOND),
        fragmented.clone().terminating(SECOND),
        fragmented.clone().answering_on(SECOND, NodeState::Away(now())),
        fragmented.clone().leader_unknown(),
        fragmented.clone().defragmenting(SECOND),
        behind,
        compacting,
    ];
    for busy in all {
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
    let full = full(97).live(96);
    let minutes = |minutes| ago(SignedDuration::from_mins(minutes));
    let done = |cluster: Cluster, number| cluster.defragmented(number, minutes(59));
    let stuck = (FIRST..FIRST + 3).fold(full, done);
    let plan = stuck.plan();
    assert_eq!((plan.step, plan.question), (None, None));
    for words in ["96 % of the quota", "delete keys", "quotaBackendBytes"] {
        assert!(plan.message.contains(words), "{words}: {}", plan.message);
    }
    // Compacted space counts as in use until the next write, and a full database takes none.
    let mut compacted = stuck.clone();
    compacted.observed.space.compacted = Some((9, minutes(58)));
    assert_eq!(compacted.step(), Some(Step::Defragment { number: SECOND }));
    let done = |cluster: Cluster, number| cluster.defragmented(number, minutes(60));
    assert!((FIRST..FIRST + 3).fold(stuck, done).step().is_some());
}

/// Defragmenting has not helped.
fn still_full() -> Cluster {
    let done =
        |cluster: Cluster, number| cluster.defragmented(number, ago(SignedDuration::from_secs(9)));
    (FIRST..FIRST + 3).fold(full(99), done)
}

const COMPACT: Option<Step> = Some(Step::Compact { revision: 5_000 });

#[test]
fn one_answer_compacts_and_defragments_a_database_that_is_full_of_old_revisions() {
    let hourly = AutoCompaction::Periodic(SignedDuration::from_hours(1));
    for setting in [AutoCompaction::Off, hourly, AutoCompaction::Revision(9_000)] {
        let full = still_full().compacts(setting).live(5);
        let (message, question) = (full.waits(), full.question());
        assert!(!message.contains("delete"), "{message}");
        assert_eq!(question.subject, Subject::Compaction);
        assert!(question.gives_up.contains("revisions 700 to 4999"), "{question:?}");
        let mut answered = full.answered();
        assert_eq!(answered.step(), COMPACT);
        answered.observed.space.compacted = Some((5_000, now()));
        assert_eq!(answered.step(), Some(Step::Defragment { number: SECOND }));
    }
}

#[test]
fn a_compaction_is_offered_only_if_it_makes_room_and_nothing_less_does() {
    assert!(still_full().live(85).plan().question.is_some());
    let mut compacted = still_full().live(5);
    compacted.observed.space.usage.as_mut().unwrap().oldest = 5_000;
    assert_eq!(still_full().plan().question, None);
    assert_eq!(still_full().waits(), "measuring whether a compaction would make room");
    for (cluster, helps_to_delete) in [(compacted, false), (still_full().live(86), true)] {
        let message = cluster.waits();
        assert_eq!(cluster.plan().question, None, "{message}");
        assert!(message.contains("spec.etcd.quotaBackendBytes"), "{message}");
        assert_eq!(message.contains("delete keys"), helps_to_delete, "{message}");
    }
    let mut has_room = still_full().live(5);
    has_room.observed.space.alarms.clear();
    for cluster in [
        has_room,
        full(99).live(5),
        running(full(99), "3.6.4").live(5),
        still_full().live(5).compacts(AutoCompaction::Revision(10)),
        still_full().live(5).down(THIRD),
    ] {
        assert_eq!(cluster.plan().question, None, "{cluster:?}");
    }
}

#[test]
fn an_answer_that_stays_approves_no_later_compaction() {
    let mut again = still_full().live(5).answered();
    again.observed.space.revision = 9_000;
    let again = again.live(5);
    assert_eq!(again.step(), None);
    assert_eq!(again.answered().step(), Some(Step::Compact { revision: 9_000 }));
}

#[test]
fn the_question_says_whether_the_store_has_the_revisions() {
    for (stored, words) in
        [(0, "no backup"), (4_999, "lacks those after 4999"), (5_000, "can still be restored")]
    {
        let mut full = still_full().live(5);
        full.observed.space.stored = stored;
        assert!(full.question().gives_up.contains(words), "{:?}", full.question());
        assert_eq!(full.answered().step(), COMPACT);
    }
}

#[test]
fn an_approved_compaction_waits_for_the_change_log_and_asks_again_if_that_fails() {
    let mut logging = still_full().live(5);
    (logging.observed.space.stored, logging.observed.space.is_logging) = (4_000, true);
    assert!(logging.question().gives_up.contains("can still be restored"));
    let waiting = logging.answered();
    assert!(waiting.waits().contains("change log"), "{}", waiting.waits());
    assert_eq!(waiting.plan().question, None);
    let [mut stored, mut failed, mut stuck] = [(); 3].map(|()| waiting.clone());
    stored.observed.space.stored = 5_000;
    assert_eq!(stored.step(), COMPACT);
    failed.observed.space.is_logging = false;
    stuck.observed.space.usage.as_mut().unwrap().at = ago(SignedDuration::from_mins(3));
    for behind in [failed, stuck] {
        assert_eq!(behind.step(), None);
        assert!(behind.question().gives_up.contains("lacks those after 4000"));
        assert_eq!(behind.answered().step(), COMPACT);
    }
}

#[test]
fn an_etcd_with_room_keeps_its_alarm_during_a_freeze() {
    let healing = healthy(3).alarm(id(SECOND), AlarmKind::NoSpace).down(THIRD);
    let saving = healing.hibernated(true).recorded(false, None).sidecar_is_unreachable();
    assert_eq!(saving.step(), Some(no_space(SECOND)));
    assert_eq!(saving.frozen(&[FIRST, SECOND, THIRD]).step(), None);
}

#[test]
fn neither_a_failed_task_nor_a_member_that_is_down_keeps_an_alarm_once_there_is_room() {
    let with_room = healthy(3).alarm(id(THIRD), AlarmKind::NoSpace);
    assert_eq!(with_room.clone().failed(5, now()).step(), Some(no_space(THIRD)));
    let mut down = with_room.down(THIRD);
    down.observed.space.databases.remove(&THIRD);
    assert_eq!(down.step(), Some(no_space(THIRD)));
    assert_eq!(down.database(FIRST, 99, 5).step(), None, "no defragmentation risks the quorum");
}

#[test]
fn a_full_cluster_does_not_wait_for_a_learner_that_is_down() {
    let stuck = |cluster: Cluster| cluster.size(4).unstarted(7).database(7, 99, 99);
    assert_eq!(stuck(full(40)).step(), Some(Step::Defragment { number: SECOND }));
    assert_eq!(stuck(still_full().live(5)).answered().step(), COMPACT);
    let with_room = healthy(3).alarm(id(SECOND), AlarmKind::NoSpace);
    assert_eq!(stuck(with_room).step(), Some(no_space(SECOND)));
    let back = full(40).size(4).learner(7);
    assert!(matches!(back.step(), Some(Step::PromoteLearner { .. })));
    let mut busy = back;
    let task = MaintenanceTask::Defragment { number: SECOND };
    busy.observed.space.running = Some(RunningTask { task, since: now() });
    assert_eq!(busy.step(), None, "only one voter changes at a time");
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

#[test]
fn a_full_cluster_is_repaired_although_a_new_pod_is_refused() {
    let refused = |cluster: Cluster| {
        let mut cluster = cluster.size(5);
        cluster.observed.pod_refusal = Some(planner::PodRefusal::of_pod("exceeded quota"));
        cluster.plan()
    };
    let (free, old) = (refused(full(40)), refused(still_full().live(5)));
    assert_eq!(
        (free.step, old.question.is_some()),
        (Some(Step::Defragment { number: SECOND }), true)
    );
}
