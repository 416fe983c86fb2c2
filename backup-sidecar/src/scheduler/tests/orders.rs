use std::sync::atomic::Ordering;
use std::time::Duration;

use api::sidecar_protocol::RequestState;

use super::world::{Act, World};
use crate::error::BackupError;
use crate::scheduler::Refusal;

fn slow() -> Act {
    Act::Store(Duration::from_mins(1))
}

#[tokio::test(start_paused = true)]
async fn an_order_is_carried_out_at_once_and_counts_as_the_backup_of_the_interval() {
    let mut world = World::new();
    world.start();
    world.minutes(10).await;
    world.order("order-1", "before-upgrade").await.unwrap();
    let request =
        world.shared.status.wait_for_order("order-1", Duration::from_secs(9)).await.unwrap();
    assert_eq!(request.state, RequestState::Stored);
    assert_eq!(request.backup.as_ref().unwrap().reason, "before-upgrade");
    assert!(request.backup.as_ref().unwrap().verified.is_some());
    assert_eq!(request.backup.unwrap().request.as_deref(), Some("order-1"));
    assert_eq!(world.status().next.unwrap().to_string(), "2026-11-24T10:40:01Z");
}

#[tokio::test(start_paused = true)]
async fn a_backup_loses_its_rate_limit_while_clients_wait_for_the_order_behind_it() {
    for urgent in ["before-restore", "before-hibernation", "final"] {
        let mut world = World::new().acts([slow()]);
        world.start();
        let is_hurried = || world.runner.progress.lock().unwrap().is_hurried();
        world.minutes(2).await;
        for (id, reason, expected) in [
            ("order-1", "on-demand", false),
            ("order-2", "before-upgrade", false),
            ("order-3", urgent, true),
        ] {
            world.order(id, reason).await.unwrap();
            world.pass(Duration::from_secs(1)).await;
            assert_eq!(is_hurried(), expected, "{reason}");
        }
        world.minutes(1).await;
        assert_eq!((world.attempts(), is_hurried()), (3, true), "the next one is ahead of it, too");
    }
}

