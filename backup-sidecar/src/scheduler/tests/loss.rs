//! Backups that disappear from the store, and a volume without room.

use std::time::Duration;

use ::archive::deleting::prune;
use ::archive::formats::{keyed::Keyed, layout::BackupId};
use api::sidecar_protocol::LostBackups;
use prometheus_client::registry::Registry;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::world::{Act, GZIPPED, World, manifest, put};
use crate::cluster_archive::ClusterArchive;
use crate::error::BackupError;
use crate::metrics::Metrics;
use crate::scheduler::presence::Presence;
use crate::scheduler::{Command, Scheduler, SchedulerContext, Spread};

async fn empty(world: &World) {
    prune::delete_archive(&*world.store, &world.archive).await.unwrap();
}

fn lost(world: &World) -> Option<(u64, bool)> {
    let LostBackups { backups, is_replaced, .. } = world.status().protection?.lost?;
    Some((backups, is_replaced))
}

fn newest(world: &World) -> BackupId {
    world.status().recent_backup.unwrap().id.parse().unwrap()
}

#[tokio::test(start_paused = true)]
async fn an_emptied_store_is_reported_and_gets_a_backup_within_a_minute() {
    for mut world in [World::new(), World::new().cron("0 3 * * *")] {
        world.start();
        world.now().await.unwrap();
        world.minutes(5).await;
        let before = world.status().backups;
        empty(&world).await;
        world.minutes(1).await;
        assert_eq!(lost(&world), Some((before, true)));
        assert_eq!((world.status().backups, world.stored().await), (1, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_comes_before_the_check_does_not_hide_the_loss() {
    let mut world = World::new();
    world.start();
    world.minutes(5).await;
    empty(&world).await;
    world.now().await.unwrap();
    world.pass(Duration::from_secs(1)).await;
    assert_eq!((lost(&world), world.status().backups), (Some((1, true)), 1));
    world.minutes(5).await;
    assert_eq!(world.attempts(), 2);
}

#[tokio::test(start_paused = true)]
async fn the_loss_stays_open_until_a_backup_is_stored() {
    let store = Act::Store(Duration::ZERO);
    let down = Act::Fail(BackupError::new("EtcdUnreachable", "no member answers"));
    let mut world = World::new().acts([store.clone(), down]);
    world.start();
    world.minutes(5).await;
    empty(&world).await;
    world.minutes(2).await;
    assert_eq!((lost(&world), world.status().backups), (Some((1, false)), 0));
    let world = world.acts([store]);
    world.minutes(5).await;
    assert_eq!(lost(&world), Some((1, true)));
}

#[tokio::test(start_paused = true)]
async fn a_suspended_schedule_reports_the_loss_and_takes_no_backup() {
    let mut world = World::new();
    world.is_suspended = true;
    world.start();
    world.now().await.unwrap();
    world.minutes(1).await;
    empty(&world).await;
    world.minutes(5).await;
    assert_eq!((lost(&world), world.attempts()), (Some((1, false)), 1));
}

#[tokio::test(start_paused = true)]
async fn retention_is_no_loss_even_if_another_sidecar_applies_it() {
    let mut world = World::new();
    world.max_backups = 1;
    world.start();
    world.minutes(95).await;
    let now = world.clock.now();
    let later = manifest(&world.archive, 900, now, now);
    put(&*world.store, &world.archive, &later, GZIPPED.into()).await;
    prune::delete(&*world.store, &world.archive, newest(&world)).await.unwrap();
    world.minutes(2).await;
    assert_eq!((lost(&world), newest(&world)), (None, later.id));
}

#[tokio::test(start_paused = true)]
async fn deleting_the_only_backup_on_purpose_is_no_loss_but_brings_another() {
    let mut world = World::new();
    world.start();
    world.minutes(5).await;
    let id = newest(&world);
    prune::delete(&*world.store, &world.archive, id).await.unwrap();
    world.commands.send(Command::BackupDeleted { id }).await.unwrap();
    world.pass(Duration::from_secs(1)).await;
    assert_eq!(world.store_check().deleted_revision, Some(id.revision().cast_signed()));
    world.minutes(1).await;
    assert_eq!((lost(&world), world.stored().await), (None, 1));
    assert_eq!(world.store_check().deleted_revision, None);
}

/// `docs/rare.md` gives this number.
#[tokio::test(start_paused = true)]
async fn between_two_backups_the_store_gets_two_requests_every_45_seconds() {
    let mut world = World::new();
    world.start();
    world.minutes(1).await;
    world.faults.reads.store(0, std::sync::atomic::Ordering::SeqCst);
    world.minutes(15).await;
    assert_eq!(world.faults.reads.load(std::sync::atomic::Ordering::SeqCst), 40);
}

#[tokio::test]
async fn a_volume_without_room_for_another_backup_is_reported_although_none_is_due() {
    let world = World::new();
    let now = world.clock.now();
    let stored = manifest(&world.archive, 7, now, now);
    put(&*world.store, &world.archive, &stored, GZIPPED.into()).await;
    let context = SchedulerContext {
        schedule: world.schedule.clone(),
        spread: Spread::default(),
        is_suspended: false,
        retention: ::archive::deleting::retention::Policy::default(),
        archive: world.archive.clone(),
        url: "file:///backups".into(),
        open: Box::new(|| Box::pin(std::future::pending())),
        keys: encryption::Keys::default(),
        runner: Some(world.runner.clone()),
        clock: world.clock.clone(),
        metrics: Metrics::register(&mut Registry::default()),
    };
    let store = Keyed::new(world.store.clone(), context.keys.clone());
    let archive =
        ClusterArchive::new(store, world.archive.clone(), &context.url, world.clock.clone());
    let (_commands, received) = mpsc::channel(1);
    let mut scheduler =
        Scheduler::new(context, world.shared.clone(), received, CancellationToken::new());
    scheduler.listing = Some(archive.list().await.unwrap());

    let failures = [24, 0, 25].map(|free| {
        scheduler.presence_checked(Presence { is_in_doubt: false, free: Some(free), capacity: 0 });
        world.status().failing.map(|failing| format!("{} {}", failing.reason, failing.attempts))
    });

    assert_eq!(failures, [Some("Full 1".into()), Some("Full 2".into()), None]);
}
