use std::future::{pending, ready};

use planner::{Alarm, Database, Member};
use testbed::{cluster::Cluster, programs::Version};

use super::*;

const DEFRAGMENT: MaintenanceTask = MaintenanceTask::Defragment { number: 3 };

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_795_000_000 + seconds).unwrap()
}

/// Members 3 and 4, at this revision.
fn databases(revision: i64) -> DatabaseState {
    let database = Database { size: 9, in_use: 1, quota: 10, defragmented: None };
    let databases = [(3, database), (4, database)].into();
    DatabaseState { databases, revision, ..DatabaseState::default() }
}

fn read(maintenance: &mut MaintenanceTasks, now: Timestamp) -> DatabaseState {
    maintenance.add_to(databases(9), AutoCompaction::Off, now)
}

/// Reads until the task has ended.
async fn ended(maintenance: &mut MaintenanceTasks, now: Timestamp) -> DatabaseState {
    loop {
        let databases = read(maintenance, now);
        if databases.running.is_none() {
            return databases;
        }
        tokio::task::yield_now().await;
    }
}

/// Whether each of two members that answer is healthy.
fn healthy(databases: &DatabaseState) -> Vec<bool> {
    let member = |number: u32| Member {
        id: number.into(),
        number: Some(number),
        started: true,
        learner: false,
        healthy: true,
    };
    let members = vec![member(3), member(4)];
    let members = Members { cluster_id: 0xc, leader: Some(4), learner_limit: 1, members };
    without_defragmented(members, databases).members.iter().map(|member| member.healthy).collect()
}

#[tokio::test]
async fn a_member_that_is_being_defragmented_is_not_healthy_whatever_it_answers() {
    let mut maintenance = MaintenanceTasks::default();
    assert_eq!(healthy(&read(&mut maintenance, at(0))), [true, true]);
    maintenance.begin(DEFRAGMENT, at(1), pending());
    tokio::task::yield_now().await;
    let meanwhile = read(&mut maintenance, at(90));
    assert_eq!(meanwhile.running, Some(RunningTask { task: DEFRAGMENT, since: at(1) }));
    assert_eq!(healthy(&meanwhile), [false, true]);

    maintenance.begin(DEFRAGMENT, at(91), ready(Ok(())));
    let after = ended(&mut maintenance, at(92)).await;
    assert_eq!(after.databases[&3].defragmented, Some(at(92)));
    assert_eq!(after.databases[&4].defragmented, None);
    assert_eq!(healthy(&read(&mut maintenance, at(93))), [true, true]);
}

#[tokio::test]
async fn failures_are_counted_until_a_task_succeeds() {
    let mut maintenance = MaintenanceTasks::default();
    for times in 1..3 {
        maintenance.begin(DEFRAGMENT, at(0), ready(Err(etcd::Error::Busy)));
        let failure = ended(&mut maintenance, at(5)).await.failure.unwrap();
        assert_eq!((failure.times, failure.at, failure.task), (times, at(5), DEFRAGMENT));
    }
    let task = MaintenanceTask::Compact { revision: 7 };
    // A compaction that was done before is no failure.
    maintenance.begin(task, at(6), ready(Err(etcd::Error::Compacted)));
    let after = ended(&mut maintenance, at(8)).await;
    assert_eq!((after.failure, after.compacted), (None, Some((7, at(8)))));
}

#[test]
fn the_revision_of_an_hour_ago_is_known_after_an_hour() {
    let mut maintenance = MaintenanceTasks::default();
    let hour = AutoCompaction::Periodic(SignedDuration::from_hours(1));
    let mut past = |revision, minutes: i64| {
        maintenance.add_to(databases(revision), hour, at(minutes * 60)).past
    };
    let seen: Vec<Option<i64>> = (0..=65).map(|minute| past(100 + minute, minute)).collect();
    assert!(seen[..60].iter().all(Option::is_none), "{seen:?}");
    // The revision is noted every three minutes. A later one than that of an hour ago is never
    // returned.
    assert_eq!(seen[60..], [100, 100, 100, 103, 103, 103].map(Some));
    // The revisions of a restored cluster start below the noted ones.
    assert_eq!(past(50, 66), None);
}

