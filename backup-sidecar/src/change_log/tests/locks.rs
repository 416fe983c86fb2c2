//! Object lock for the objects that the writer stores.

use std::sync::Mutex;

use archive::Result;
use archive::base::key::Key;

use super::*;
use crate::clock::now;
use crate::scheduler::tests::hooked::{Call, Hook, Hooked};

/// Records the locks in whole hours from now.
#[derive(Debug, Default)]
struct Locking(Mutex<Vec<(Key, Option<i64>)>>);

impl Hook for Locking {
    const HAS_LOCKS: bool = true;

    fn before(&self, call: Call<'_>) -> Result<()> {
        if let Call::Put(key, lock) = call {
            let hours = lock.map(|until| (until.duration_since(now()).as_mins() + 30) / 60);
            self.0.lock().unwrap().push((key.clone(), hours));
        }
        Ok(())
    }
}

#[tokio::test]
async fn large_pieces_are_locked_at_once_and_run_json_outlasts_the_pieces_of_its_run() {
    let store = Arc::new(Hooked::new(Locking::default()));
    let lock = Some(SignedDuration::from_hours(48));
    let mut stages = Stages::with_lock(store.clone(), Limits::default(), None, lock).await;
    for (length, hours_later) in [(10, 0), (1 << 20, 24), (10, 0), (10, 0)] {
        stages.change(length).await;
        stages.flush().await.await.unwrap();
        skip(Duration::from_hours(hours_later)).await;
    }

    let runs = list(&*store, &archive()).await.unwrap();
    let lock_of = |key: Result<Key>| {
        let key = key.unwrap();
        store.hook.0.lock().unwrap().iter().find(|(written, _)| *written == key).unwrap().1
    };
    let locks = |run: &archive::formats::log::Run| {
        let pieces = run.pieces.iter().map(|it| lock_of(run.id.piece(&archive(), &it.name)));
        (lock_of(run.id.info(&archive())), pieces.collect::<Vec<_>>())
    };
    let mut locks: Vec<_> = runs.iter().map(locks).collect();
    locks.sort_by_key(|(_, pieces)| pieces.len());
    assert_eq!(locks, [(Some(73), vec![None]), (Some(73), vec![None, Some(48), None])]);
    assert_eq!(path(&runs, 0, 4).unwrap().len(), 4, "the second run continues the first");
}
