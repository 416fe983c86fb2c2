//! Old pieces are deleted, and small pieces are merged.

use std::sync::atomic::{AtomicUsize, Ordering};

use archive::formats::log::{
    Change, Entry, Mark, Opened, Place, Position, Reader, Row, RunId, RunInfo, Writer, compress,
    path,
};
use archive::formats::manifest::EtcdId;
use archive::stores::{Span, objects::Objects};

use archive::deleting::keep;
use archive::listing::catalogue;

use super::*;
use crate::change_log::merge::tests::Mortal;
use crate::scheduler::tests::world;

mod deleted;
mod locked;
mod restorable;

fn archive() -> ArchivePath {
    ArchivePath::new("shop", "kv", "u1").unwrap()
}

/// Writes a run whose pieces have one revision each, a second apart, and end now.
async fn write(store: &dyn Store, revisions: i64) -> RunId {
    write_from(store, None, revisions).await.run
}

/// Like `write`, but can continue another run. Returns the position in the middle of the new run.
async fn write_from(store: &dyn Store, continues: Option<Place>, revisions: i64) -> Place {
    let time = |revision| now() - SignedDuration::from_secs(revisions - revision);
    let run = RunId::new(time(0), fastrand::u32(..));
    let info = RunInfo { continues, ..RunInfo::new(run, &archive(), EtcdId(7)) };
    info.write(store, &archive(), None).await.unwrap();
    let from =
        info.continues.map(|place| Position { revision: place.revision, chain: place.chain });
    let (mut at, mut places) = (from.unwrap_or(Position::begin(run, 0)), Vec::new());
    for number in 1..=revisions {
        let mut writer = Writer::new(run, 7, at, time(number));
        let (revision, asked) = (at.revision + 1, time(number));
        let rows = vec![Row { deletes: false, value: "fig".into() }];
        writer.add(&Entry::Change(Change { revision, rows, more: false })).unwrap();
        writer.add(&Entry::Mark(Mark { asked, answered: asked, revision })).unwrap();
        let piece = writer.finish().unwrap();
        let key = run.piece(&archive(), &piece.name).unwrap();
        store.put_if_absent(&key, compress(piece.raw).await.unwrap(), None).await.unwrap();
        at = piece.end;
        places.push(Place::new(run, &at));
    }
    places.remove(places.len() / 2)
}

/// Stores a backup that started `age` seconds ago.
async fn back_up(store: &dyn Store, revision: u64, age: i64) {
    let start = now() - SignedDuration::from_secs(age);
    let mut manifest = world::manifest(&archive(), revision, start, start);
    manifest.cluster.etcd_cluster_id = EtcdId(7);
    world::put(store, &archive(), &manifest, bytes::Bytes::from_static(world::GZIPPED)).await;
}

fn maintenance(
    store: &Arc<impl Store + 'static>,
    keep: SignedDuration,
) -> (Maintenance, tokio::sync::mpsc::Receiver<String>) {
    let (snapshots, orders) = BackupRequests::new();
    let maintenance = Maintenance {
        whole: tokio::sync::Mutex::default(),
        store: store.clone(),
        archive: archive(),
        state: State::default(),
        snapshots,
        keep,
        lock: None,
        reader: archive_reader::Reader::of_archive(store.clone(), &archive()),
    };
    (maintenance, orders)
}

#[tokio::test]
async fn what_is_kept_is_merged_and_can_be_reached_from_a_backup() {
    let store = Arc::new(Objects::memory());
    let run = write(&*store, 40).await;
    back_up(&*store, 10, 30).await;
    back_up(&*store, 20, 20).await;
    let (maintenance, _orders) = maintenance(&store, SignedDuration::from_hours(1));
    maintenance.state.stored(run, 40, now(), 1);
    maintenance.maintain(&mut Locks::default()).await.unwrap();
    let runs = archive::listing::log::list(&*store, &archive()).await.unwrap();
    assert_eq!(runs[0].pieces.len(), 1);
    assert!(path(&runs, 0, 40).is_ok());
    let status = maintenance.state.status();
    assert!(status.since.is_some() && status.holes.is_empty(), "{status:?}");
}

