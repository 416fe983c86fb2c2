//! A store from which a recovery would not work: the repair, its limits, and the report.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use ::archive::base::{digest::Digest, key::Key};
use ::archive::formats::layout::ATTACHMENTS;
use ::archive::formats::log::{self, RunInfo};
use ::archive::formats::manifest::EtcdId;
use ::archive::stores::Store;
use api::decisions::recoverability::Rule;
use encryption::Keys;
use jiff::SignedDuration;
use schedule::Schedule;
use serde_json::json;

use super::pieces::{ETCD, pieces};
use super::world::{Act, GZIPPED, World, manifest, put};
use crate::change_log::ChangeLog;
use crate::metrics::LogMetrics;
use crate::scheduler::{Command, SharedLog};

/// Each gap's rule, and whether it is reported.
fn gaps(world: &World) -> Vec<(Rule, bool)> {
    world.gaps().iter().map(|gap| (gap.rule, gap.is_reported)).collect()
}

pub(super) async fn with_one_backup(mut world: World) -> World {
    world.schedule = Schedule::Interval(SignedDuration::from_hours(24));
    world.start();
    world.pass(Duration::from_secs(10)).await;
    assert_eq!((world.stored().await, gaps(&world)), (1, vec![]));
    world
}

/// Also returns the log's three pieces.
async fn with_log() -> (World, Vec<Key>) {
    let pieces = pieces(3, |_| true).await;
    let (log, _work) = ChangeLog::new(LogMetrics::default());
    let (state, mut world) = (log.state.clone(), World::new());
    world.log = SharedLog::new(log, SignedDuration::from_hours(24));
    let world = with_one_backup(world).await;
    let (store, archive) = (&*world.store, &world.archive);
    RunInfo::new(pieces[0].0.run, archive, EtcdId(ETCD)).write(store, archive, None).await.unwrap();
    let mut keys = Vec::new();
    for (mut step, bytes) in pieces {
        step.piece.time += SignedDuration::from_millis(300);
        state.remember_size(step, bytes.len().try_into().unwrap());
        log::write_piece(store, archive, &step, bytes, None).await.unwrap();
        state.stored(step.run, step.piece.last, step.piece.time, 0);
        world.runner.revision.store(step.piece.last, SeqCst);
        keys.push(step.run.piece(archive, &step.piece).unwrap());
    }
    (world, keys)
}

/// Stores a later backup with an attached file, and returns the key of its `files.age`.
pub(super) async fn add_backup_with_attachment(world: &World) -> Key {
    let (now, digest) = (world.clock.now(), Digest::of(b"sealed"));
    let mut backup = manifest(&world.archive, world.runner.revision.fetch_add(1, SeqCst), now, now);
    let attached = json!({"sha256": digest, "files": {"token": digest}});
    backup.attachments = serde_json::from_value(attached).unwrap();
    let key = world.archive.object(backup.id, ATTACHMENTS).unwrap();
    world.store.put_if_absent(&key, "sealed".into(), None).await.unwrap();
    put(&*world.store, &world.archive, &backup, GZIPPED.into()).await;
    world.commands.send(Command::BackupsChanged).await.unwrap();
    key
}

pub(super) fn data(world: &World) -> Key {
    world.archive.data(world.shared.newest_good().unwrap().id).unwrap()
}

pub(super) async fn spoil(world: &World, key: &Key, is_truncated: bool) {
    world.store.delete(key).await.unwrap();
    if is_truncated {
        world.store.put_if_absent(key, "x".into(), None).await.unwrap();
    }
}

