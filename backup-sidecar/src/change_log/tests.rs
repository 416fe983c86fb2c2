//! Tests the stages after the watch with handmade changes.

mod clock;
mod fuzz_seeds;
mod locks;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use archive::formats::layout::ArchivePath;
use archive::formats::log::{Change, Mark, Position, Row, RunId, RunInfo, path};
use archive::formats::manifest::EtcdId;
use archive::listing::log::list;
use archive::stores::files::Files;
use archive::stores::objects::Objects;
use archive::stores::{Store, Timeouts};
use jiff::{SignedDuration, Timestamp};
use testbed::{cluster, programs::Version, until};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{
    BackupRequests, ChangeLog, Settings,
    leases::Leases,
    pack::{Event, Packer},
    queue::{Limits, Queue},
    run::{CHECK_INTERVAL, Run},
    ship::Shipper,
    state::State,
};
use crate::members::EtcdConnection;
use crate::members::cluster_info::ClusterInfoSource;
use crate::metrics::LogMetrics;

const PACE: Duration = Duration::from_secs(1);

fn archive() -> ArchivePath {
    ArchivePath::new("shop", "kv", "u1").unwrap()
}

/// Packer, queue and shipper.
struct Stages {
    store: Arc<dyn Store>,
    events: mpsc::Sender<Event>,
    queue: Queue,
    state: State,
    revision: u64,
}

impl Stages {
    async fn start(store: Arc<dyn Store>, limits: Limits, folder: Option<&Path>) -> Self {
        Self::with_lock(store, limits, folder, None).await
    }

    async fn with_lock(
        store: Arc<dyn Store>,
        limits: Limits,
        folder: Option<&Path>,
        lock: Option<SignedDuration>,
    ) -> Self {
        let (events, received) = mpsc::channel(8);
        let state = State::default();
        let (queue, items) = Queue::new(limits, folder.map(Path::to_owned), state.clone());
        let (leases, is_locked) =
            (Leases::new(tokio::sync::watch::channel(None).1), lock.is_some());
        let packer =
            Packer { events: received, queue: queue.clone(), pace: PACE, leases, is_locked };
        let (queued, stored) = (queue.clone(), state.clone());
        let shipper = Shipper {
            store: store.clone(),
            archive: archive(),
            queue: queued,
            state: stored,
            upload_time: tokio::sync::watch::Sender::default(),
            lock,
        };
        drop(tokio::spawn(async { packer.run().await.unwrap() }));
        drop(tokio::spawn(shipper.run(items)));
        let stages = Self { store, events, queue, state, revision: 0 };
        stages.send(begin()).await;
        stages
    }

    async fn send(&self, event: Event) {
        self.events.send(event).await.unwrap();
    }

    /// Sends the next revision, with a value of `length` random bytes.
    async fn change(&mut self, length: usize) {
        self.revision += 1;
        let value = (0..length).map(|_| fastrand::u8(..)).collect::<Vec<_>>().into();
        let rows = vec![Row { deletes: false, value }];
        let change = Change { revision: self.revision, rows, more: false };
        self.send(Event::Changes(vec![(change, Vec::new())])).await;
    }

    async fn mark(&self, second: i64) {
        let time = Timestamp::from_second(1_800_000_000 + second).unwrap();
        let mark = Mark { asked: time, answered: time, revision: self.revision };
        self.send(Event::Mark(mark)).await;
    }

    /// Requests a flush without waiting for the reply.
    async fn flush(&self) -> oneshot::Receiver<u64> {
        let (reply, answer) = oneshot::channel();
        self.send(Event::Flush(reply)).await;
        answer
    }

    async fn pieces(&self) -> Vec<(u64, u64)> {
        let runs = list(&*self.store, &archive()).await.unwrap();
        let pieces = runs.iter().flat_map(|run| &run.pieces);
        pieces.map(|piece| (piece.name.first, piece.name.last)).collect()
    }
}

fn begin() -> Event {
    let id = RunId::new("2026-11-22T16:49:06Z".parse().unwrap(), 7);
    let info = RunInfo::new(id, &archive(), EtcdId(7));
    let run = Arc::new(Run::new(info));
    Event::Begin { run, at: Position::begin(id, 0) }
}

#[tokio::test]
async fn a_piece_is_closed_a_while_after_its_first_change() {
    let mut stages = Stages::start(Arc::new(Objects::memory()), Limits::default(), None).await;
    let count = async |stages: &Stages, wanted| {
        until("the piece is stored", async || {
            (stages.pieces().await.len() == wanted).then_some(())
        })
        .await;
    };
    // The first piece is written early, so that the status has a time.
    stages.mark(1).await;
    count(&stages, 1).await;
    let start = Instant::now();
    for _ in 0..3 {
        stages.change(10).await;
    }
    count(&stages, 2).await;
    assert!(start.elapsed() >= PACE, "{:?}", start.elapsed());
    assert_eq!(stages.pieces().await, [(1, 0), (1, 3)]);
    assert_eq!(stages.state.status().revision, Some(3));
}

#[tokio::test]
async fn the_mark_of_a_last_change_is_stored_as_soon_as_a_change_is() {
    let mut stages = Stages::start(Arc::new(Objects::memory()), Limits::default(), None).await;
    stages.change(10).await;
    stages.flush().await.await.unwrap();
    stages.mark(1).await;
    tokio::time::pause();
    tokio::time::sleep(PACE * 3).await;
    tokio::time::resume();
    stages.change(10).await;
    stages.flush().await.await.unwrap();
    assert_eq!(stages.pieces().await, [(1, 1), (2, 1), (2, 2)]);
}