#[tokio::test]
async fn what_no_backup_needs_goes_when_its_time_is_over() {
    let store = Arc::new(Objects::memory());
    write(&*store, 40).await;
    back_up(&*store, 20, 19).await;
    back_up(&*store, 30, 9).await;
    let (maintenance, _orders) = maintenance(&store, SignedDuration::ZERO);
    maintenance.maintain(&mut Locks::default()).await.unwrap();
    let runs = archive::listing::log::list(&*store, &archive()).await.unwrap();
    assert!(path(&runs, 30, 40).is_ok() && path(&runs, 28, 40).is_err(), "{runs:?}");
    assert_eq!(catalogue::list(&*store, &archive()).await.unwrap().len(), 2);
}

/// A clone that loses its members before its own first backup is restored a second time.
#[tokio::test]
async fn a_restore_keeps_the_log_after_a_kept_backup_and_keeping_alone_does_not() {
    for is_read in [true, false] {
        let store = Arc::new(Objects::memory());
        write(&*store, 40).await;
        back_up(&*store, 20, 19).await;
        let id = catalogue::list(&*store, &archive()).await.unwrap()[0].id;
        back_up(&*store, 30, 9).await;
        keep::begin(&*store, &archive(), id).await.unwrap();
        if is_read {
            catalogue::pin(&*store, &archive(), id, now()).await.unwrap();
        }
        maintenance(&store, SignedDuration::ZERO).0.maintain(&mut Locks::default()).await.unwrap();
        let runs = archive::listing::log::list(&*store, &archive()).await.unwrap();
        assert_eq!(path(&runs, 20, 30).is_ok(), is_read);
    }
}

/// The revisions that a restore reads.
async fn read(store: &dyn Store, after: u64, until: u64) -> Vec<u64> {
    let (runs, mut pieces) =
        (archive::listing::log::list(store, &archive()).await.unwrap(), Vec::new());
    for log::Step { run, piece } in path(&runs, after, until).unwrap() {
        let reading = store.get(&run.piece(&archive(), &piece).unwrap(), Span::ALL).await.unwrap();
        let bytes = std::io::Cursor::new(reading.bytes(1 << 20).await.unwrap());
        pieces.push(Ok(Opened { run, name: piece, bytes }));
    }
    let entries = Reader::new(pieces.into_iter(), after, None, until).map(Result::unwrap);
    entries
        .filter_map(|it| if let Entry::Change(it) = it { Some(it.revision) } else { None })
        .collect()
}

/// The first writer has the revisions 1 to 8, the second 6 to 11, and a backup has 3.
#[tokio::test(start_paused = true)]
async fn two_writers_that_are_killed_between_any_two_calls_lose_nothing_that_is_kept() {
    for keep in [SignedDuration::ZERO, SignedDuration::from_hours(1)] {
        for calls in 0.. {
            let store = Arc::new(Mortal::store());
            let first = write_from(&*store, None, 8).await;
            let runs = [first.run, write_from(&*store, Some(first), 6).await.run];
            back_up(&*store, 3, 5).await;
            let mut is_killed = false;
            for (left, run) in
                [calls, calls, usize::MAX, usize::MAX].into_iter().zip(runs.repeat(2))
            {
                let (maintenance, _orders) = maintenance(&store, keep);
                maintenance.state.stored(run, 0, now(), 1);
                store.left.store(left, Ordering::SeqCst);
                is_killed |=
                    maintenance.maintain(&mut Locks::default()).await.is_err() && left == calls;
                assert_eq!(read(&*store.store, 3, 11).await, [4, 5, 6, 7, 8, 9, 10, 11], "{calls}");
                assert_eq!(maintenance.state.status().conflict, None);
            }
            let runs = archive::listing::log::list(&*store, &archive()).await.unwrap();
            assert!(runs.iter().all(|run| run.pieces.len() == 1), "{calls}: {runs:?}");
            if !is_killed {
                assert!(calls > 8, "{calls}");
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_etcd_that_keeps_pausing_gets_fewer_backups_and_one_after_its_last_pause() {
    let (maintenance, mut orders) = maintenance(&Arc::new(Objects::memory()), SignedDuration::ZERO);
    let state = maintenance.state.clone();
    tokio::spawn(async move { maintenance.back_up_after_interruptions().await });
    let mut count = || std::iter::from_fn(|| orders.try_recv().ok()).count();
    for _ in 0..60 {
        state.unchecked.notify_one();
        sleep(Duration::from_secs(5)).await;
    }
    assert_eq!(count(), 4);
    sleep(Duration::from_hours(1)).await;
    assert_eq!(count(), 1);
}
