//! Maintenance in a bucket with object lock: what gets locked, and how many requests a round makes.

use std::collections::BTreeMap;
use std::sync::Mutex;

use archive::base::key::Key;

use super::*;
use crate::scheduler::tests::hooked::{Call, Hook, Hooked};

mod aging;

const DAY: SignedDuration = SignedDuration::from_hours(24);
const START: Timestamp = Timestamp::constant(1_800_000_000, 0);

/// When an object was written, and until when it is locked.
type Times = (Timestamp, Option<Timestamp>);

/// A bucket with a clock that the test sets.
#[derive(Debug)]
struct Vault {
    default_retention: Option<SignedDuration>,
    time: Mutex<Timestamp>,
    objects: Mutex<BTreeMap<Key, Times>>,
    requests: AtomicUsize,
}

impl Vault {
    fn store(default_retention: Option<SignedDuration>) -> Arc<Hooked<Self>> {
        Arc::new(Hooked::new(Self {
            default_retention,
            time: Mutex::new(START),
            objects: Mutex::default(),
            requests: AtomicUsize::new(0),
        }))
    }

    fn request(&self) -> Timestamp {
        self.requests.fetch_add(1, Ordering::SeqCst);
        *self.time.lock().unwrap()
    }

    fn locked_until(&self, key: &Key) -> Option<Timestamp> {
        self.objects.lock().unwrap().get(key)?.1
    }
}

impl Hook for Vault {
    const HAS_LOCKS: bool = true;

    fn before(&self, call: Call<'_>) -> archive::Result<()> {
        let time = self.request();
        match call {
            Call::Put(key, until) => {
                let until = until.or(self.default_retention.map(|retention| time + retention));
                self.objects.lock().unwrap().entry(key.clone()).or_insert((time, until));
            }
            Call::Delete(key) if self.locked_until(key) > Some(time) => {
                return Err(Error::Locked(key.to_string()));
            }
            Call::Delete(key) => {
                self.objects.lock().unwrap().remove(key);
            }
            Call::Lock(key, until) => {
                let mut objects = self.objects.lock().unwrap();
                let (_, lock) =
                    objects.get_mut(key).ok_or_else(|| Error::NotFound(key.to_string()))?;
                *lock = Some(until).max(*lock);
            }
            Call::Get(_) | Call::Head | Call::List => {}
            Call::Upload | Call::Unfinished | Call::RemoveUnfinished => unreachable!(),
        }
        Ok(())
    }

    fn modified(&self, entry: &archive::stores::Entry) -> Timestamp {
        // A test may have stored a backup without the hook.
        self.objects.lock().unwrap().get(&entry.key).map_or(START, |(written, _)| *written)
    }

    fn time(&self) -> Option<Timestamp> {
        Some(self.request())
    }
}

/// One writer and its maintenance.
struct World {
    vault: Arc<Hooked<Vault>>,
    run: RunId,
    end: Position,
    maintenance: Maintenance,
    locks: Locks,
}

impl World {
    async fn new(default_retention: Option<SignedDuration>, keep: SignedDuration) -> Self {
        let (vault, run) = (Vault::store(default_retention), RunId::new(START, 1));
        RunInfo::new(run, &archive(), EtcdId(7)).write(&*vault, &archive(), None).await.unwrap();
        let (maintenance, _) = maintenance(&vault, keep);
        maintenance.state.stored(run, 0, START, 1);
        Self { vault, run, end: Position::begin(run, 0), maintenance, locks: Locks::default() }
    }

    fn wait(&self, time: SignedDuration) -> Timestamp {
        let mut now = self.vault.time.lock().unwrap();
        *now += time;
        *now
    }

    /// Writes a piece 40 seconds after the last one. Without a size it has no change.
    async fn write(&mut self, size: Option<usize>) {
        let asked = self.wait(SignedDuration::from_secs(40));
        let mut writer = Writer::new(self.run, 7, self.end, asked);
        let revision = self.end.revision + u64::from(size.is_some());
        if let Some(size) = size {
            let mut value = vec![0; size];
            fastrand::Rng::with_seed(revision).fill(&mut value);
            let rows = vec![Row { deletes: false, value: value.into() }];
            writer.add(&Entry::Change(Change { revision, rows, more: false })).unwrap();
        }
        writer.add(&Entry::Mark(Mark { asked, answered: asked, revision })).unwrap();
        let piece = writer.finish().unwrap();
        let key = self.run.piece(&archive(), &piece.name).unwrap();
        self.vault.put_if_absent(&key, compress(piece.raw).await.unwrap(), None).await.unwrap();
        self.end = piece.end;
    }