async fn assert_repaired_once(world: &World) {
    for minutes in [1, 30] {
        world.minutes(minutes).await;
        assert_eq!((world.attempts(), gaps(world)), (2, vec![]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_whose_data_is_deleted_or_truncated_is_replaced() {
    for is_truncated in [false, true] {
        let world = with_one_backup(World::new()).await;
        spoil(&world, &data(&world), is_truncated).await;
        assert_repaired_once(&world).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_whose_data_moves_to_an_archive_tier_is_replaced_although_etcd_is_idle() {
    let world = with_one_backup(World::new()).await;
    world.faults.archived.lock().unwrap().push(data(&world).to_string());
    assert_repaired_once(&world).await;
    assert_eq!(
        world.runner.taken.lock().unwrap()[1].1.reason,
        ::archive::formats::manifest::Reason::OnDemand
    );
}

#[tokio::test(start_paused = true)]
async fn a_backup_whose_attachments_are_deleted_or_truncated_is_replaced() {
    for is_truncated in [false, true] {
        // A slow repair leaves time to see the gap.
        let world = with_one_backup(World::new()).await.acts([Act::Store(Duration::from_mins(2))]);
        let files = add_backup_with_attachment(&world).await;
        world.minutes(2).await;
        assert_eq!((world.attempts(), gaps(&world)), (1, vec![]));

        spoil(&world, &files, is_truncated).await;
        world.pass(Duration::from_secs(90)).await;
        assert_eq!(world.store_check().missing_object, Some(files.to_string()));
        world.minutes(1).await;
        assert_repaired_once(&world).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_is_marked_as_damaged_is_replaced() {
    let world = with_one_backup(World::new()).await;
    let id = world.shared.newest_good().unwrap().id;
    let mark = world.archive.verification(id, world.clock.now(), false).unwrap();
    world.store.put_if_absent(&mark, "{}".into(), None).await.unwrap();
    world.commands.send(Command::BackupsChanged).await.unwrap();
    assert_repaired_once(&world).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_piece_of_a_new_or_an_idle_log_brings_a_backup() {
    for (idle, piece, is_truncated) in
        [(0, 0, false), (0, 1, true), (0, 2, false), (5, 1, false), (5, 1, true)]
    {
        let (world, pieces) = with_log().await;
        world.minutes(idle).await;
        assert_eq!(world.attempts(), 1);
        spoil(&world, &pieces[piece], is_truncated).await;
        assert_repaired_once(&world).await;
    }
}

#[tokio::test(start_paused = true)]
async fn at_rest_nothing_is_listed_and_the_status_stays_the_same() {
    let (world, _) = with_log().await;
    world.minutes(2).await;
    let seen = || (world.status(), world.faults.listings.load(SeqCst));
    let before = seen();
    world.minutes(50).await;
    assert_eq!(seen(), before);
    assert_eq!(gaps(&world), []);
    assert_eq!(world.store_check().plan.unwrap().revision, 103);
}

#[tokio::test(start_paused = true)]
async fn a_gap_that_returns_is_reported_and_repaired_less_and_less_often() {
    let world = with_one_backup(World::new()).await;
    spoil(&world, &data(&world), false).await;
    world.minutes(1).await;
    for (pause, attempts) in [(5, 2), (10, 3), (20, 4)] {
        spoil(&world, &data(&world), false).await;
        world.minutes(2).await;
        assert_eq!(gaps(&world), [(Rule::Objects, true)]);
        world.minutes(pause - 3).await;
        assert_eq!(world.attempts(), attempts);
        for _ in 0..130 {
            if !gaps(&world).is_empty() {
                world.pass(Duration::from_secs(1)).await;
            }
        }
        assert_eq!((world.attempts(), gaps(&world)), (attempts + 1, vec![]));
    }
}

#[tokio::test(start_paused = true)]
async fn encryption_that_is_added_while_suspended_leaves_no_usable_backup() {
    let mut world = with_one_backup(World::new()).await;
    world.is_suspended = true;
    world.keys = Keys::parse("a key", Keys::generate().as_bytes()).unwrap();
    world.start();
    world.minutes(3).await;
    assert_eq!((world.attempts(), gaps(&world)), (1, vec![(Rule::Keys, true)]));
}

#[tokio::test(start_paused = true)]
async fn a_log_that_was_turned_off_still_counts() {
    let (mut world, _) = with_log().await;
    world.log = SharedLog::default();
    world.start();
    world.minutes(3).await;
    assert_eq!(gaps(&world), []);
    assert_eq!((world.attempts(), world.store_check().plan.unwrap().revision), (1, 103));
}