#[tokio::test(start_paused = true)]
async fn the_backup_of_a_survivor_waits_for_none_that_needs_a_quorum() {
    let quick = || Act::Store(Duration::from_secs(1));
    let fails = Act::Fail(BackupError::new("Unavailable", "the store is busy"));
    for (situation, is_suspended, acts) in [
        ("a scheduled backup hangs", false, vec![Act::Hang, quick()]),
        ("an ordered backup hangs", true, vec![Act::Hang, quick()]),
        ("one hangs before the retry", true, vec![Act::Hang, fails, Act::Hang, quick()]),
    ] {
        let attempts = acts.len();
        let mut world = World::new().acts(acts);
        world.is_suspended = is_suspended;
        world.start();
        for (id, reason) in [("other", "on-demand"), ("survivor", "before-recovery")] {
            world.pass(Duration::from_secs(1)).await;
            world.order(id, reason).await.unwrap();
        }
        world.pass(Duration::from_secs(30)).await;
        for id in ["survivor", "other"] {
            assert_eq!(
                world.shared.status.order(id).unwrap().state,
                RequestState::Stored,
                "{situation}: {id}"
            );
        }
        let taken = world.runner.taken.lock().unwrap();
        assert_eq!(taken[attempts - 1].1.request.as_deref(), Some("survivor"), "{situation}");
        assert_eq!(taken.len(), attempts + 1, "{situation}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_has_received_data_ends_at_full_speed_before_that_of_a_survivor() {
    let mut world = World::new().acts([slow()]);
    world.start();
    world.pass(Duration::from_secs(15)).await;
    world.order("survivor", "before-recovery").await.unwrap();
    world.pass(Duration::from_secs(1)).await;
    assert!(world.runner.progress.lock().unwrap().is_hurried());
    world.minutes(2).await;
    assert_eq!((world.attempts(), world.stored().await), (2, 2));
}

#[tokio::test(start_paused = true)]
async fn the_same_order_again_is_the_same_backup() {
    let mut world = World::new().acts([slow()]);
    world.start();
    world.minutes(2).await;
    for _ in 0..3 {
        world.order("order-1", "on-demand").await.unwrap();
        world.pass(Duration::from_secs(5)).await;
    }
    let request = world.order("order-1", "on-demand").await.unwrap();
    assert_eq!((request.state, request.received > 0), (RequestState::Uploading, true));
    world.minutes(2).await;
    let request = world.order("order-1", "on-demand").await.unwrap();
    assert_eq!((request.state, world.attempts()), (RequestState::Stored, 2));
}

/// Otherwise the result of the verification would be written into its folder.
#[tokio::test(start_paused = true)]
async fn an_order_whose_backup_was_not_read_back_before_an_upgrade_is_repeated_after_a_restart() {
    let mut world = World::new();
    world.start();
    world.minutes(1).await;
    world.order("order-1", "before-upgrade").await.unwrap();
    world.minutes(1).await;
    assert_eq!(world.attempts(), 2);
    world.start();
    world.minutes(1).await;
    world.order("order-1", "before-upgrade").await.unwrap();
    world.minutes(1).await;
    let again = world.order("order-1", "before-upgrade").await.unwrap();
    assert_eq!((again.state, world.attempts()), (RequestState::Stored, 3));
}

#[tokio::test(start_paused = true)]
async fn the_same_order_after_a_restart_is_the_same_backup() {
    let mut world = World::new();
    world.start();
    world.minutes(1).await;
    world.order("order-1", "on-demand").await.unwrap();
    world.minutes(1).await;
    let first = world.shared.status.order("order-1").unwrap();
    world.start();
    // The order comes before the list of backups exists, and again later.
    world.order("order-1", "on-demand").await.unwrap();
    world.minutes(1).await;
    let second = world.order("order-1", "on-demand").await.unwrap();
    assert_eq!(second.backup, first.backup);
    assert_eq!((second.state, world.attempts()), (RequestState::Stored, 2));
    world.start();
    world.minutes(1).await;
    assert_eq!(world.order("order-1", "on-demand").await.unwrap().backup, first.backup);
    assert_eq!(world.attempts(), 2);
}

#[tokio::test(start_paused = true)]
async fn orders_wait_for_a_backup_that_is_under_way_and_for_each_other() {
    let mut world = World::new().acts([slow()]);
    world.start();
    world.pass(Duration::from_secs(10)).await;
    let (one, other) = (world.order("a", "on-demand").await, world.order("b", "final").await);
    assert_eq!(one.unwrap().state, RequestState::Pending);
    assert_eq!(other.unwrap().state, RequestState::Pending);
    assert_eq!(world.attempts(), 1);
    world.minutes(5).await;
    assert_eq!(world.times(), ["10:00:00", "10:01:00", "10:02:00"]);
    assert_eq!(world.runner.most_at_once.load(Ordering::SeqCst), 1);
}

#[tokio::test(start_paused = true)]
async fn an_order_interrupts_retention_which_starts_over_after_it() {
    let mut world = World::new();
    world.max_backups = 1;
    world.start();
    world.minutes(1).await;
    world.faults.endless_deletions.store(true, Ordering::SeqCst);
    world.minutes(30).await;
    assert_eq!((world.attempts(), world.stored().await), (2, 2), "retention is under way");
    world.faults.endless_deletions.store(false, Ordering::SeqCst);
    world.order("last", "final").await.unwrap();
    let request = world.shared.status.wait_for_order("last", Duration::from_secs(9)).await.unwrap();
    assert_eq!(request.state, RequestState::Stored);
    world.minutes(1).await;
    assert_eq!((world.stored().await, world.status().backups), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_backup_now_is_answered_when_it_is_stored_and_many_at_once_get_the_same() {
    let mut world = World::new().acts([slow()]);
    world.start();
    world.pass(Duration::from_secs(10)).await;
    let (one, other) = tokio::join!(world.now(), world.now());
    assert_eq!(one, other);
    assert!(one.is_ok());
    assert_eq!(world.attempts(), 2);
}

#[tokio::test(start_paused = true)]
async fn orders_that_make_no_sense_are_refused_with_what_to_write() {
    let mut world = World::new();
    world.start();
    for (reason, words) in [("nightly", "use on-demand"), ("scheduled", "use on-demand")] {
        let refusal = world.order("order-1", reason).await.unwrap_err();
        assert!(refusal.to_string().contains(words), "{refusal}");
    }
    assert_eq!(world.shared.status.order("order-1"), None);
}

#[tokio::test(start_paused = true)]
async fn too_many_orders_are_refused_and_the_others_are_not_lost() {
    let mut world = World::new().acts([slow()]);
    world.start();
    world.pass(Duration::from_secs(1)).await;
    for number in 0..64 {
        world.order(&format!("{number}"), "on-demand").await.unwrap();
    }
    assert_eq!(world.order("64", "on-demand").await.unwrap_err(), Refusal::TooMany);
}

#[tokio::test(start_paused = true)]
async fn a_reader_takes_nothing_and_deletes_nothing() {
    let mut world = World::new();
    world.start();
    world.minutes(61).await;
    world.is_read_only = true;
    world.max_backups = 1;
    world.start();
    world.minutes(200).await;
    assert_eq!((world.attempts(), world.stored().await), (3, 3));
    assert_eq!(world.status().backups, 3);
    assert_eq!(world.status().next, None);
    assert_eq!(world.now().await.unwrap_err(), Refusal::ReadOnly);
    assert_eq!(world.erase().await.unwrap_err(), Refusal::ReadOnly);
    assert_eq!(world.order("a", "final").await.unwrap_err(), Refusal::ReadOnly);
}

#[tokio::test(start_paused = true)]
async fn the_change_log_gets_one_backup_after_an_outage_of_any_length() {
    let store = || Act::Store(Duration::from_secs(1));
    for ids in [["log-deleted-1", "log-unchecked-2"], ["log-users-5-1", "log-overload-2"]] {
        let refusal = BackupError::new("Denied", "access denied");
        let mut world = World::new().cron("0 0 1 7 *").acts([store(), Act::Fail(refusal)]);
        world.start();
        for id in ids {
            world.minutes(1).await;
            world.order(id, "on-demand").await.unwrap();
        }
        world.minutes(35).await;
        *world.runner.acts.lock().unwrap() = [store()].into();
        world.minutes(6).await;
        assert_eq!((world.stored().await, world.status().failing), (2, None));
        let request = world.shared.newest_good().unwrap().stored.request.clone().unwrap();
        assert_eq!(request.contains("users"), ids[0].contains("users"));
    }
}