    /// Returns the number of requests.
    async fn maintain(&mut self) -> usize {
        self.vault.requests.store(0, Ordering::SeqCst);
        self.maintenance.maintain(&mut self.locks).await.unwrap();
        self.vault.requests.load(Ordering::SeqCst)
    }

    /// Ten minutes of pieces, and a round of maintenance.
    async fn round(&mut self, has_change: impl Fn(usize) -> bool) -> usize {
        for number in 0..15 {
            self.write(has_change(number).then_some(3)).await;
        }
        self.maintain().await
    }

    async fn runs(&self) -> Vec<Run> {
        archive::listing::log::list(&*self.vault, &archive()).await.unwrap()
    }
}

#[tokio::test]
async fn the_requests_of_a_round_do_not_grow_with_the_locked_pieces() {
    type Changes = fn(usize, usize) -> bool;
    let cases: [(&str, SignedDuration, Changes); 5] = [
        ("busy", DAY, |_, _| true),
        ("expired", SignedDuration::from_mins(15), |_, _| true),
        ("idle", DAY, |_, _| false),
        ("a change at the end of each round", DAY, |_, piece| piece == 13),
        ("a change after a long pause", DAY, |round, piece| (round, piece) == (8, 3)),
    ];
    for (name, keep, has_change) in cases {
        let mut world = World::new(Some(DAY), keep).await;
        world.maintenance.lock = Some(DAY);
        let mut requests = Vec::new();
        for round in 0..10 {
            requests.push(world.round(|piece| has_change(round, piece)).await);
        }
        // 150 pieces are locked by now. A round reads its own 15, and at most half an hour of earlier ones.
        assert!(requests.iter().all(|count| *count < 80), "{name}: {requests:?}");
        // The round after a merge also reads the merged piece, once.
        assert!(requests[9] <= requests[5] + 6, "{name}: {requests:?}");
        let (runs, end) = (world.runs().await, world.end.revision);
        assert!(path(&runs, 0, end).unwrap().len() <= 10, "{name}: not merged");
        assert_eq!(read(&*world.vault, 0, end).await, (1..=end).collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn pieces_are_deleted_when_their_locks_end_even_behind_one_that_stays_locked() {
    let mut world = World::new(Some(DAY), DAY * 7).await;
    for _ in 0..4 {
        world.round(|_| true).await;
    }
    let first = world.runs().await[0].pieces[0].name;
    let held = world.run.piece(&archive(), &first).unwrap();
    world.vault.lock(&held, Timestamp::MAX).await.unwrap();
    world.wait(DAY * 2);
    world.maintain().await;
    world.maintain().await;
    assert_eq!(world.runs().await[0].pieces.len(), 4 + 1);
}

#[tokio::test]
async fn run_json_stays_as_long_as_a_locked_piece_of_its_run() {
    let mut world = World::new(None, DAY).await;
    world.write(Some(3)).await;
    let (run, piece) = (world.run, world.runs().await[0].pieces[0].name);
    let until = world.wait(SignedDuration::ZERO) + DAY;
    world.vault.lock(&run.piece(&archive(), &piece).unwrap(), until).await.unwrap();
    let expired = Expired { pieces: vec![Step { piece, run }], runs: vec![run] };
    expired.delete(&*world.vault, &archive()).await.unwrap();
    assert!(world.runs().await[0].info.is_some());
    world.wait(DAY);
    expired.delete(&*world.vault, &archive()).await.unwrap();
    assert_eq!(world.runs().await, []);
}

#[tokio::test]
async fn everything_that_a_restore_reads_is_locked_and_the_merged_parts_are_deleted() {
    let mut world = World::new(None, DAY * 7).await;
    world.maintenance.lock = Some(DAY);
    for size in [3, 3, 1 << 20, 3, 1 << 20, 3, 3] {
        world.write(Some(size)).await;
    }
    world.maintain().await;
    let pieces = world.runs().await.remove(0).pieces;
    assert_eq!(pieces.len(), 5);
    for piece in pieces {
        let key = world.run.piece(&archive(), &piece.name).unwrap();
        assert!(world.vault.locked_until(&key) >= Some(piece.modified + DAY), "{key}");
    }
    // The run outlives the first lock of its `run.json`.
    world.wait(DAY * 2);
    world.write(Some(3)).await;
    world.maintain().await;
    let info = world.run.info(&archive()).unwrap();
    assert_eq!(world.vault.locked_until(&info), Some(world.wait(SignedDuration::ZERO) + DAY));
}
