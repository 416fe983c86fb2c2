//! The copy beside a scheduler, with a paused clock and stores in memory.

mod restarts;

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::Ordering;

use archive::base::key::Key;
use archive::deleting::retention::Policy;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, RunInfo, Step};
use archive::formats::manifest::EtcdId;
use archive::stores::Store;
use bytes::Bytes;
use futures::{FutureExt, TryStreamExt};
use jiff::SignedDuration;

use super::*;
use crate::change_log::{ChangeLog, State};
use crate::metrics::LogMetrics;
use crate::scheduler::SharedLog;
use crate::scheduler::tests::failing_store::{FailingStore, Faults};
use crate::scheduler::tests::pieces::{ETCD, pieces};
use crate::scheduler::tests::world::{Act, World};

const KEEP: SignedDuration = SignedDuration::from_hours(24);
/// By then the rounds that follow new data are over.
const SETTLED: u64 = 40;
/// The documented interval, and a moment.
const SOON: Duration = Duration::from_secs(31);

/// A sidecar that takes one backup, and then finds no change.
struct Site {
    world: World,
    copy: Arc<FailingStore>,
    state: State,
    /// The pieces that the log has yet to store.
    pieces: VecDeque<(Step, Bytes)>,
}

/// The data, manifests and pieces in a store.
async fn objects(store: &dyn Store, archive: &ArchivePath) -> BTreeSet<Key> {
    let all = store.list(&archive.folder().unwrap()).map_ok(|entry| entry.key);
    let mut all: BTreeSet<Key> = all.try_collect().await.unwrap();
    all.retain(|key| ["/data.", "/manifest-", "/log/"].iter().any(|it| key.as_str().contains(it)));
    all
}

fn copying(
    world: &World,
    shared: &SharedState,
    archive: Arc<CopyArchive>,
    store: Arc<dyn Store>,
    keep_log: Option<SignedDuration>,
) -> Copying {
    let settings = CopySettings {
        archive,
        open: Box::new(move || std::future::ready(Ok(store.clone())).boxed()),
        url: "s3://far".into(),
        locks: [None, None],
        retention: Policy { max_backups: Some(5), ..Policy::default() },
        keep_log,
    };
    Copying::new(settings, shared.clone(), world.commands.clone(), None, world.clock.clone())
}

impl Site {
    async fn start(has_copy: bool, keys: Keys, pieces: VecDeque<(Step, Bytes)>) -> Self {
        let mut world = World::new().acts([Act::Store(Duration::from_secs(1)), Act::Unchanged]);
        world.copy = has_copy.then(Arc::default);
        if let Some((step, _)) = pieces.front() {
            let info = RunInfo::new(step.run, &world.archive, EtcdId(ETCD));
            info.write(&*world.store, &world.archive, None).await.unwrap();
        }
        world.start();
        let (log, _work) = ChangeLog::new(LogMetrics::default());
        let state = log.state.clone();
        let shared = SharedState { log: SharedLog::new(log, KEEP), ..world.shared.clone() };
        let copy = Arc::new(FailingStore::new(Faults::default()));
        let keep_log = (!pieces.is_empty()).then_some(KEEP);
        let copying =
            world.copy.clone().map(|it| copying(&world, &shared, it, copy.clone(), keep_log));
        let task = Task { shared, copying, keys, is_read_only: false };
        drop(tokio::spawn(Box::pin(task.run(CancellationToken::new()))));
        Self { world, copy, state, pieces }
    }

    /// Stores the next piece, as another process would.
    async fn write_piece(&mut self) -> Option<Step> {
        let (step, bytes) = self.pieces.pop_front()?;
        log::write_piece(&*self.world.store, &self.world.archive, &step, bytes, None)
            .await
            .unwrap();
        Some(step)
    }

    async fn ship_piece(&mut self) {
        if let Some(step) = self.write_piece().await {
            self.state.set_last_piece(step);
        }
    }

    async fn minutes(&mut self, count: u64) {
        for _ in 0..count {
            self.ship_piece().await;
            self.world.minutes(1).await;
        }
    }