testbed::on_default_version!(
    the_measured_size_is_close_to_what_a_compaction_leaves,
    deletions_and_compactions_by_hand_are_noticed_while_etcd_is_full,
);

const LIMIT: std::time::Duration = std::time::Duration::from_mins(1);

/// Creates this many keys, and returns the last revision.
async fn write(etcd: &MemberClient, count: usize, size: impl Fn(usize) -> usize) -> i64 {
    for first in (0..count).step_by(50) {
        let mut transaction = etcd.transaction();
        for number in first..count.min(first + 50) {
            let key = format!("/key/{number:05}");
            transaction.put(key.as_bytes(), &vec![7; size(number)], 0);
        }
        assert_eq!(transaction.commit().await.unwrap(), Vec::<Vec<u8>>::new());
    }
    etcd.status().await.unwrap().revision
}

async fn the_measured_size_is_close_to_what_a_compaction_leaves(version: Version) {
    let mixed = [30, 9_000, 400, 2_100, 100, 1_200, 60];
    for sizes in [&[200][..], &[1_300], &[2_100], &[5_000], &mixed] {
        let cluster = Cluster::start_with(version, 1, &[]).await;
        let etcd = cluster.client(0).await;
        let revision = write(&etcd, 3_000, |number| sizes[number % sizes.len()]).await;
        let live =
            Box::pin(usage::measure(etcd.clone(), revision, None, at(0))).await.unwrap().live;
        etcd.compact(revision, LIMIT).await.unwrap();
        etcd.defragment(LIMIT).await.unwrap();
        let size = etcd.status().await.unwrap().db_size;
        assert!((95..=110).contains(&(live * 100 / size)), "{sizes:?}: {live} of {size}");
    }
}

/// Reads a full database with a quota of 1 MB, until the measurement that begins at `now` has ended.
async fn measured(
    tasks: &mut MaintenanceTasks,
    etcd: &MemberClient,
    now: Timestamp,
) -> DatabaseState {
    let mut full = databases(etcd.status().await.unwrap().revision);
    full.databases.values_mut().for_each(|it| it.quota = 1_000_000);
    full.alarms.insert(Alarm { member: 3, kind: AlarmKind::NoSpace });
    loop {
        let state = tasks.with_usage(full.clone(), Some(etcd), now);
        if tasks.measuring.is_none() {
            return tasks.add_to(state, AutoCompaction::Off, now);
        }
        tokio::task::yield_now().await;
    }
}

async fn deletions_and_compactions_by_hand_are_noticed_while_etcd_is_full(version: Version) {
    let cluster = Cluster::start_with(version, 1, &[]).await;
    let etcd = cluster.client(0).await;
    let mut tasks = MaintenanceTasks::default();
    write(&etcd, 10, |_| 100_000).await;
    tasks.begin(DEFRAGMENT, at(0), ready(Ok(())));
    ended(&mut tasks, at(0)).await;
    let full = measured(&mut tasks, &etcd, at(1)).await;
    assert_eq!((full.usage.unwrap().oldest, full.spare_history()), (1, None));

    etcd.delete(b"/key/00000").await.unwrap();
    etcd.delete(b"/key/00001").await.unwrap();
    let asked = measured(&mut tasks, &etcd, at(20)).await.spare_history().unwrap();
    assert_eq!((asked.oldest, asked.revision), (1, 4));
    etcd.delete(b"/key/00002").await.unwrap();
    let later = measured(&mut tasks, &etcd, at(40)).await;
    assert_eq!(later.spare_history(), Some(asked), "the question stays as it was shown");
    assert_eq!(later.databases[&3].defragmented, Some(at(0)));

    etcd.compact(5, LIMIT).await.unwrap();
    let compacted = measured(&mut tasks, &etcd, at(60)).await;
    assert_eq!((compacted.usage.unwrap().oldest, compacted.spare_history()), (5, None));
    assert_eq!(compacted.databases[&3].defragmented, None, "it is defragmented again");

    tasks.with_usage(databases(5), Some(&etcd), at(80));
    assert_eq!(tasks.usage, None, "it is measured again the next time etcd is full");
}
