//! Databases that are full or mostly free, and the rules for their maintenance.

use std::collections::{BTreeMap, BTreeSet};

use planner::{
    Alarm, AlarmKind, AutoCompaction, Database, DatabaseState, FailedTask, MaintenanceTask,
    MemberRevision, Membership, Observed, PodState, RunningTask, Step,
};
use proptest::collection::{btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::arbitrary::time;
use crate::input::{Input, majority};
use crate::plausible::{healthy_cluster, plausible};
use crate::rules::{Planned, Rule, rules};

const QUOTA: u64 = 2_000_000_000;

fn database() -> impl Strategy<Value = Database> {
    let size = prop_oneof![1 => 1..100u64, 2 => 50..101u64];
    (size, 0..101u64, option::weighted(0.2, time())).prop_map(|(size, used, defragmented)| {
        let size = QUOTA / 100 * size;
        Database { size, in_use: size / 100 * used, quota: QUOTA, defragmented }
    })
}

fn auto_compaction() -> impl Strategy<Value = AutoCompaction> {
    prop_oneof![
        1 => Just(AutoCompaction::Off),
        1 => Just(AutoCompaction::Periodic(jiff::SignedDuration::from_hours(1))),
        2 => (0..900i64).prop_map(AutoCompaction::Revision),
    ]
}

fn alarms() -> impl Strategy<Value = BTreeSet<Alarm>> {
    let kind = prop_oneof![5 => Just(AlarmKind::NoSpace), 1 => Just(AlarmKind::Corrupt)];
    let member = prop_oneof![9 => 0..4u64, 1 => 70..72u64];
    btree_set((member, kind).prop_map(|(member, kind)| Alarm { member, kind }), 0..3)
}

fn task() -> impl Strategy<Value = MaintenanceTask> {
    let number = (0..5u32).prop_map(|number| MaintenanceTask::Defragment { number });
    prop_oneof![(1..900i64).prop_map(|revision| MaintenanceTask::Compact { revision }), number]
}

fn space() -> impl Strategy<Value = DatabaseState> {
    let running = (task(), time()).prop_map(|(task, since)| RunningTask { task, since });
    let failure = (task(), time(), 0..90u32).prop_map(|(task, at, times)| FailedTask {
        task,
        at,
        times,
        why: "the disk is full".into(),
    });
    let compacted = option::weighted(0.5, (1..900i64, time()));
    let under_way = (option::weighted(0.1, running), option::weighted(0.1, failure));
    let revisions = (0..1_000i64, option::weighted(0.5, 0..1_100i64), compacted);
    (vec(database(), 7), alarms(), revisions, under_way).prop_map(
        |(databases, alarms, (revision, past, compacted), (running, failure))| DatabaseState {
            databases: (0..).zip(databases).collect(),
            alarms,
            frozen: [].into(),
            is_disputed: false,
            revision,
            auth_revision: None,
            past,
            compacted,
            running,
            failure,
            ..DatabaseState::default()
        },
    )
}

/// A cluster that is mostly healthy, with databases that need maintenance.
pub(crate) fn full() -> BoxedStrategy<Input> {
    let cluster = prop_oneof![4 => (1..=5u32).prop_map(healthy_cluster), 1 => plausible()];
    let lag = prop_oneof![9 => 0..400u64, 1 => 0..100_000u64];
    let down = option::weighted(0.2, 0..5u32);
    (cluster, space(), auto_compaction(), vec(lag, 7), (0..5u64, down))
        .prop_map(|(mut input, space, auto_compaction, lags, (leader, down))| {
            input.desired.auto_compaction = auto_compaction;
            input.observed.space = space;
            input.observed.revisions =
                (0..).zip(lags.into_iter().map(revision)).collect::<BTreeMap<_, _>>();
            if let Membership::Known(members) = &mut input.observed.membership {
                members.leader = members.leader.map(|_| leader % members.members.len() as u64);
                for member in &mut members.members {
                    member.healthy &= down.is_none() || member.number != down;
                }
            }
            mark_corrupt(&mut input.observed);
            input
        })
        .boxed()
}

/// A member with a CORRUPT alarm is not healthy, and its pod has that state.
fn mark_corrupt(observed: &mut Observed) {
    let alarms = observed.space.alarms.iter().filter(|alarm| alarm.kind == AlarmKind::Corrupt);
    let corrupt: BTreeSet<u64> = alarms.map(|alarm| alarm.member).collect();
    let Membership::Known(members) = &mut observed.membership else { return };
    for member in members.members.iter_mut().filter(|member| corrupt.contains(&member.id)) {
        member.healthy = false;
        let pod = member.number.and_then(|number| observed.pods.get_mut(&number));
        if let Some(pod) = pod.filter(|pod| matches!(pod.state, PodState::Running { .. })) {
            pod.state = PodState::Corrupt;
        }
    }
}

pub(crate) fn revision(lag: u64) -> MemberRevision {
    let version: planner::version::Version = "3.6.16".parse().unwrap();
    let configured =
        planner::Image { reference: "r.test/etcd:v3.6.16".into(), version: version.clone() };
    MemberRevision {
        image: configured,
        reports: Some(version),
        storage_version: None,
        lag: Some(lag),
        change: None,
        pull: None,
        template: None,
        must_recreate: false,
        unschedulable: None,
        failure: None,
    }
}

pub(crate) const RULES: &[Rule] = rules![
    a_member_is_defragmented_only_while_all_are_healthy,
    the_leader_of_several_is_never_defragmented,
    defragmentation_keeps_a_quorum_unless_a_database_is_full,
    nothing_is_compacted_that_auto_compaction_would_keep,
    an_alarm_is_cleared_only_when_there_is_free_space,
    after_a_failure_no_task_begins_for_ten_minutes,
];

/// Rules 1 and 2: a member answers no request while it is defragmented. Only a full database goes on beside a learner
/// that is down, which has no vote.
fn a_member_is_defragmented_only_while_all_are_healthy(input: &Planned) -> TestCaseResult {
    let Some(Step::Defragment { number }) = input.step() else { return Ok(()) };
    let members = input.members().expect("a membership");
    let is_full = input.observed.space.alarms.iter().any(|it| it.kind == AlarmKind::NoSpace);
    prop_assert!(members.members.iter().all(|it| it.learner != input.is_healthy(it)));
    prop_assert!(is_full || members.members.iter().all(|it| !it.learner));
    prop_assert!(members.members.iter().any(|it| !it.learner && it.number == Some(number)));
    prop_assert_eq!(&input.observed.space.running, &None);
    prop_assert!(input.observed.revisions.values().all(|revision| revision.change.is_none()));
    prop_assert_eq!(&input.observed.record.restore, &None);
    Ok(())
}

fn the_leader_of_several_is_never_defragmented(input: &Planned) -> TestCaseResult {
    let Some(Step::Defragment { number }) = input.step() else { return Ok(()) };
    let leader = input.members().expect("a membership").leader.expect("a leader");
    let led_by = input.member(leader).expect("a member").number;
    prop_assert!(input.voters().len() == 1 || led_by != Some(number));
    Ok(())
}

/// Free space alone is no reason to leave clients without a quorum.
fn defragmentation_keeps_a_quorum_unless_a_database_is_full(input: &Planned) -> TestCaseResult {
    let Some(Step::Defragment { .. }) = input.step() else { return Ok(()) };
    let is_full = input.observed.space.alarms.iter().any(|it| it.kind == AlarmKind::NoSpace);
    prop_assert!(is_full || input.healthy_voters() > majority(input.voters().len()));
    Ok(())
}

fn nothing_is_compacted_that_auto_compaction_would_keep(input: &Planned) -> TestCaseResult {
    let Some(Step::Compact { revision }) = input.step() else { return Ok(()) };
    let space = &input.observed.space;
    prop_assert!(space.alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace));
    match input.desired.auto_compaction {
        AutoCompaction::Off => prop_assert!(false, "it is off"),
        AutoCompaction::Periodic(_) => prop_assert_eq!(Some(revision), space.past),
        AutoCompaction::Revision(kept) => prop_assert!(revision + kept <= space.revision),
    }
    Ok(())
}

/// The next write would raise a NOSPACE alarm again. A CORRUPT alarm names the member whose data differs, so it
/// stays.
fn an_alarm_is_cleared_only_when_there_is_free_space(input: &Planned) -> TestCaseResult {
    let Some(Step::ClearAlarm(alarm)) = input.step() else { return Ok(()) };
    let members = &input.members().expect("a membership").members;
    if members.iter().all(|member| member.id != alarm.member) && alarm.member != 0 {
        return Ok(());
    }
    prop_assert_eq!(alarm.kind, AlarmKind::NoSpace);
    for member in members.iter().filter(|member| !member.learner) {
        let database = &input.observed.space.databases[&member.number.expect("a managed member")];
        prop_assert!(database.size < database.quota / 100 * 95);
    }
    Ok(())
}

fn after_a_failure_no_task_begins_for_ten_minutes(input: &Planned) -> TestCaseResult {
    let Some(Step::Defragment { .. } | Step::Compact { .. }) = input.step() else { return Ok(()) };
    let Some(failure) = &input.observed.space.failure else { return Ok(()) };
    prop_assert!(input.now.duration_since(failure.at) >= jiff::SignedDuration::from_mins(10));
    Ok(())
}