    fn listings(&self) -> usize {
        self.world.faults.listings.load(Ordering::SeqCst)
            + self.copy.listings.load(Ordering::SeqCst)
    }

    async fn assert_copied_soon(&self) {
        self.world.pass(SOON).await;
        let first = objects(&*self.world.store, &self.world.archive).await;
        assert!(!first.is_empty());
        assert_eq!(objects(&*self.copy.store, &self.world.archive).await, first);
    }

    /// A site with a copy, once it is idle.
    async fn idle(pieces: VecDeque<(Step, Bytes)>) -> Self {
        let mut site = Self::start(true, Keys::default(), pieces).await;
        site.minutes(SETTLED).await;
        site
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_cluster_with_a_copy_lists_at_most_three_times_as_often_as_one_without() {
    let key = Keys::parse("a key", Keys::generate().as_bytes()).unwrap();
    let log = pieces(100, |number| number == 0).await;
    for (keys, log) in [(Keys::default(), log), (key, VecDeque::new())] {
        let mut counts = Vec::new();
        for has_copy in [false, true] {
            let mut site = Site::start(has_copy, keys.clone(), log.clone()).await;
            site.minutes(SETTLED).await;
            let before = site.listings();
            site.minutes(60).await;
            counts.push(site.listings() - before);
        }
        assert!(counts[0] < counts[1] && counts[1] <= 3 * counts[0], "{counts:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn new_pieces_and_backups_of_an_idle_cluster_reach_the_copy_in_thirty_seconds() {
    let mut site = Site::idle(pieces(50, |number| number == 43).await).await;
    // One piece without changes, two of them, and one with a change.
    for count in [1, 2, 1] {
        for _ in 0..count {
            site.ship_piece().await;
        }
        site.assert_copied_soon().await;
    }

    site.minutes(2).await;
    *site.world.runner.acts.lock().unwrap() = [Act::Store(Duration::from_secs(1))].into();
    site.world.now().await.unwrap();
    site.assert_copied_soon().await;
}

#[tokio::test(start_paused = true)]
async fn the_log_of_another_process_reaches_the_copy_in_thirty_seconds() {
    let mut site = Site::start(true, Keys::default(), pieces(15, |_| false).await).await;
    while site.write_piece().await.is_some() {
        site.assert_copied_soon().await;
        site.world.pass(SOON).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_emptied_copy_of_an_idle_cluster_is_filled_again_in_thirty_seconds() {
    for lost in ["/", "/log/"] {
        let mut site = Site::idle(pieces(50, |number| number == 0).await).await;
        for key in objects(&*site.copy.store, &site.world.archive).await {
            if key.as_str().contains(lost) {
                site.copy.store.delete(&key).await.unwrap();
            }
        }
        // The log is checked whenever it grows.
        if lost == "/log/" {
            site.ship_piece().await;
        }
        site.assert_copied_soon().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_piece_that_is_deleted_or_truncated_in_an_idle_copy_is_replaced() {
    for is_truncated in [false, true] {
        let log = pieces(50, |number| number == 0).await;
        let (step, _) = log[0];
        let site = Site::idle(log).await;
        let (store, archive) = (&site.copy.store, &site.world.archive);
        let key = step.run.piece(archive, &step.piece).unwrap();
        let whole = store.head(&key).await.unwrap().size;
        store.delete(&key).await.unwrap();
        if is_truncated {
            store.put_if_absent(&key, "x".into(), None).await.unwrap();
        }
        site.world.pass(SOON).await;
        assert_eq!(store.head(&key).await.unwrap().size, whole, "{key}");
    }
}

/// The data of these backups is no database, so the repair finds it damaged in the first store too.
#[tokio::test(start_paused = true)]
async fn lost_data_of_an_idle_copy_is_reported_if_it_cannot_be_repaired() {
    let Site { world, copy, .. } = Site::idle(VecDeque::new()).await;
    let id = world.shared.newest_good().unwrap().id;
    copy.store.delete(&world.archive.data(id).unwrap()).await.unwrap();
    world.minutes(3).await;
    let gaps = world.gaps();
    assert!(gaps[0].is_reported, "{gaps:?}");
}

#[tokio::test(start_paused = true)]
async fn a_round_that_has_failed_is_reported_and_retried_without_new_data() {
    let mut site = Site::idle(pieces(50, |number| number == 40).await).await;
    let behind_since = |site: &Site| site.world.status().protection?.copy?.behind_since;
    let failed = site.world.clock.now();
    site.copy.no_lists.store(true, Ordering::SeqCst);
    site.ship_piece().await;
    site.world.minutes(5).await;
    assert!(failed.duration_since(behind_since(&site).unwrap()) < SignedDuration::from_mins(1));

    site.copy.no_lists.store(false, Ordering::SeqCst);
    site.assert_copied_soon().await;
    assert_eq!(behind_since(&site), None);
}

#[tokio::test(start_paused = true)]
async fn a_mark_that_the_scheduler_finds_reaches_the_copy_in_thirty_seconds() {
    let Site { world, copy, .. } = Site::idle(VecDeque::new()).await;
    let id = world.status().recent_backup.unwrap().id.parse().unwrap();
    archive::deleting::keep::begin(&*world.store, &world.archive, id).await.unwrap();
    world.commands.send(Command::BackupsChanged).await.unwrap();
    world.pass(SOON).await;
    assert!(
        archive::listing::catalogue::list(&*copy.store, &world.archive).await.unwrap()[0].is_kept
    );
}

#[tokio::test(start_paused = true)]
async fn changes_that_only_the_copy_has_are_a_gap_until_a_backup_has_passed_them() {
    let Site { world, .. } = Site::idle(pieces(3, |_| true).await).await;
    let is_proven = || world.gaps().is_empty();
    assert!(is_proven());
    for key in objects(&*world.store, &world.archive).await {
        if key.as_str().contains("/log/") {
            world.store.delete(&key).await.unwrap();
        }
    }
    // As after the restart that a rollback causes.
    world.copy.as_ref().unwrap().needs_round.store(true, Ordering::SeqCst);
    world.minutes(3).await;
    let gaps = world.gaps();
    assert!(gaps[0].is_reported && gaps[0].problem.message.contains("revision 103"), "{gaps:?}");

    world.runner.revision.store(103, Ordering::SeqCst);
    *world.runner.acts.lock().unwrap() = [Act::Store(Duration::from_secs(1))].into();
    world.minutes(6).await;
    assert!(is_proven());
}

#[tokio::test(start_paused = true)]
async fn an_idle_copy_whose_data_moves_to_an_archive_tier_is_reported() {
    let Site { world, copy, .. } = Site::idle(VecDeque::new()).await;
    for archived in [vec!["/data.".to_owned()], Vec::new()] {
        let is_problem = !archived.is_empty();
        *copy.archived.lock().unwrap() = archived;
        world.pass(SOON).await;
        assert_eq!(world.status().protection.unwrap().copy.unwrap().problem.is_some(), is_problem);
    }
}

#[tokio::test(start_paused = true)]
async fn a_manifest_that_cannot_be_read_hides_nothing_that_only_the_copy_has() {
    let Site { world, copy, .. } = Site::idle(pieces(3, |_| true).await).await;
    copy.archived.lock().unwrap().push("/manifest-".into());
    let copied =
        archive_reader::Reader::of_archive(copy, &world.archive).inventory().await.unwrap();
    assert_eq!(
        crate::cluster_archive::needed::only_in(&copied, &archive_reader::Inventory::default()),
        Some(103)
    );
}

#[tokio::test(start_paused = true)]
async fn a_restart_does_not_shorten_the_lag_of_the_copy() {
    let Site { world, copy, .. } = Site::idle(VecDeque::new()).await;
    copy.no_writes.store(true, Ordering::SeqCst);
    *world.runner.acts.lock().unwrap() =
        [Act::Store(Duration::from_secs(1)), Act::Unchanged].into();
    world.now().await.unwrap();
    let stored = world.clock.now();
    world.minutes(10).await;

    let mut restarted = copying(&world, &world.shared, Arc::default(), copy, None);
    Box::pin(restarted.round(world.shared.archive.get().unwrap())).await;
    assert!(world.status().protection.unwrap().copy.unwrap().behind_since.unwrap() <= stored);
}
