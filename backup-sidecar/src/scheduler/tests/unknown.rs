//! Neither a restart nor a failed call to the store makes backups look healthy.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use api::decisions::recoverability::Members;
use tokio::time::Instant;

use super::proof::{add_backup_with_attachment, data, spoil, with_one_backup};
use super::world::{Act, World};
use crate::checks::Subject;
use crate::error::BackupError;

/// Judges each status for some seconds, as the operator does. Returns whether one was healthy.
async fn watch(world: &World, reason: &mut Option<String>, seconds: u64) -> bool {
    let (end, mut was_healthy) = (Instant::now() + Duration::from_secs(seconds), false);
    while Instant::now() < end {
        let verdict = world.verdict(Members::Running, reason.as_deref());
        if !verdict.is_undecided {
            *reason = verdict.problems.first().map(|gap| gap.problem.reason.clone());
        }
        was_healthy |= reason.is_none();
        world.shared.status.wait_for_change(world.status().sequence, Duration::from_secs(1)).await;
    }
    was_healthy
}

#[derive(Clone, Copy, Debug)]
enum Cause {
    NoWrites,
    NoLists,
    NoCleanup,
    NoReads,
    ArchivedData,
    ArchivedFiles,
    DamagedFiles,
}

/// Backups are suspended, so nothing repairs it.
async fn world_with(cause: Cause) -> World {
    let mut world = with_one_backup(World::new()).await;
    let files = add_backup_with_attachment(&world).await;
    world.pass(Duration::from_secs(5)).await;
    let faults = &world.faults;
    match cause {
        Cause::NoWrites => faults.no_writes.store(true, SeqCst),
        Cause::NoLists => faults.no_lists.store(true, SeqCst),
        Cause::NoCleanup => faults.no_unfinished.store(true, SeqCst),
        Cause::NoReads => faults.no_data.store(true, SeqCst),
        Cause::ArchivedData => faults.archived.lock().unwrap().push(data(&world).to_string()),
        Cause::ArchivedFiles => faults.archived.lock().unwrap().push(files.to_string()),
        Cause::DamagedFiles => spoil(&world, &files, true).await,
    }
    world.is_suspended = true;
    world.start();
    world
}

#[tokio::test(start_paused = true)]
async fn no_restart_and_no_failed_call_ends_a_problem_but_its_repair_does() {
    use Cause::*;
    for cause in [NoWrites, NoLists, NoCleanup, NoReads, ArchivedData, ArchivedFiles, DamagedFiles]
    {
        let (mut world, mut reason) = (world_with(cause).await, None);
        watch(&world, &mut reason, 180).await;
        assert!(reason.is_some(), "{cause:?}");
        for call in 1.. {
            world.faults.calls_until_failure.store(call, SeqCst);
            world.start();
            assert!(!watch(&world, &mut reason, 70).await, "{cause:?}, and call {call} fails");
            if world.faults.calls_until_failure.swap(0, SeqCst) > 0 {
                break;
            }
        }
        world.faults = std::sync::Arc::default();
        world.is_suspended = false;
        world.start();
        watch(&world, &mut reason, 5).await;
        assert_eq!(
            (reason, world.attempts()),
            (None, 1 + usize::from(matches!(cause, DamagedFiles))),
            "{cause:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_of_a_healthy_sidecar_causes_no_problem_and_no_backup() {
    let (mut world, mut reason) = (with_one_backup(World::new()).await, None);
    for call in 0..20 {
        world.faults.calls_until_failure.store(call, SeqCst);
        world.start();
        for _ in 0..150 {
            watch(&world, &mut reason, 1).await;
            assert_eq!((&reason, world.attempts()), (&None, 1), "call {call} fails");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_lasts_until_a_write_works_even_if_etcd_is_unchanged() {
    for hours in [0, 25] {
        let denied = Act::Fail(BackupError::new("Denied", "no"));
        let world = with_one_backup(World::new()).await.acts([denied, Act::Unchanged]);
        world.faults.no_writes.store(true, SeqCst);
        world.now().await.unwrap_err();
        world.minutes(60 * hours + 1).await;
        let mut reason = None;
        assert!(!watch(&world, &mut reason, 1).await);
        world.faults.no_writes.store(false, SeqCst);
        assert!(watch(&world, &mut reason, 301).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_result_that_nothing_renews_expires() {
    let (world, mut reason) = (with_one_backup(World::new()).await, None);
    world.shared.checks.holds(Subject::Attachments);
    watch(&world, &mut reason, 7 * 60).await;
    assert_eq!(reason, None);
    watch(&world, &mut reason, 60).await;
    assert_eq!(reason.as_deref(), Some("NotRecoverable"));
}

#[tokio::test(start_paused = true)]
async fn a_store_that_stops_answering_no_longer_proves_the_backup_of_a_hibernated_cluster() {
    let world = with_one_backup(World::new()).await;
    world.faults.no_data.store(true, SeqCst);
    world.faults.no_lists.store(true, SeqCst);
    world.minutes(3).await;
    let verdict = world.verdict(Members::Hibernated { has_data: true }, None);
    assert!(verdict.problems[0].problem.message.starts_with("cannot tell"), "{verdict:?}");
}