/// Moves tokio's clock without stopping it, because pieces are compressed on other threads.
async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_deleted_run_json_is_written_again_with_a_later_piece() {
    let mut stages = Stages::start(Arc::new(Objects::memory()), Limits::default(), None).await;
    stages.flush().await.await.unwrap();
    let run = list(&*stages.store, &archive()).await.unwrap().remove(0);
    stages.store.delete(&run.id.info(&archive()).unwrap()).await.unwrap();
    skip(CHECK_INTERVAL).await;
    stages.change(10).await;
    until("the piece is stored", async || stages.state.status().revision).await;
    assert_eq!(list(&*stages.store, &archive()).await.unwrap()[0].info, run.info);
}

#[tokio::test]
async fn a_full_piece_is_closed_at_once() {
    let mut stages = Stages::start(Arc::new(Objects::memory()), Limits::default(), None).await;
    for _ in 0..10 {
        stages.change(1 << 20).await;
    }
    assert_eq!(stages.flush().await.await, Ok(10));
    let pieces = stages.pieces().await;
    assert_eq!(pieces.len(), 2, "{pieces:?}");
    assert_eq!(stages.flush().await.await, Ok(10), "nothing new");
}

#[tokio::test]
async fn what_the_store_does_not_take_waits_in_memory_and_then_on_disk_until_it_is_full() {
    let folder = tempfile::tempdir().unwrap();
    let [backups, away, spool] = ["backups", "away", "spool"].map(|name| folder.path().join(name));
    std::fs::create_dir(&backups).unwrap();
    std::fs::create_dir(&spool).unwrap();
    let store = Files::open(&backups, Timeouts::default()).await.unwrap();
    let limits = Limits { memory: 5_000, disk: 20_000 };
    let mut stages = Stages::start(Arc::new(store), limits, Some(&spool)).await;
    stages.change(10).await;
    assert_eq!(stages.flush().await.await, Ok(1));

    std::fs::rename(&backups, &away).unwrap();
    let mut full = Box::pin({
        let queue = stages.queue.clone();
        async move { queue.full().await }
    });
    let mut answers = Vec::new();
    loop {
        stages.change(1_000).await;
        answers.push(stages.flush().await);
        tokio::select! {
            biased;
            () = &mut full => break,
            () = tokio::task::yield_now() => {}
        }
        assert!(stages.revision < 100, "it is never full");
    }
    let waiting = stages.state.status();
    assert!(waiting.waiting > 20_000 && waiting.problem.is_some(), "{waiting:?}");
    let files = || std::fs::read_dir(&spool).unwrap().count();
    assert!((15..30).contains(&files()), "{}", files());

    std::fs::rename(&away, &backups).unwrap();
    stages.queue.empty().await;
    assert_eq!(stages.flush().await.await, Ok(stages.revision));
    let runs = list(&*stages.store, &archive()).await.unwrap();
    assert!(path(&runs, 0, stages.revision).is_ok());
    assert_eq!((files(), stages.state.status().problem), (0, None));
}

/// etcd must not wait for the store, and the memory of this process is limited.
#[tokio::test]
#[ignore = "needs etcd"]
async fn when_too_much_waits_the_watch_is_closed_until_the_store_is_back() {
    let cluster = Box::pin(cluster::Cluster::start(Version::V3_6, 1)).await;
    let folder = tempfile::tempdir().unwrap();
    let [backups, away] = ["backups", "away"].map(|name| folder.path().join(name));
    std::fs::create_dir(&backups).unwrap();
    let store: Arc<dyn Store> = Arc::new(Files::open(&backups, Timeouts::default()).await.unwrap());
    let archive = ArchivePath::new("shop", "kv", &format!("u{}", fastrand::u64(..))).unwrap();
    let settings = Settings {
        members: EtcdConnection {
            endpoints: vec![cluster.members[0].place.client_url.clone()],
            tls: None,
            user: None,
            user_folder: None,
            server_name: None,
            known: None,
            announcement: None,
        },
        cluster_info: ClusterInfoSource::None,
        archive: archive.clone(),
        max_loss: Duration::from_millis(100),
        keep: SignedDuration::from_hours(1),
        lock: None,
        limits: Limits { memory: 2_000, disk: 8_000 },
    };
    let (log, work) = ChangeLog::new(LogMetrics::default());
    let (snapshots, mut orders) = BackupRequests::new();
    let stop = CancellationToken::new();
    let working = tokio::spawn(work.run(settings, store.clone(), snapshots, stop.clone()));
    assert!(orders.recv().await.unwrap().starts_with("log-"), "a run begins with a backup");
    let client = cluster.client(0).await;
    let stored = async |last: u64| {
        until("all is stored", async || (log.state.status().revision >= Some(last)).then_some(()))
            .await;
    };
    client.put(b"fig", b"leaf").await.unwrap();
    stored(2).await;

    std::fs::rename(&backups, &away).unwrap();
    let mut last = 0_i64;
    until("the watch is closed", async || {
        last = client.put(b"fig", &fastrand::u128(..).to_be_bytes()).await.unwrap();
        let problem = log.state.status().problem.unwrap_or_default();
        problem.contains("the upload queue is full").then_some(())
    })
    .await;
    std::fs::rename(&away, &backups).unwrap();
    stored(last.unsigned_abs()).await;
    let runs = list(&*store, &archive).await.unwrap();
    assert_eq!(runs.len(), 1);
    assert!(path(&runs, 1, last.unsigned_abs()).is_ok(), "{runs:?}");
    stop.cancel();
    working.await.unwrap();
}
